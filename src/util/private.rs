//! Keeps recordings from other users.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

/// The mode of a file that only its owner may read.
pub const FILE_MODE: u32 = 0o600;

/// Makes the files in `directory` that end with `.extension` private. Earlier versions let everyone
/// read them. The directory itself may be shared with other programs, so it keeps its mode.
pub fn restrict(directory: &Path, extension: &str) {
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        let path = entry.path();
        if entry.file_type().is_ok_and(|kind| kind.is_file())
            && path.extension().is_some_and(|found| found == extension)
            && let Err(error) = fs::set_permissions(&path, Permissions::from_mode(FILE_MODE))
        {
            tracing::warn!("{}: cannot make this file private: {error}", path.display());
        }
    }
}
