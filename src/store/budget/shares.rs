//! Divides the costs among clients, prefixes and operations.
//!
//! Each write is charged an equal part of the batch that carried it, and each read a part of its
//! leadership confirmation. The messages and syncs for writes and for reads are divided by these
//! parts, and their bytes by the sizes of the writes. Heartbeats, elections and lease expiries
//! belong to the cluster itself. So the rows of each table add up to the totals.

use std::cmp::Reverse;

use laconic_history::UsageRow;
use laconic_history::counts::{Tally, part, table};
use laconic_mvcc::measure::Purpose;
use laconic_util::blocks::{self, Block};
use laconic_util::words::{count, percent};
use serde::Serialize;

use super::totals::Totals;

const MAX_ROWS: usize = 12;
const MAX_KEYS: usize = 6;
/// Longer names lose their middle in tables, so that these fit a terminal.
const MAX_NAME_CHARS: usize = 34;
const OTHERS_LABEL: &str = "(others)";
const CLUSTER_LABEL: &str = "(the cluster itself)";
pub const WRITE_PURPOSES: [Purpose; 4] =
    [Purpose::Write, Purpose::Forward, Purpose::Notice, Purpose::CatchUp];
pub const READ_PURPOSES: [Purpose; 2] = [Purpose::Confirm, Purpose::Ask];

/// The costs of one client, prefix or operation.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Share {
    /// The name of the client, the prefix or the operation.
    pub name: String,
    /// The number of requests.
    pub requests: u64,
    /// The number of committed writes.
    pub commits: u64,
    /// The number of watch events.
    pub events: u64,
    /// The row's share of the messages between members.
    pub messages: f64,
    /// The row's share of the syncs.
    pub syncs: f64,
    /// The row's share of the bytes sent between members.
    pub bytes_sent: f64,
    /// The row's share of the bytes written to the disks.
    pub bytes_written: f64,
    /// The bytes of the responses and events.
    pub bytes_returned: u64,
    /// The requests that failed.
    pub failed: u64,
    /// The compare-and-swaps that failed.
    pub conflicts: u64,
}

impl Share {
    /// Whether the row is for one client, prefix or operation, and not for a remainder.
    pub(super) fn is_named(&self) -> bool {
        self.name != OTHERS_LABEL && self.name != CLUSTER_LABEL
    }
}

/// One of the busiest single keys.
#[derive(Clone, Debug, Default, Serialize)]
pub struct HotKey {
    /// The key.
    pub name: String,
    /// The client or controller with the most requests for the key.
    pub by: String,
    /// All requests for the key.
    pub requests: u64,
    /// The committed writes to the key.
    pub commits: u64,
    /// The total size of the writes.
    pub bytes: u64,
    /// The compare-and-swaps on the key that failed.
    pub conflicts: u64,
}

impl HotKey {
    /// The busiest keys in `rows`, without those that had only one request.
    pub fn busiest(mut rows: Vec<UsageRow>) -> Vec<HotKey> {
        rows.sort_by_key(|row| Reverse(row.tally.requests));
        let mut keys = Vec::<UsageRow>::new();
        for row in rows {
            match keys.iter_mut().find(|key| key.what == row.what) {
                Some(key) => key.tally.add(&row.tally),
                None => keys.push(row),
            }
        }
        keys.retain(|key| key.tally.requests > 1);
        // Rank the keys without their failures and delays. Otherwise the key of the only slow
        // request would count as busy.
        for UsageRow { tally, .. } in &mut keys {
            *tally = Tally { failed: 0, slow: 0, read_us: 0, ..*tally };
        }
        UsageRow::keep_largest(&mut keys, MAX_KEYS);
        let hot = |UsageRow { who, what, tally, .. }: UsageRow| HotKey {
            name: what,
            by: who,
            requests: tally.requests,
            commits: tally.commits,
            bytes: tally.bytes_written,
            conflicts: tally.conflicts,
        };
        keys.into_iter().map(hot).collect()
    }
}

/// `name`, without its middle if it is too long for a table.
pub fn shorten_name(name: &str) -> String {
    let letters = Vec::from_iter(name.chars());
    if letters.len() <= MAX_NAME_CHARS {
        return name.to_owned();
    }
    let end = &letters[letters.len() - MAX_NAME_CHARS * 2 / 3..];
    letters[..MAX_NAME_CHARS / 3 - 1].iter().chain(&['…']).chain(end).collect()
}

