//! The database in etcd's snapshots, as etcd 3.4 to 3.7 write it. Both directions are streams, so
//! the values need not fit into memory.
//!
//! It is a bbolt file: `page` has the layout, `reader` and `writer` the trees. This file knows
//! etcd's buckets. The crates for bbolt map a file or load it, and cannot write to a stream.

mod page;
mod reader;
mod writer;

use std::io::{self, Read, Seek};

use prost::Message;

use crate::api::{AlarmMember, KeyValue, Limit, Role, User};
use crate::command::Lease;
use crate::state::{Auth, NEVER_COMPACTED, Revision};
use page::{HEADER_BYTES, MAGIC, Meta, corruption_error};
use reader::Reader;
pub use writer::PAGE_BYTES;
use writer::{Pair, Writer};

/// No revision gets this large. Larger ones could overflow later.
pub const MAX_REVISION: Revision = 1 << 60;
/// The length of a version's key in etcd's database: its main revision, `_`, and its sub-revision.
/// A deletion adds `t`.
const REVISION_BYTES: usize = 17;
/// A compaction is scheduled first, and finished when its versions are gone.
const COMPACTION_KEYS: [&str; 2] = ["finishedCompactRev", "scheduledCompactRev"];
/// Laconic's own bucket for the limits by prefix. etcd keeps the bucket, and never reads it.
const LIMITS_BUCKET: &str = "laconicLimits";

/// The content of an etcd database apart from the key versions.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct DatabaseMetadata {
    /// The oldest revision that can be read, or [`NEVER_COMPACTED`].
    pub compacted: Revision,
    /// The leases.
    pub leases: Vec<Lease>,
    /// The users and roles.
    pub auth: Auth,
    /// The limits by prefix, in the order of their prefixes.
    pub limits: Vec<Limit>,
    /// Whether the store was made read-only for a migration.
    pub is_closed: bool,
}

#[derive(Clone, PartialEq, Message)]
struct StoredLease {
    #[prost(int64, tag = "1")]
    id: i64,
    #[prost(int64, tag = "2")]
    ttl: i64,
}

/// Whether a file that begins with `start` is a bbolt file.
pub fn is_database(start: &[u8]) -> bool {
    start.get(HEADER_BYTES..).is_some_and(|rest| rest.starts_with(&MAGIC))
}

fn revision_key(revision: Revision, place: u64) -> [u8; REVISION_BYTES] {
    let mut key = [b'_'; REVISION_BYTES];
    key[..8].copy_from_slice(&revision.to_be_bytes());
    key[9..].copy_from_slice(&place.to_be_bytes());
    key
}

fn revision_of(key: &[u8]) -> io::Result<Revision> {
    let first = key.first_chunk().filter(|_| key.len() >= REVISION_BYTES);
    let revision = first.map(|bytes| Revision::from_be_bytes(*bytes));
    let revision = revision.filter(|revision| (0..=MAX_REVISION).contains(revision));
    revision.ok_or_else(|| corruption_error("a revision is invalid"))
}

fn decode<T: Message + Default>(bytes: Vec<u8>) -> io::Result<T> {
    T::decode(prost::bytes::Bytes::from(bytes)).map_err(corruption_error)
}

/// The page layout of a database file, computed by a dry run of the writer.
#[derive(Clone, Copy, Debug, Default)]
pub struct Layout(Meta);

impl Layout {
    /// Measures the file for [`write()`], without writing it. Of the values, only the sizes matter.
    ///
    /// # Errors
    /// The first error of `versions`, or if they are out of order.
    pub fn of(
        head: &DatabaseMetadata,
        versions: impl Iterator<Item = io::Result<KeyValue>>,
    ) -> io::Result<Layout> {
        write(head, versions, Layout::default(), |_| Ok(()))
    }

    /// The size of the file.
    pub const fn bytes(&self) -> u64 {
        self.0.pages * self.0.page_bytes
    }
}

