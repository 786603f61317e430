//! Counts requests by client, operation and key.

use std::hash::BuildHasher;
use std::sync::Arc;

use laconic_mvcc::Operation;
use rustc_hash::{FxBuildHasher, FxHashMap};
use serde::{Deserialize, Serialize};

use crate::counts::{MAX_NAME_BYTES, Tally, common_prefix, printable};
use crate::figures::is_default;

/// The counters for the requests that have a client, an operation or a key in common. The fields
/// that they do not have in common are empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct UsageRow {
    /// The requests' client or controller.
    #[serde(skip_serializing_if = "is_default")]
    pub who: String,
    /// Whether `who` is a Kubernetes controller.
    #[serde(skip_serializing_if = "is_default")]
    pub is_controller: bool,
    /// The requests' operation.
    #[serde(skip_serializing_if = "is_default")]
    pub operation: Operation,
    /// The requests' key or prefix.
    #[serde(skip_serializing_if = "is_default")]
    pub what: String,
    /// Whether the member has found that `what` is no key, or that another key begins with it.
    #[serde(skip_serializing_if = "is_default")]
    pub covers_other_keys: bool,
    /// The counters for the requests.
    #[serde(serialize_with = "Tally::without_zeros")]
    pub tally: Tally,
}

/// The measures by which rows are ranked. A row is kept if it has a large share of any of them.
const RANKING_MEASURES: [fn(&Tally) -> u64; 8] = [
    |it| it.requests,
    |it| it.commits,
    |it| it.events,
    |it| it.bytes_written,
    |it| it.bytes_returned,
    |it| it.read_us,
    |it| it.conflicts,
    |it| it.failed + it.slow,
];

impl UsageRow {
    /// Adds these requests to the row with the same names, or to a new row.
    pub fn add_to(&self, rows: &mut Vec<UsageRow>) {
        let is_same = |row: &&mut UsageRow| {
            (&row.what, &row.who, &row.operation) == (&self.what, &self.who, &self.operation)
        };
        match rows.iter_mut().find(is_same) {
            Some(row) => {
                row.tally.add(&self.tally);
                row.covers_other_keys |= self.covers_other_keys;
            }
            None => rows.push(self.clone()),
        }
    }

    /// Keeps the `count` rows that have the largest share of any measure, the largest first. A
    /// prefix has at least the share of the longer prefixes inside it, so it outlives them.
    pub fn keep_largest(rows: &mut Vec<UsageRow>, count: usize) {
        let sums =
            RANKING_MEASURES.map(|of| rows.iter().map(|row| of(&row.tally) as f64).sum::<f64>());
        let importance = |row: &UsageRow| {
            let parts =
                RANKING_MEASURES.iter().zip(sums).map(|(of, sum)| of(&row.tally) as f64 / sum);
            // A measure whose sum is 0 gives NaN, which `max` ignores.
            (parts.fold(0.0, f64::max) * 1e9) as u64
        };
        rows.sort_by_cached_key(|row| {
            let names = (row.what.clone(), row.who.clone(), row.operation);
            (std::cmp::Reverse(importance(row)), names)
        });
        rows.truncate(count);
    }

    /// Like [`UsageRow::keep_largest`], but also keeps the sum of the dropped rows of each client
    /// and operation, under their common prefix. A client with many small rows may be the busiest.
    pub fn fold_smallest(rows: &mut Vec<UsageRow>, count: usize) {
        UsageRow::keep_largest(rows, usize::MAX);
        let mut sums = Vec::<UsageRow>::new();
        for row in rows.split_off(count.min(rows.len())) {
            match sums.iter_mut().find(|it| (&it.who, &it.operation) == (&row.who, &row.operation))
            {
                Some(sum) => {
                    let shared = common_prefix(sum.what.as_bytes(), row.what.as_bytes());
                    sum.what.truncate(shared);
                    sum.tally.add(&row.tally);
                }
                None => sums.push(row),
            }
        }
        UsageRow::keep_largest(&mut sums, count / 2);
        sums.iter().for_each(|sum| sum.add_to(rows));
    }
}

struct Row {
    sender: Arc<str>,
    is_controller: bool,
    operation: Operation,
    key_or_prefix: Vec<u8>,
    tally: Tally,
}

