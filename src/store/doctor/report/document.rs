//! The tables of a diagnosis as a document.

use std::collections::BTreeMap;

use laconic_history::counts::part;
use laconic_history::{Holder, PrefixLimit, ResourceKind};
use laconic_util::blocks::{Block, heading, list, table};
use laconic_util::words::{count, counted, number, percent, size};

use crate::diagnosis::Diagnosis;
use crate::model::phrases::{about, time, under};
use crate::summary::{LevelRow, LinkRow, MemberRow, SymptomRow};

fn symptom_table(rows: &[SymptomRow]) -> Vec<Block> {
    if rows.is_empty() {
        return Vec::new();
    }
    let row = |row: &SymptomRow| {
        let counts = [row.requests, row.failed, row.slow, row.waiting].map(count);
        [row.member.clone(), row.operation.clone()].into_iter().chain(counts).collect()
    };
    let head = ["member", "operation", "requests", "failed", "slow", "waiting"];
    let mut blocks =
        vec![heading("What clients suffered"), table(&head, 2, rows.iter().map(row).collect())];
    let mut errors = BTreeMap::<_, u64>::new();
    for row in rows {
        for (text, times) in &row.errors {
            *errors.entry((&row.operation, text)).or_default() += times;
        }
    }
    let line = |((operation, text), times)| format!("{operation}: {text} ({})", count(times));
    let errors = Vec::from_iter(errors.into_iter().map(line));
    blocks.extend((!errors.is_empty()).then_some(Block::List(errors)));
    blocks
}

fn describe_link(row: &LinkRow) -> Option<String> {
    match (row.is_open, row.figures.closes) {
        (true, 0) => None,
        (true, closes) => {
            Some(format!("to {} closed {}", row.to, counted(closes, "time", "times")))
        }
        (false, _) => Some(format!("to {} is down", row.to)),
    }
}

fn member_table(rows: &[MemberRow]) -> Vec<Block> {
    let shown = |us: u64| if us == 0 { "-".to_owned() } else { time(us) };
    let row = |row: &MemberRow| {
        vec![
            row.name.clone(),
            row.role.to_owned(),
            shown(row.p99_us.unwrap_or_default().0),
            shown(row.mean_sync_us),
            shown(row.longest_sync_us),
            if row.cpu > 0.0 { size(row.bytes_written_per_day) } else { "-".into() },
            if row.cpu > 0.0 { percent(row.cpu) } else { "-".into() },
            shown(row.longest_pause_us),
        ]
    };
    let head = ["member", "role", "p99", "sync", "longest", "writes/day", "CPU", "pause"];
    let mut blocks = vec![heading("Members"), table(&head, 2, rows.iter().map(row).collect())];
    let links = rows.iter().flat_map(|row| {
        row.links
            .iter()
            .filter_map(describe_link)
            .map(|words| format!("The link from {} {words}.", row.name))
    });
    let links = Vec::from_iter(links);
    blocks.extend((!links.is_empty()).then_some(Block::List(links)));
    blocks
}

fn last_backup(rows: &[MemberRow]) -> String {
    let backups = rows.iter().filter_map(|row| Some((row.backup_age_us?, &row.name)));
    match backups.min() {
        Some((age, name)) => {
            format!("{name} sent the last backup {} ago.", about(age.as_seconds()))
        }
        None => "No member remembers a backup.".to_owned(),
    }
}

/// An amount of `resource_kind` with its unit.
pub fn resource_amount(resource_kind: ResourceKind, value: f64) -> String {
    match resource_kind {
        ResourceKind::Quota
        | ResourceKind::Disk
        | ResourceKind::Memory
        | ResourceKind::FreePages => size(value as u64),
        _ => number(value, usize::from(value < 10.0)),
    }
}

