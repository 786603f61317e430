//! One version of a key, stored in one small allocation. Such versions make up most of a member's
//! memory.

use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};

use prost::encoding::encode_varint;
use triomphe::ThinArc;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::location::ValueLocation;
use crate::api::{Bytes, KeyValue};
use crate::list::Summarised;

/// The number of a change of the keys. An empty store has revision 1.
pub type Revision = i64;

/// The rarely needed metadata of a key version.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct VersionMetadata {
    pub create_revision: Revision,
    /// How often the key was put since its creation. As in etcd, a deletion has 0.
    pub version: i64,
    /// As in etcd, 0 means no lease.
    pub lease: i64,
    pub value_bytes: u64,
}

impl VersionMetadata {
    pub fn of(whole: &KeyValue) -> VersionMetadata {
        VersionMetadata {
            create_revision: whole.create_revision,
            version: whole.version,
            lease: whole.lease,
            value_bytes: whole.value.len() as u64,
        }
    }

    pub const fn is_deletion(&self) -> bool {
        self.version == 0
    }
}

/// The most bytes that follow the key: four varints, and their length.
const MAX_TAIL_BYTES: usize = 4 * 10 + 1;

/// The part of a version that has a fixed size.
struct Header {
    revision: Revision,
    digest: u64,
    /// The value's location, as a packed [`ValueLocation`]. Only this field ever changes. When a
    /// value moves, all clones of the state see that, and none of them needs the old file for this
    /// version any more.
    location: AtomicU64,
}

/// One version of a key, or its deletion. Clones share it.
///
/// After the header come the key, the `VersionMetadata` as varints, and a byte with their length.
#[derive(Clone)]
pub struct Version(ThinArc<Header, u8>);

/// The digest of a key version. State files store this hash and members compare it, so it must
/// never change.
fn digest_of(key: &[u8], revision: Revision, numbers: VersionMetadata, value: &[u8]) -> u64 {
    let numbers = [numbers.create_revision, revision, numbers.version, numbers.lease];
    let mut digest = xxh3_64_with_seed(numbers.map(i64::to_le_bytes).as_flattened(), 0);
    digest = xxh3_64_with_seed(key, digest);
    xxh3_64_with_seed(value, digest)
}

/// Takes a number that [`Version::new`] has written. prost's decoder must expect malformed input,
/// which makes it several times as slow for such short slices.
#[inline]
fn take_varint(bytes: &mut &[u8]) -> u64 {
    let mut number = 0;
    let mut shift = 0;
    loop {
        let byte = *bytes.split_off_first().expect("a version has four numbers");
        number |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return number;
        }
        shift += 7;
    }
}

impl Version {
    /// The version that `whole` describes. Its value has no location yet.
    pub(crate) fn of(whole: &KeyValue) -> Version {
        let numbers = VersionMetadata::of(whole);
        let digest = digest_of(&whole.key, whole.mod_revision, numbers, &whole.value);
        Version::new(&whole.key, whole.mod_revision, numbers, digest, None)
    }

    /// The version that `whole` describes, but with the value of `old`, which is lost. No value
    /// matches its digest, and all members that make it get the same one.
    pub(crate) fn with_lost_value(whole: &KeyValue, old: &Version) -> Version {
        let value_bytes = old.metadata().value_bytes;
        let numbers = VersionMetadata { value_bytes, ..VersionMetadata::of(whole) };
        let digest = digest_of(&whole.key, whole.mod_revision, numbers, &[]) ^ old.digest();
        Version::new(&whole.key, whole.mod_revision, numbers, digest, None)
    }

