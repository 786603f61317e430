//! Describes the contents of an etcd snapshot in sentences and tables.

use std::cmp::Reverse;

use laconic_history::{SnapshotContents, StorageUsage};
use laconic_util::blocks::{Block, heading, table};
use laconic_util::words::{count, counted, size};

use crate::model::phrases::client_name_or_default;

/// How many rows each table has without `--full`.
const FEW_ROWS: usize = 3;

fn sizes(
    first: &'static str,
    rows: &[StorageUsage],
    name: fn(&StorageUsage) -> &String,
    most: usize,
) -> Vec<Block> {
    let row = |row: &StorageUsage| {
        vec![name(row).clone(), count(row.keys), size(row.live_bytes), size(row.old_bytes)]
    };
    let rows = Vec::from_iter(rows.iter().take(most).map(row));
    if rows.is_empty() {
        return Vec::new();
    }
    vec![
        heading(&format!("By {first}")),
        table(&[first, "keys", "current", "old versions"], 1, rows),
    ]
}

/// The rewritten keys with the most bytes, and the one with the most writes.
fn writers(contents: &SnapshotContents, most: usize) -> Vec<String> {
    let mut keys = Vec::from_iter(contents.keys.iter().filter(|row| row.writes > 1));
    keys.sort_by_key(|row| Reverse(row.written_bytes));
    let busiest = keys.iter().copied().rev().max_by_key(|row| row.writes);
    keys.truncate(most);
    keys.extend(busiest.filter(|busiest| keys.iter().all(|row| 2 * row.writes < busiest.writes)));
    let line = |row: &StorageUsage| {
        let who = client_name_or_default(&row.who);
        let times = counted(row.writes, "time", "times");
        format!("{who} wrote {} {times}, with {} in all.", row.what, size(row.written_bytes))
    };
    keys.into_iter().map(line).collect()
}

/// What fills the store. Unless it `is_full`, each table has only a few rows.
pub fn document(contents: &SnapshotContents, is_full: bool) -> Vec<Block> {
    let most = if is_full { usize::MAX } else { FEW_ROWS };
    let StorageUsage { live_bytes, old_bytes, writes, written_bytes, .. } = contents.total;
    let mut summary =
        format!("Current values take {}, and old versions {}.", size(live_bytes), size(old_bytes));
    if let Some(free) = contents.free_bytes {
        let rest = contents.file_bytes.saturating_sub(contents.total.bytes().saturating_add(free));
        let [free, rest] = [free, rest].map(size);
        summary += &format!(" Free pages take {free}, and the file's own structure {rest}.");
    }
    let mut blocks = vec![heading("What fills the store"), Block::Paragraph(summary)];
    blocks.extend(sizes("prefix", &contents.prefixes, |row| &row.what, most));
    blocks.extend(sizes("controller", &contents.controllers, |row| &row.who, most));
    blocks.extend(sizes("key", &contents.keys, |row| &row.what, most));
    let since =
        if contents.compacted.is_some() { "the last compaction" } else { "the store began" };
    let writers = writers(contents, most);
    if !writers.is_empty() {
        let writes = counted(writes, "write", "writes");
        let written = size(written_bytes);
        let all = format!("The store had {writes} with {written}. These keys were rewritten most:");
        blocks.push(heading(&format!("Who has written most since {since}")));
        blocks.extend([Block::Paragraph(all), Block::List(writers)]);
    }
    blocks
}