/// The name of `resource_kind` in reports.
pub const fn resource_label(resource_kind: ResourceKind) -> &'static str {
    match resource_kind {
        ResourceKind::Quota => "quota",
        ResourceKind::Disk => "disk",
        ResourceKind::Memory => "memory",
        ResourceKind::History => "revisions kept",
        ResourceKind::Keys => "keys",
        ResourceKind::Watchers => "watchers",
        ResourceKind::UnsentEvents => "revisions unsent",
        ResourceKind::Leases => "leases",
        ResourceKind::Waiters => "lock waiters",
        ResourceKind::Connections => "connections",
        ResourceKind::Streams => "streams of a connection",
        ResourceKind::Certificate => "certificate",
        ResourceKind::LostValues => "lost values",
        ResourceKind::FreePages => "free pages",
        ResourceKind::Backlog => "entries behind",
        ResourceKind::Unknown => "other",
    }
}

fn level_row(row: &LevelRow) -> Vec<String> {
    let LevelRow { name, value, limit, .. } = *row;
    let or_dash = |text: Option<String>| text.unwrap_or_else(|| "-".to_owned());
    let (now, left) = match name {
        ResourceKind::Certificate => {
            ("-".to_owned(), limit.checked_sub(value).map(|left| left as f64))
        }
        _ => (resource_amount(name, value as f64), row.full_in_seconds),
    };
    vec![
        resource_label(name).to_owned(),
        row.member.clone(),
        now,
        or_dash((limit > 0).then(|| percent(part(value, limit).min(1.0)))),
        or_dash(row.growth.map(|growth| format!("+{}/s", resource_amount(name, growth)))),
        or_dash(left.map(about)),
    ]
}

fn describe_holders(row: &LevelRow) -> Option<String> {
    let holder = |Holder { who, what, amount: held }: &Holder| {
        let name = if who.is_empty() { what.clone() } else { format!("{who}{}", under(what)) };
        match row.name {
            ResourceKind::Certificate => name,
            resource_kind => format!("{name} ({})", resource_amount(resource_kind, *held as f64)),
        }
    };
    let names = Vec::from_iter(row.holders.iter().map(holder));
    (!names.is_empty()).then(|| format!("{}: {}", resource_label(row.name), names.join(", ")))
}

/// A table of each key prefix's limits and current usage.
pub fn limits_table(limits: &[PrefixLimit]) -> Block {
    let or_dash =
        |limit: u64, show: fn(u64) -> String| if limit > 0 { show(limit) } else { "-".into() };
    let row = |it: &PrefixLimit| {
        let rate = or_dash(it.max_writes_per_second, count);
        vec![it.prefix.clone(), size(it.bytes), or_dash(it.max_bytes, size), count(it.writes), rate]
    };
    table(
        &["prefix", "holds", "may hold", "writes so far", "max writes/s"],
        1,
        limits.iter().map(row).collect(),
    )
}

/// The tables of a diagnosis.
pub fn overview(diagnosis: &Diagnosis) -> Vec<Block> {
    let Diagnosis { member_states, levels, prefix_limits, .. } = diagnosis;
    let mut blocks = symptom_table(&diagnosis.symptoms);
    if !member_states.is_empty() {
        blocks.extend(member_table(member_states));
    }
    // Show the last backup only for Laconic, because etcd does not record its backups. Only a
    // diagnosis of etcd has notes in `unseen`.
    if diagnosis.unseen.is_empty() {
        blocks.push(Block::Paragraph(last_backup(member_states)));
    }
    if !prefix_limits.is_empty() {
        blocks.extend([heading("Limits"), limits_table(prefix_limits)]);
    }
    let levels = Vec::from_iter(levels.iter().filter(|row| row.value > 0));
    if !levels.is_empty() {
        let head = ["level", "highest at", "now", "of the limit", "trend", "left"];
        blocks.push(heading("Levels"));
        blocks.push(table(&head, 2, levels.iter().map(|row| level_row(row)).collect()));
        let largest = Vec::from_iter(levels.into_iter().filter_map(describe_holders));
        blocks.extend(list("Largest holders", largest));
    }
    blocks
}