    pub(crate) fn new(
        key: &[u8],
        revision: Revision,
        numbers: VersionMetadata,
        digest: u64,
        location: Option<ValueLocation>,
    ) -> Version {
        let mut bytes = Vec::with_capacity(key.len() + MAX_TAIL_BYTES);
        bytes.extend(key);
        encode_varint(numbers.value_bytes, &mut bytes);
        encode_varint(numbers.version as u64, &mut bytes);
        encode_varint(numbers.create_revision as u64, &mut bytes);
        encode_varint(numbers.lease as u64, &mut bytes);
        // The length comes last, so that the key is found without decoding the numbers.
        let numbers_bytes = bytes.len() - key.len();
        bytes.push(numbers_bytes as u8);
        let header = Header { revision, digest, location: ValueLocation::pack(location).into() };
        Version(ThinArc::from_header_and_slice(header, &bytes))
    }

    #[inline]
    fn header(&self) -> &Header {
        &self.0.header.header
    }

    /// The version's key.
    #[inline]
    pub fn key(&self) -> &[u8] {
        let bytes = &self.0.slice;
        let last = bytes.len() - 1;
        let numbers_bytes = usize::from(bytes[last]);
        &bytes[..last - numbers_bytes]
    }

    /// The revision that wrote this version (etcd's `mod_revision`).
    #[inline]
    pub fn revision(&self) -> Revision {
        self.header().revision
    }

    pub(crate) fn metadata(&self) -> VersionMetadata {
        let mut rest = &self.0.slice[self.key().len()..];
        let mut next = || take_varint(&mut rest);
        let value_bytes = next();
        let version = next() as i64;
        let create_revision = next() as i64;
        let lease = next() as i64;
        VersionMetadata { create_revision, version, lease, value_bytes }
    }

    /// The revision that created the key.
    pub fn create_revision(&self) -> Revision {
        self.metadata().create_revision
    }

    /// The size of the version's value.
    pub fn value_bytes(&self) -> usize {
        self.metadata().value_bytes as usize
    }

    /// The version's lease, or 0.
    pub fn lease(&self) -> i64 {
        self.metadata().lease
    }

    /// A hash of the version's key, metadata and value. It is also the checksum of the value
    /// (rule R61).
    pub fn digest(&self) -> u64 {
        self.header().digest
    }

    /// Whether `value` is the one that this version was written with.
    pub fn has_value(&self, value: &[u8]) -> bool {
        let numbers = self.metadata();
        numbers.value_bytes == value.len() as u64
            && digest_of(self.key(), self.revision(), numbers, value) == self.digest()
    }

    /// The file location of the version's value. `None` if the value is empty, is not written yet,
    /// or was missing in a snapshot.
    pub(crate) fn location(&self) -> Option<ValueLocation> {
        ValueLocation::unpack(self.header().location.load(Ordering::Acquire))
    }

    /// Points this version to a copy of its value. That copy must be synced (rule R60).
    pub(crate) fn move_to(&self, location: ValueLocation) {
        self.header().location.store(ValueLocation::pack(Some(location)), Ordering::Release);
    }

    /// Sets the value's first location. If the value was copied meanwhile, the location of the copy
    /// is kept.
    pub(crate) fn set_first_location(&self, location: ValueLocation) {
        let packed = ValueLocation::pack(Some(location));
        let own = &self.header().location;
        let _ =
            own.compare_exchange(ValueLocation::NONE, packed, Ordering::AcqRel, Ordering::Acquire);
    }

    /// Whether the version has another clone.
    pub(super) fn is_shared(&self) -> bool {
        ThinArc::strong_count(&self.0) > 1
    }

    /// The version as the API shows it.
    pub fn with_value(&self, value: Bytes) -> KeyValue {
        let VersionMetadata { create_revision, version, lease, .. } = self.metadata();
        let key = Bytes::copy_from_slice(self.key());
        KeyValue { key, create_revision, mod_revision: self.revision(), version, value, lease }
    }
}

impl Summarised for Version {
    type Summary = Revision;

    fn summary(&self) -> Revision {
        self.revision()
    }

    fn sort_key(&self) -> Option<&[u8]> {
        Some(self.key())
    }
}

impl fmt::Debug for Version {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}@{}", self.key().escape_ascii(), self.revision())
    }
}
