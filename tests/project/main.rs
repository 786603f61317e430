//! Checks the project itself: its structure, its conventions and its documents.

mod conventions;
mod cycles;
mod documents;
mod guides;
mod links;
mod reference;

use std::fs;
use std::path::Path;

const PROGRAM: &str = env!("CARGO_BIN_EXE_laconic");

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// The text of a file of the project.
fn read(name: &str) -> String {
    fs::read_to_string(root().join(name)).unwrap_or_else(|error| panic!("{name}: {error}"))
}