impl Row {
    fn new(who: Sender, operation: Operation, what: &[u8], tally: &Tally) -> Row {
        let Sender { name, is_controller } = who;
        Row {
            sender: name.clone(),
            is_controller,
            operation,
            key_or_prefix: what.into(),
            tally: *tally,
        }
    }
}

/// The sender of a request: a client or a Kubernetes controller.
#[derive(Clone, Copy)]
pub struct Sender<'a> {
    /// The sender's name.
    pub name: &'a Arc<str>,
    /// Whether the sender is a controller of Kubernetes.
    pub is_controller: bool,
}

impl Sender<'_> {
    /// The client with this `name`.
    pub const fn client(name: &Arc<str>) -> Sender<'_> {
        Sender { name, is_controller: false }
    }

    /// The Kubernetes `controller` that acts through `client`, or else that client.
    pub fn controller_or_client<'a>(
        client: &'a Arc<str>,
        controller: Option<&'a Arc<str>>,
    ) -> Sender<'a> {
        Sender { name: controller.unwrap_or(client), is_controller: controller.is_some() }
    }
}

/// Counts the [`UsageRow`]s of one slice, in a fixed amount of memory.
#[derive(Default)]
pub struct UsageTable {
    /// The rows, by the hash of their names, so that a request with known names copies nothing.
    rows: FxHashMap<u64, Row>,
    /// The requests that have found the table full since it last dropped rows.
    misses: usize,
}

impl UsageTable {
    const MAX_ROWS: usize = 128;
    /// A full table drops rows only after this many misses, so that a stream of new names costs
    /// little.
    const MISSES_BEFORE_EVICTION: usize = 8 * UsageTable::MAX_ROWS;

    /// Counts the requests of `who` for the key or prefix `what`. Returns whether the table had
    /// room for them.
    pub fn add(&mut self, who: Sender, operation: Operation, what: &[u8], tally: &Tally) -> bool {
        let what = &what[..what.len().min(MAX_NAME_BYTES)];
        let hash = FxBuildHasher.hash_one((&**who.name, operation, what));
        if let Some(row) = self.rows.get_mut(&hash) {
            row.tally.add_measured(tally);
            return true;
        }
        if self.rows.len() >= UsageTable::MAX_ROWS {
            return false;
        }
        self.rows.insert(hash, Row::new(who, operation, what, tally));
        true
    }

    /// Counts a use of `key`. A full table drops rows now and then, to make room for a key that has
    /// become busy.
    pub fn add_key(&mut self, who: Sender, key: &[u8], tally: &Tally) {
        if !self.add(who, Operation::Any, key, tally) {
            self.misses += tally.weight().max(1) as usize;
            if self.misses >= UsageTable::MISSES_BEFORE_EVICTION {
                self.make_room();
                self.add(who, Operation::Any, key, tally);
            }
        }
    }

    /// Counts a use of `prefix`. If the table is full, the use is added to the client's overflow
    /// row.
    pub fn add_source(&mut self, who: Sender, operation: Operation, prefix: &[u8], tally: &Tally) {
        if self.add(who, operation, prefix, tally) {
            return;
        }
        let hash = FxBuildHasher.hash_one((&**who.name, operation));
        let has_room = self.rows.len() < 2 * UsageTable::MAX_ROWS;
        match self.rows.get_mut(&hash) {
            Some(rest) => {
                rest.key_or_prefix.truncate(common_prefix(&rest.key_or_prefix, prefix));
                rest.tally.add_measured(tally);
            }
            None if has_room => {
                drop(self.rows.insert(hash, Row::new(who, operation, prefix, tally)))
            }
            None => {}
        }
    }

    /// Drops the less busy half of the rows.
    fn make_room(&mut self) {
        self.misses = 0;
        let mut weights = Vec::from_iter(self.rows.values().map(|row| row.tally.weight()));
        let (_, median, _) = weights.select_nth_unstable(UsageTable::MAX_ROWS / 2);
        self.rows.retain(|_, row| row.tally.weight() > *median);
    }

    /// All rows.
    pub fn into_rows(self) -> Vec<UsageRow> {
        let named = self.rows.into_values().map(|row| UsageRow {
            who: printable(row.sender.as_bytes()),
            is_controller: row.is_controller,
            operation: row.operation,
            what: printable(&row.key_or_prefix),
            covers_other_keys: false,
            tally: row.tally,
        });
        named.collect()
    }
}
