//! One version of a key, in one small allocation. A member's memory is mostly these.

use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};

use prost::encoding::{decode_varint, encode_varint};
use triomphe::ThinArc;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::api::{Bytes, KeyValue};
use crate::list::Marked;

/// The number of a change of the keys. An empty store has revision 1.
pub type Revision = i64;

/// A segment of the log, or a file of copied values. Each kind is numbered from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct FileId(u32);

impl FileId {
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
        format!("{}-{:08}", if self.is_segment() { "log" } else { "values" }, self.number())
    }

    pub fn of(name: &str) -> Option<FileId> {
        let number = |prefix| name.strip_prefix(prefix)?.parse::<u32>().ok().map(u64::from);
        let file = number("log-").map(FileId::segment).or(number("values-").map(FileId::copies));
        file.filter(|file| file.name() == name)
    }
}

/// A file and an offset in it. 0: none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Place(pub u64);

impl Place {
    pub const fn new(file: FileId, at: usize) -> Place {
        Place((file.0 as u64) << 32 | at as u64)
    }

    pub const fn file(self) -> FileId {
        FileId((self.0 >> 32) as u32)
    }

    pub const fn at(self) -> u64 {
        self.0 as u32 as u64
    }
}

/// The numbers of a version that are rarely needed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Numbers {
    pub create_revision: Revision,
    /// 0 for a deletion.
    pub version: i64,
    pub lease: i64,
    pub value_bytes: u64,
}

struct Head {
    revision: Revision,
    digest: u64,
    /// The only part that changes. All states see it when a value moves.
    place: AtomicU64,
}

/// One version of a key, or its deletion. Clones share it.
///
/// After the head come the key, the `Numbers` as varints, and a byte with their length.
#[derive(Clone)]
pub struct Version(ThinArc<Head, u8>);

fn digest_of(key: &[u8], revision: Revision, numbers: Numbers, value: &[u8]) -> u64 {
    let numbers = [numbers.create_revision, revision, numbers.version, numbers.lease];
    let numbers = numbers.map(i64::to_le_bytes);
    [numbers.as_flattened(), key, value].iter().fold(0, |seed, part| xxh3_64_with_seed(part, seed))
}

impl Version {
    pub(crate) fn of(whole: &KeyValue) -> Version {
        let KeyValue { ref key, create_revision, mod_revision, version, ref value, lease } = *whole;
        let numbers = Numbers { create_revision, version, lease, value_bytes: value.len() as u64 };
        let digest = digest_of(key, mod_revision, numbers, value);
        Version::new(key, mod_revision, numbers, digest, Place::default())
    }

    pub(crate) fn new(
        key: &[u8],
        revision: Revision,
        numbers: Numbers,
        digest: u64,
        place: Place,
    ) -> Version {
        let Numbers { create_revision, version, lease, value_bytes } = numbers;
        let mut bytes = Vec::with_capacity(key.len() + 41);
        bytes.extend(key);
        for number in [value_bytes, version as u64, create_revision as u64, lease as u64] {
            encode_varint(number, &mut bytes);
        }
        bytes.push((bytes.len() - key.len()) as u8);
        let head = Head { revision, digest, place: place.0.into() };
        Version(ThinArc::from_header_and_slice(head, &bytes))
    }

    /// Its key.
    #[inline]
    pub fn key(&self) -> &[u8] {
        let (bytes, last) = (&self.0.slice, self.0.slice.len() - 1);
        &bytes[..last - usize::from(bytes[last])]
    }

    /// The revision that wrote it.
    #[inline]
    pub fn revision(&self) -> Revision {
        self.0.header.header.revision
    }

    pub(crate) fn numbers(&self) -> Numbers {
        let mut rest = &self.0.slice[self.key().len()..];
        let [value_bytes, version, created, lease] =
            [(); 4].map(|()| decode_varint(&mut rest).unwrap_or_default());
        let [version, create_revision, lease] = [version, created, lease].map(|it| it as i64);
        Numbers { create_revision, version, lease, value_bytes }
    }

    /// The revision that created its key.
    pub fn create_revision(&self) -> Revision {
        self.numbers().create_revision
    }

    /// Its lease, or 0.
    pub fn lease(&self) -> i64 {
        self.numbers().lease
    }

    /// A hash of all its parts. It is also the checksum of its value (rule R61).
    pub(crate) fn digest(&self) -> u64 {
        self.0.header.header.digest
    }

    /// Whether `value` has its checksum.
    pub fn has_value(&self, value: &[u8]) -> bool {
        let numbers = self.numbers();
        numbers.value_bytes == value.len() as u64
            && digest_of(self.key(), self.revision(), numbers, value) == self.digest()
    }

    /// Where its value is; `None` if that is empty or not written yet.
    pub(crate) fn place(&self) -> Option<Place> {
        Some(Place(self.0.header.header.place.load(Ordering::Acquire))).filter(|place| place.0 > 0)
    }

    pub(crate) fn move_to(&self, place: Place) {
        self.0.header.header.place.store(place.0, Ordering::Release);
    }

    /// Sets its first place. A value that was copied meanwhile stays there.
    pub(crate) fn settle_at(&self, place: Place) {
        let own = &self.0.header.header.place;
        let _ = own.compare_exchange(0, place.0, Ordering::AcqRel, Ordering::Acquire);
    }

    /// The version as the API shows it.
    pub fn with_value(&self, value: Bytes) -> KeyValue {
        let Numbers { create_revision, version, lease, .. } = self.numbers();
        let (key, mod_revision) = (Bytes::copy_from_slice(self.key()), self.revision());
        KeyValue { key, create_revision, mod_revision, version, value, lease }
    }
}

impl Marked for Version {
    type Mark = Revision;

    fn mark(&self) -> Revision {
        self.revision()
    }
}

impl fmt::Debug for Version {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}@{}", self.key().escape_ascii(), self.revision())
    }
}
