//! Checks the project itself: its structure, its conventions and its documents.

mod conventions;
mod cycles;
mod documents;

use std::path::Path;

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}