/// Passes a database to `out`, page by page. `versions` are in the order of their revisions, and a
/// deletion has version 0. `layout` is that of the same content, and is returned.
///
/// # Errors
/// The first error of `versions` or `out`, or if the versions are out of order.
pub fn write(
    head: &DatabaseMetadata,
    versions: impl Iterator<Item = io::Result<KeyValue>>,
    layout: Layout,
    mut out: impl FnMut(&[u8]) -> io::Result<()>,
) -> io::Result<Layout> {
    let mut file = Writer::new(layout.0, &mut out)?;
    add_versions(&mut file, versions, head.compacted)?;
    file.end_bucket("key")?;

    let limits = head.limits.iter().map(|limit| (limit.prefix.to_vec(), limit.encode_to_vec()));
    let limits = (!head.limits.is_empty()).then(|| (LIMITS_BUCKET, limits.collect()));
    for (name, pairs) in small_buckets(head).into_iter().chain(limits) {
        file.add_all(pairs)?;
        file.end_bucket(name)?;
    }
    file.finish().map(Layout)
}

fn add_versions(
    file: &mut Writer<'_>,
    versions: impl Iterator<Item = io::Result<KeyValue>>,
    compacted: Revision,
) -> io::Result<()> {
    // The main revision and the sub-revision of the last version.
    let (mut revision, mut place) = (0, 0);
    for version in versions {
        let version = version?;
        if version.mod_revision < revision {
            return Err(io::Error::other("the versions are out of order"));
        }
        place = if version.mod_revision == revision { place + 1 } else { 0 };
        revision = version.mod_revision;

        let key = revision_key(revision, place);
        if version.version > 0 {
            file.add(&key, |data| version.encode_raw(data))?;
        } else {
            let deletion = KeyValue { key: version.key, ..KeyValue::default() };
            file.add(&[&key[..], b"t"].concat(), |data| deletion.encode_raw(data))?;
        }
    }

    // etcd's tools take the store's revision from the last key. If no real version has that
    // revision, add an empty one.
    if revision.max(1) < compacted {
        file.add(&revision_key(compacted, 0), |_| ())?;
    }
    Ok(())
}

