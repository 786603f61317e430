//! Distinguishes current versions from old ones, with eight bytes for each rewrite. A table of all
//! keys would take several times as much.

use laconic_mvcc::api::KeyValue;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

/// The puts and deletions that have replaced versions. Both lists are sorted.
pub struct SupersededVersions {
    /// The hash of each version that a put has replaced.
    replaced_hashes: Vec<u64>,
    /// The hash of each deleted key, and the revision of that deletion.
    deletions: Vec<(u64, i64)>,
}

/// A hash that identifies the `version` of the key of `stored`. It includes the creation revision,
/// because a key's version counts from 1 again after a deletion.
fn hash(stored: &KeyValue, version: i64) -> u64 {
    let life = xxh3_64([stored.create_revision, version].map(i64::to_le_bytes).as_flattened());
    xxh3_64_with_seed(&stored.key, life)
}

impl SupersededVersions {
    pub fn of(versions: impl Iterator<Item = KeyValue>) -> SupersededVersions {
        let (mut replaced_hashes, mut deletions) = (Vec::new(), Vec::new());
        for stored in versions {
            match stored.version {
                0 => deletions.push((xxh3_64(&stored.key), stored.mod_revision)),
                1 => {}
                version => replaced_hashes.push(hash(&stored, version - 1)),
            }
        }
        replaced_hashes.sort_unstable();
        deletions.sort_unstable();
        SupersededVersions { replaced_hashes, deletions }
    }

    /// Whether `stored` is the current version of its key.
    pub fn is_live(&self, stored: &KeyValue) -> bool {
        let key = xxh3_64(&stored.key);
        let later = self.deletions.partition_point(|it| *it <= (key, stored.mod_revision));
        let is_deleted = self.deletions.get(later).is_some_and(|(deleted, _)| *deleted == key);
        let is_replaced = self.replaced_hashes.binary_search(&hash(stored, stored.version)).is_ok();
        stored.version > 0 && !is_deleted && !is_replaced
    }
}

#[test]
fn only_the_last_version_of_a_present_key_is_live() {
    let stored = |key: &'static str, create_revision, mod_revision, version| KeyValue {
        key: key.into(),
        create_revision,
        mod_revision,
        version,
        ..KeyValue::default()
    };
    let all = [
        stored("a", 2, 2, 1),
        stored("a", 2, 3, 2),
        stored("b", 4, 4, 1),
        stored("a", 0, 5, 0),
        stored("a", 6, 6, 1),
        stored("c", 7, 7, 1),
        stored("c", 7, 8, 2),
    ];
    let successors = SupersededVersions::of(all.iter().cloned());
    let live = all.iter().filter(|it| successors.is_live(it)).map(|it| it.mod_revision);
    assert_eq!(Vec::from_iter(live), [4, 6, 8]);
}
