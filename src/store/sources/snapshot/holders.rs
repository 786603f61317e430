//! Adds up the versions by prefix, key and controller, in a bounded amount of memory.

use std::cmp::Reverse;

use laconic_history::counts::{prefixes, printable, printable_in_full};
use laconic_history::{SnapshotContents, StorageUsage};
use laconic_raft::Micros;
use rustc_hash::FxHashMap;

/// How many names each table has at most.
const MAX_NAMES: usize = 30_000;
const MAX_KEY_BYTES: usize = 200;
/// How many rows of each table are kept for their size, and how many for their writes.
const ROWS: usize = 10;
/// A prefix gets a row of its own if it has more than all bytes divided by this number.
const MIN_SHARE: u64 = 20;

/// One version, without its value.
pub struct Version<'a> {
    pub key: &'a [u8],
    pub controller: Option<String>,
    /// When the controller last changed the object.
    pub time: Option<Micros>,
    pub bytes: u64,
    pub is_live: bool,
    /// Whether the version was written after the last compaction.
    pub is_recent: bool,
}

type Table = FxHashMap<Vec<u8>, StorageUsage>;

#[derive(Default)]
pub struct SizeTables {
    total: StorageUsage,
    /// One table for each depth, so that many long prefixes cannot crowd out a short one.
    prefixes: Vec<Table>,
    keys: Table,
    controllers: Table,
}

fn count(row: &mut StorageUsage, version: &Version) {
    if version.is_live {
        row.keys += 1;
        row.live_bytes += version.bytes;
    } else {
        row.old_bytes += version.bytes;
    }
    if version.is_recent {
        row.writes += 1;
        row.written_bytes += version.bytes;
    }
}

/// The row of `name`, unless it is new and `table` is full.
fn row_of<'a>(table: &'a mut Table, name: &[u8]) -> Option<&'a mut StorageUsage> {
    if table.len() < MAX_NAMES && !table.contains_key(name) {
        table.insert(name.to_vec(), StorageUsage::default());
    }
    table.get_mut(name)
}

/// The rows with the most bytes or writes, the largest first.
fn largest(rows: impl Iterator<Item = StorageUsage>) -> Vec<StorageUsage> {
    let mut rows = Vec::from_iter(rows);
    let by_size = |row: &StorageUsage| (Reverse(row.bytes()), row.what.clone(), row.who.clone());
    rows.sort_by_cached_key(by_size);
    let mut rest = rows.split_off(ROWS.min(rows.len()));
    rest.sort_by_key(|row| Reverse(row.writes));
    rows.extend(rest.into_iter().take(ROWS).filter(|row| row.writes > 1));
    rows.sort_by_cached_key(by_size);
    rows
}

fn subtract(row: &mut StorageUsage, inner: &StorageUsage) {
    row.keys -= inner.keys;
    row.live_bytes -= inner.live_bytes;
    row.old_bytes -= inner.old_bytes;
    row.writes -= inner.writes;
    row.written_bytes -= inner.written_bytes;
}

impl SizeTables {
    pub fn add(&mut self, version: &Version) {
        count(&mut self.total, version);
        for (depth, prefix) in prefixes(version.key).enumerate() {
            if depth == self.prefixes.len() {
                self.prefixes.push(Table::default());
            }
            // A prefix that finds no room is still counted in the shorter ones.
            let Some(row) = row_of(&mut self.prefixes[depth], prefix) else { break };
            count(row, version);
        }
        if self.keys.len() >= MAX_NAMES {
            self.drop_small_keys();
        }
        let key = &version.key[..version.key.len().min(MAX_KEY_BYTES)];
        let row = row_of(&mut self.keys, key).expect("it has room");
        count(row, version);
        let Some(controller) = &version.controller else { return };
        row.who.clone_from(controller);
        if let Some(row) = row_of(&mut self.controllers, controller.as_bytes()) {
            count(row, version);
        }
    }

    fn drop_small_keys(&mut self) {
        let mut sizes = Vec::from_iter(self.keys.values().map(StorageUsage::bytes));
        let (_, median, _) = sizes.select_nth_unstable(MAX_NAMES / 2);
        self.keys.retain(|_, row| row.bytes() > *median);
    }

    /// The longest prefixes that hold a large part, and what is left under the shorter ones.
    fn longest_prefixes(&mut self) -> Vec<StorageUsage> {
        let least = self.total.bytes() / MIN_SHARE;
        let mut found = Vec::<(Vec<u8>, StorageUsage)>::new();
        while let Some(table) = self.prefixes.pop() {
            let inner = found.len();
            for (prefix, mut row) in table {
                let is_parent = prefix.ends_with(b"/") || prefix.ends_with(b":");
                for (_, child) in
                    found[..inner].iter().filter(|(it, _)| is_parent && it.starts_with(&prefix))
                {
                    subtract(&mut row, child);
                }
                // Use a lower threshold for the top two levels of prefixes, because in Kubernetes
                // the second level is the kind of object.
                let is_short = self.prefixes.len() < 2;
                if row.bytes() > least || (is_short && row.bytes() > least / MIN_SHARE) {
                    found.push((prefix, row));
                }
            }
        }
        largest(
            found.into_iter().map(|(prefix, row)| StorageUsage { what: printable(&prefix), ..row }),
        )
    }

    pub fn fill(mut self, contents: &mut SnapshotContents) {
        contents.prefixes = self.longest_prefixes();
        let key = |(key, row): (Vec<u8>, StorageUsage)| StorageUsage {
            what: printable_in_full(&key),
            ..row
        };
        contents.keys = largest(self.keys.into_iter().map(key));
        let controller = |(name, row): (Vec<u8>, StorageUsage)| StorageUsage {
            who: String::from_utf8_lossy(&name).into(),
            ..row
        };
        contents.controllers = largest(self.controllers.into_iter().map(controller));
        contents.total = self.total;
    }
}
