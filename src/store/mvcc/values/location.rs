//! Names a file with values, and a location in it. Each version has a location, so both are packed
//! into one number. State files store that number, so the packing must never change.

use laconic_wal::names::{Numbered, SEGMENT, VALUES};

/// A segment of the log, or a file of copies. Each kind is numbered from 1.
///
/// The lowest bit has the kind, and the others have the number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct FileId(u32);

impl FileId {
    pub const MAX_NUMBER: u64 = u32::MAX as u64 / 2;

    pub const fn segment(number: u64) -> FileId {
        FileId(2 * number as u32)
    }

    pub const fn copies(number: u64) -> FileId {
        FileId(2 * number as u32 + 1)
    }

    pub const fn is_segment(self) -> bool {
        self.0.is_multiple_of(2)
    }

    pub const fn number(self) -> u64 {
        self.0 as u64 / 2
    }

    pub fn name(self) -> String {
        let kind = if self.is_segment() { SEGMENT } else { VALUES };
        kind.name(self.number())
    }

    /// The file with this name; `None` for any other file in the directory.
    pub fn of(name: &str) -> Option<FileId> {
        let number_in = |kind: Numbered| kind.number(name).filter(|it| *it <= FileId::MAX_NUMBER);
        number_in(SEGMENT).map(FileId::segment).or(number_in(VALUES).map(FileId::copies))
    }
}

/// Where a value begins: a file in the upper 32 bits, and an offset in the lower ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ValueLocation(u64);

impl ValueLocation {
    /// The packed form of "no location". No file has the number 0.
    pub const NONE: u64 = 0;

    pub const fn new(file: FileId, offset: usize) -> ValueLocation {
        assert!(offset <= u32::MAX as usize, "a file with values is smaller than 4 GiB");
        ValueLocation((file.0 as u64) << 32 | offset as u64)
    }

    pub const fn file(self) -> FileId {
        FileId((self.0 >> 32) as u32)
    }

    pub const fn offset(self) -> u64 {
        self.0 as u32 as u64
    }

    /// The location that is `bytes` further on in the same file.
    pub const fn advanced(self, bytes: usize) -> ValueLocation {
        ValueLocation::new(self.file(), self.offset() as usize + bytes)
    }

    /// An optional location as one number, for an atomic field or a state file.
    pub const fn pack(location: Option<ValueLocation>) -> u64 {
        match location {
            Some(location) => location.0,
            None => ValueLocation::NONE,
        }
    }

    /// Undoes [`ValueLocation::pack`].
    pub const fn unpack(number: u64) -> Option<ValueLocation> {
        if number == ValueLocation::NONE { None } else { Some(ValueLocation(number)) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_names_that_a_member_writes_are_its_files() {
        assert_eq!(FileId::of("log-00000007"), Some(FileId::segment(7)));
        assert_eq!(FileId::of("values-2147483647"), Some(FileId::copies(FileId::MAX_NUMBER)));
        for name in ["log-7", "log-00000007.bak", "log-4000000000", "values-2147483648", "log-"] {
            assert_eq!(FileId::of(name), None, "{name}");
        }
    }
}