/// Each of the `rows` with its share of the costs. `first` is the heading of their names.
pub fn share_table(first: &'static str, rows: &[Share]) -> Block {
    let measures: [fn(&Share) -> f64; 4] =
        [|it| it.commits as f64, |it| it.bytes_written, |it| it.messages, |it| it.syncs];
    let row = |share: &Share| {
        let parts = measures.map(|of| match rows.iter().map(of).sum::<f64>() {
            all if of(share) / all >= 0.000_5 => percent(of(share) / all),
            _ => "-".into(),
        });
        let counts = [shorten_name(&share.name), count(share.requests), count(share.events)];
        counts.into_iter().chain(parts).collect()
    };
    let head = [first, "reqs", "events", "commits", "bytes", "msgs", "syncs"];
    blocks::table(&head, 1, rows.iter().map(row).collect())
}

impl Totals {
    /// The costs of the requests in `tally`.
    pub fn share(&self, name: &str, tally: &Tally) -> Share {
        let all = &self.tally;
        let spent = &self.spent;
        // The other commits are the cluster's own, such as lease expiries.
        let of_clients = part(all.commits, spent.commits.max(all.commits));
        let writes = of_clients * part(tally.batch_parts, all.batch_parts);
        let reads = part(tally.confirmation_parts, all.confirmation_parts);
        let size = of_clients * part(tally.bytes_written, all.bytes_written);
        let bytes = |purposes: &[Purpose]| {
            let rows = self.sent.iter().filter(|row| purposes.contains(&row.purpose));
            rows.map(|row| row.bytes as f64).sum::<f64>()
        };
        Share {
            name: name.to_owned(),
            requests: tally.requests,
            commits: tally.commits,
            events: tally.events,
            messages: writes * self.messages(&WRITE_PURPOSES) as f64
                + reads * self.messages(&READ_PURPOSES) as f64,
            syncs: writes * spent.log_syncs as f64,
            bytes_sent: size * bytes(&WRITE_PURPOSES) + reads * bytes(&READ_PURPOSES),
            bytes_written: size * spent.bytes_written as f64,
            bytes_returned: tally.bytes_returned,
            failed: tally.failed,
            conflicts: tally.conflicts,
        }
    }

    /// The largest share that `tally` has of any measure.
    fn importance(&self, tally: &Tally) -> f64 {
        let measures: [fn(&Tally) -> u64; 5] = [
            |it| it.commits,
            |it| it.requests,
            |it| it.events,
            |it| it.bytes_written,
            |it| it.bytes_returned,
        ];
        measures.iter().map(|of| part(of(tally), of(&self.tally))).fold(0.0, f64::max)
    }

    /// The prefixes that have at least 1 % of any measure.
    pub fn busy_prefixes(&self) -> Vec<(String, Tally)> {
        table::longest(self.prefixes.clone(), |tally| self.importance(tally) >= 0.01)
    }

    /// The most important of `rows` by their commits and requests, and then the rest.
    pub fn shares(&self, rows: impl IntoIterator<Item = (String, Tally)>) -> Vec<Share> {
        let mut rows = Vec::from_iter(rows);
        rows.sort_by(|one, other| self.importance(&other.1).total_cmp(&self.importance(&one.1)));
        rows.truncate(MAX_ROWS);
        rows.sort_by_key(|(_, tally)| Reverse((tally.commits, tally.requests, tally.events)));
        let rest = rows.iter().fold(self.tally, |rest, (_, tally)| rest.without(tally));
        if rest != Tally::default() {
            rows.push((OTHERS_LABEL.to_owned(), rest));
        }
        let mut shares = Vec::from_iter(rows.iter().map(|(name, tally)| self.share(name, tally)));
        shares.push(self.share_of_cluster());
        shares
    }

    /// The costs that no client has caused.
    fn share_of_cluster(&self) -> Share {
        let clients = self.share("", &self.tally);
        let left = |all: u64, taken: f64| (all as f64 - taken).max(0.0);
        Share {
            name: CLUSTER_LABEL.to_owned(),
            commits: self.spent.commits.saturating_sub(clients.commits),
            messages: left(self.sent.iter().map(|row| row.messages).sum(), clients.messages),
            syncs: left(self.spent.syncs, clients.syncs),
            bytes_sent: left(self.sent.iter().map(|row| row.bytes).sum(), clients.bytes_sent),
            bytes_written: left(self.spent.bytes_written, clients.bytes_written),
            ..Share::default()
        }
    }
}
