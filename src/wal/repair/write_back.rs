//! Puts restored pages back into their file.

use std::io;

use crate::{Files, aside, is_damage};

/// Writes some pages of `content` into the file `name`. Each step has the offsets of its pages, and
/// is synced before the next. That needs no free space, and makes a disk replace a bad block. If
/// the disk cannot, a new file takes the place of the old one.
pub fn write_back(
    files: &mut dyn Files,
    name: &str,
    content: &[u8],
    steps: &[Vec<usize>],
) -> io::Result<()> {
    let page = files.page_bytes();
    let written = steps.iter().filter(|step| !step.is_empty()).try_for_each(|step| {
        for &at in step {
            files.write(name, at, &content[at..at + page])?;
        }
        files.sync(name)
    });
    match written {
        Err(error) if is_damage(&error) => aside::replace(files, name, content),
        written => written,
    }
}
