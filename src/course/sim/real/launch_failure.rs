//! Explains why a program could not be launched.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use laconic_util::text_file::shell_word;

/// The problem with `program`, and how to fix it. The system's own error is often misleading.
pub(super) fn why_not_launched(program: &Path, error: &io::Error) -> String {
    /// `ENOEXEC`, for which the standard library has no name.
    const NO_FORMAT: i32 = 8;
    let name = shell_word(&program.to_string_lossy());
    let first_line = || {
        let mut start = Vec::new();
        let file = File::open(program).ok()?;
        file.take(256).read_to_end(&mut start).ok()?;
        let line = start.split(|byte| *byte == b'\n').next()?;
        let runner = String::from_utf8_lossy(line.strip_prefix(b"#!")?).into_owned();
        Some(runner)
    };
    match (error.kind(), error.raw_os_error()) {
        (io::ErrorKind::NotFound, _) if !program.exists() => {
            "there is no such file; for one in this directory, write --replica ./4730kvstore".into()
        }
        (io::ErrorKind::NotFound, _) => match first_line() {
            Some(runner) if runner.ends_with('\r') => {
                format!("it has Windows line endings: sed -i 's/\\r$//' {name}")
            }
            Some(runner) => format!("its first line names {}, which is not there", runner.trim()),
            None => error.to_string(),
        },
        (io::ErrorKind::PermissionDenied, _) if program.is_dir() => "it is a directory".into(),
        (io::ErrorKind::PermissionDenied, _) => format!("it is not executable: chmod +x {name}"),
        (_, Some(NO_FORMAT)) => {
            "it is not a binary for this machine and has no #! line: add one, such as \
             #!/usr/bin/env python3"
                .into()
        }
        _ => error.to_string(),
    }
}
