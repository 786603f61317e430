//! A foreign program's output. All of it goes to a file. The terminal shows only the first and last
//! lines, so that the verdict stays visible.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{BufWriter, Write};
use std::path::{Path, PathBuf};

use crate::directory::PRINTED;

/// The size limit of the file.
const MAX_BYTES: usize = 64 << 20;
/// How many lines are shown at the beginning, and how many at the end.
const FIRST: u64 = 20;
const LAST: usize = 10;
/// How much of a line is shown, in bytes.
const MAX_OF_A_LINE: usize = 300;

/// Sorts lines into those that are shown and those that are only kept.
#[derive(Debug, Default)]
pub(super) struct Printed {
    file: Option<BufWriter<File>>,
    path: Option<PathBuf>,
    written: usize,
    lines: u64,
    last: VecDeque<Vec<u8>>,
}

impl Printed {
    /// Keeps all lines in `directory`, if there is one. If the file cannot be written, the lines
    /// are lost but for those that are shown.
    pub fn in_directory(directory: Option<&Path>) -> Printed {
        let path = directory.map(|directory| directory.join(PRINTED));
        let file = path.as_ref().and_then(|path| File::create(path).ok()).map(BufWriter::new);
        Printed { path: path.filter(|_| file.is_some()), file, ..Printed::default() }
    }

    /// Adds complete lines. Returns those to show at once.
    pub fn add(&mut self, lines: &[u8]) -> Vec<u8> {
        self.written += lines.len();
        if self.written <= MAX_BYTES
            && let Some(file) = &mut self.file
        {
            let _ = file.write_all(lines);
        }
        let mut shown = Vec::new();
        for line in lines.split_inclusive(|byte| *byte == b'\n') {
            self.lines += 1;
            let line = cut(line);
            if self.lines <= FIRST {
                shown.extend(line);
            } else {
                self.last.push_back(line);
                if self.last.len() > LAST {
                    self.last.pop_front();
                }
            }
        }
        shown
    }

    /// The run is over: the last lines, and where the others are.
    pub fn finish(&mut self) -> Vec<u8> {
        if let Some(file) = &mut self.file {
            let _ = file.flush();
        }
        let last = std::mem::take(&mut self.last);
        let between = self.lines.saturating_sub(FIRST + last.len() as u64);
        let mut shown = Vec::new();
        if between > 0 {
            let place = self.path.as_ref().map_or("--out DIR keeps them".to_owned(), |path| {
                format!("all are in {}", path.display())
            });
            shown = format!("... {between} more lines: {place}\n").into_bytes();
        }
        shown.extend(last.into_iter().flatten());
        shown
    }
}

/// A line that fits a terminal, with its end.
fn cut(line: &[u8]) -> Vec<u8> {
    if line.len() <= MAX_OF_A_LINE {
        return line.to_vec();
    }
    [&line[..MAX_OF_A_LINE], b" ...\n"].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_and_last_lines_are_shown_and_all_are_kept() {
        let directory = tempfile::tempdir().unwrap();
        let mut printed = Printed::in_directory(Some(directory.path()));
        let lines: Vec<String> = (1..=100).map(|line| format!("0000: {line}\n")).collect();
        let first = printed.add(lines.concat().as_bytes());
        assert_eq!(first, lines[..20].concat().as_bytes());
        let last = String::from_utf8(printed.finish()).unwrap();
        assert!(last.starts_with("... 70 more lines: all are in "), "{last}");
        assert!(last.ends_with(&lines[90..].concat()), "{last}");
        let kept = std::fs::read_to_string(directory.path().join(PRINTED)).unwrap();
        assert_eq!(kept, lines.concat());
    }

    #[test]
    fn a_long_line_is_cut_and_few_lines_need_no_end() {
        let mut printed = Printed::in_directory(None);
        let long = [vec![b'x'; 10_000], b"\n".to_vec()].concat();
        assert_eq!(printed.add(&long).len(), MAX_OF_A_LINE + 5);
        assert!(printed.finish().is_empty());
    }
}