fn small_buckets(head: &DatabaseMetadata) -> [(&'static str, Vec<Pair>); 9] {
    let DatabaseMetadata { compacted, leases, auth, is_closed, .. } = head;
    let pair = |key: &str, value: &[u8]| (key.as_bytes().to_vec(), value.to_vec());
    // The configuration, the index and the term are placeholders, because etcd replaces them when
    // it restores a snapshot.
    let mut meta = vec![
        pair("confState", br#"{"voters":[1],"auto_leave":false}"#),
        pair("consistent_index", &1_u64.to_be_bytes()),
        // etcd 3.7 upgrades this version, and 3.6 would refuse a later one.
        pair("storageVersion", b"3.6.0"),
        pair("term", &1_u64.to_be_bytes()),
    ];
    if *compacted != NEVER_COMPACTED {
        meta.extend(COMPACTION_KEYS.map(|name| pair(name, &revision_key(*compacted, 0))));
    }
    let leases = leases.iter().map(|&Lease { id, ttl, .. }| {
        (id.to_be_bytes().into(), StoredLease { id, ttl }.encode_to_vec())
    });
    let switches = vec![
        pair("authEnabled", &[auth.is_enabled.into()]),
        pair("authRevision", &auth.revision().to_be_bytes()),
    ];
    [
        ("meta", meta),
        ("lease", leases.collect()),
        ("auth", switches),
        ("authUsers", auth.users.values().map(|it| pair(&it.name, &it.encode_to_vec())).collect()),
        ("authRoles", auth.roles.values().map(|it| pair(&it.name, &it.encode_to_vec())).collect()),
        (
            "alarm",
            Vec::from_iter(
                is_closed.then(|| (AlarmMember::CLOSED_FOR_MIGRATION.encode_to_vec(), Vec::new())),
            ),
        ),
        ("cluster", Vec::new()),
        ("members", Vec::new()),
        ("members_removed", Vec::new()),
    ]
}

/// An etcd database that is being read. Its members are ignored, and so are all alarms except the
/// one that marks a migration.
pub struct Database<R>(Reader<R>);

impl<R: Read + Seek> Database<R> {
    /// Opens a database. Bytes behind its last page are ignored.
    ///
    /// # Errors
    /// If the input fails or is damaged.
    pub fn open(input: R) -> io::Result<Database<R>> {
        Reader::open(input).map(Database)
    }

    /// Opens a database that may be truncated, to read what is left of it. Also returns how many
    /// bytes it lacks.
    ///
    /// # Errors
    /// If the input fails, or has no meta page.
    pub fn open_truncated(input: R) -> io::Result<(Database<R>, u64)> {
        Reader::open_truncated(input).map(|(reader, missing)| (Database(reader), missing))
    }

    /// The size of the database, as etcd's quota counts it.
    pub const fn bytes(&self) -> u64 {
        self.0.bytes()
    }

    /// The size of the database's free pages.
    ///
    /// # Errors
    /// If the input fails or is damaged.
    pub fn free_bytes(&mut self) -> io::Result<u64> {
        self.0.free_bytes()
    }

    /// All active alarms.
    ///
    /// # Errors
    /// If the input fails or is damaged.
    pub fn alarms(&mut self) -> io::Result<Vec<AlarmMember>> {
        self.read_bucket("alarm")?.into_iter().map(|(key, _)| decode(key)).collect()
    }

    fn read_bucket(&mut self, bucket: &str) -> io::Result<Vec<Pair>> {
        self.0.bucket(bucket)?.into_iter().flatten().collect()
    }

    /// Reads everything except the key versions. Each lease gets its full TTL again.
    ///
    /// # Errors
    /// If the input fails or is damaged.
    pub fn metadata(&mut self) -> io::Result<DatabaseMetadata> {
        let mut head =
            DatabaseMetadata { compacted: NEVER_COMPACTED, ..DatabaseMetadata::default() };
        for (key, value) in self.read_bucket("meta")? {
            if COMPACTION_KEYS.iter().any(|name| name.as_bytes() == key) {
                head.compacted = head.compacted.max(revision_of(&value)?);
            }
        }
        for (_, value) in self.read_bucket("lease")? {
            let StoredLease { id, ttl } = decode(value)?;
            head.leases.push(Lease { id, ttl, granted: 1 });
        }
        for (key, value) in self.read_bucket("auth")? {
            match (&*key, value.first_chunk()) {
                (b"authEnabled", _) => head.auth.is_enabled = value == [1],
                (b"authRevision", Some(bytes)) => {
                    head.auth.changes = u64::from_be_bytes(*bytes).saturating_sub(1)
                }
                _ => {}
            }
        }
        for (_, value) in self.read_bucket("authUsers")? {
            let user: User = decode(value)?;
            head.auth.users.insert(user);
        }
        for (_, value) in self.read_bucket("authRoles")? {
            let role: Role = decode(value)?;
            head.auth.roles.insert(role);
        }
        for (_, value) in self.read_bucket(LIMITS_BUCKET)? {
            head.limits.push(decode(value)?);
        }
        for (key, _) in self.read_bucket("alarm")? {
            head.is_closed |=
                decode(key).is_ok_and(|it: AlarmMember| it == AlarmMember::CLOSED_FOR_MIGRATION);
        }
        Ok(head)
    }

    /// The versions in the order of their revisions. A deletion has version 0. Up to the compacted
    /// revision, they can include versions that an unfinished compaction has left.
    ///
    /// # Errors
    /// If the input fails or is damaged.
    pub fn versions(&mut self) -> io::Result<impl Iterator<Item = io::Result<KeyValue>>> {
        let pairs =
            self.0.bucket("key")?.ok_or_else(|| corruption_error("it has no bucket of keys"))?;
        let version = |(key, value): Pair| {
            let mod_revision = revision_of(&key)?;
            let stored = decode::<KeyValue>(value)?;
            let is_valid =
                stored.mod_revision == mod_revision && (1..=MAX_REVISION).contains(&stored.version);
            match &key[REVISION_BYTES..] {
                // `etcdutl --bump-revision` marks its revision with an empty version.
                _ if stored.key.is_empty() => Ok(None),
                b"t" => Ok(Some(KeyValue { key: stored.key, mod_revision, ..KeyValue::default() })),
                b"" if is_valid => Ok(Some(stored)),
                _ => Err(corruption_error(format!(
                    "a version of revision {mod_revision} is invalid"
                ))),
            }
        };
        Ok(pairs.filter_map(move |pair| pair.and_then(version).transpose()))
    }
}
