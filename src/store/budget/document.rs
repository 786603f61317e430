//! A report as headings, sentences, tables and charts.

use std::collections::BTreeMap;

use laconic_budget::brief::{Room, fitted};
use laconic_budget::{Chart, MessageCount, bar_chart, frontier_chart, limit_table, message_table};
use laconic_doctor::{Diagnosis, Status, answer};
use laconic_history::budget_words;
use laconic_history::counts::part;
use laconic_model::message_times;
use laconic_mvcc::control::Resource;
use laconic_util::blocks::{Block, heading, list, table};
use laconic_util::words::{bytes, count, counted, limited, number, percent, size, spaced, time};

use super::etcd::EtcdCosts;
use super::findings::Finding;
use super::first_screen::{client_impact_sentence, headline, waterfall};
use super::minimum::SURPLUSES;
use super::replays::{links, price, setting_chart};
use super::report::{Cost, Report, TradeOff};
use super::shares::{HotKey, Share, share_table, shorten_name};

/// The names of the charts.
pub const CHARTS: [&str; 6] =
    ["waterfall", "batch_wait", "timers", "prefixes", "clients", "purposes"];
/// The most prefixes in the table of the quota.
const STORAGE_ROWS: usize = 12;

fn cost_table(first: &'static str, rows: &[Cost], commits: u64) -> Block {
    let row = |cost: &Cost| {
        let ratio = cost.ratio().map_or("-".into(), |ratio| number(ratio, 1));
        let each = if commits > 0 { number(part(cost.spent, commits), 2) } else { "-".into() };
        vec![cost.name.to_owned(), cost.amount(cost.spent), cost.amount(cost.minimum), ratio, each]
    };
    let rows = rows.iter().filter(|cost| cost.spent + cost.minimum > 0).map(row).collect();
    table(&[first, "spent", "minimum", "ratio", "per commit"], 1, rows)
}

fn hot_keys(keys: &[HotKey]) -> Vec<Block> {
    if keys.is_empty() {
        return Vec::new();
    }
    let row = |key: &HotKey| {
        let [requests, commits, conflicts] = [key.requests, key.commits, key.conflicts].map(count);
        vec![shorten_name(&key.name), requests, commits, bytes(key.bytes), conflicts]
    };
    let head = ["key", "requests", "commits", "bytes", "conflicts"];
    vec![heading("The busiest keys"), table(&head, 1, keys.iter().map(row).collect())]
}

/// The busiest prefixes, controllers, clients, operations and keys.
pub fn busiest(report: &Report) -> Vec<Block> {
    let all = [
        ("prefix", &report.prefixes),
        ("controller", &report.controllers),
        ("client", &report.clients),
        ("operation", &report.operations),
    ];
    let known = all.into_iter().filter(|(_, rows)| !rows.is_empty());
    let tables =
        known.flat_map(|(name, rows)| [heading(&format!("By {name}")), share_table(name, rows)]);
    tables.chain(hot_keys(&report.keys)).collect()
}

/// Each finding in words.
pub fn findings(report: &Report) -> Vec<String> {
    report.findings.iter().map(describe_finding).collect()
}

fn describe_finding(found: &Finding) -> String {
    let saved = [(found.saved_messages, "messages"), (found.saved_syncs, "syncs")];
    let saved = saved.iter().filter(|(sum, _)| *sum >= 1.0);
    let saved = Vec::from_iter(saved.map(|(sum, unit)| format!("{} {unit}", number(*sum, 0))));
    let mut words = found.words.clone();
    if !saved.is_empty() {
        words += &format!(" That would have saved {}.", saved.join(" and "));
    }
    words
}

/// The whole report.
pub fn document(report: &Report) -> Vec<Block> {
    if let Some(costs) = &report.etcd {
        return of_etcd(report, costs, true);
    }

    let mut blocks = opening(report, report.problems.clone());
    blocks.extend(advice(report));
    blocks.extend(spending(report));
    blocks.push(heading("Trouble"));
    blocks.extend(answer(&report.diagnosis));
    blocks.extend(details(report));
    blocks
}

/// The report about etcd. With `is_full`, its table of timers has all timeouts.
fn of_etcd(report: &Report, costs: &EtcdCosts, is_full: bool) -> Vec<Block> {
    let impact = client_impact_sentence(report).map(Block::Paragraph);
    impact.into_iter().chain(costs.document(is_full)).collect()
}

/// The verdict, and these `problems` of the report.
fn opening(report: &Report, problems: Vec<String>) -> Vec<Block> {
    let words = format!("{} {}", headline(report), summary(report));
    let verdict = vec![heading("Message budget"), Block::Paragraph(words.trim_start().to_owned())];
    [verdict, list("This report is incomplete", problems)].concat()
}

/// The part of the report that follows its verdict: the limits, and who causes the load.
pub fn details(report: &Report) -> Vec<Block> {
    let mut blocks = limits(report);
    blocks.extend(report.replays.iter().flat_map(|it| [links(it), it.frontier.tables()].concat()));
    blocks.extend(list("Slow requests", report.slow_requests.clone()));
    blocks.extend(list("Decisions of the controller", report.decisions.clone()));
    blocks.extend(report.budget.document());
    blocks.extend(message_times::document(&report.message_times));
    blocks.extend(busiest(report));
    blocks.extend(storage(report));
    blocks
}

/// The short report. Its `ending` says what to do next.
pub fn brief(report: &Report, ending: &[Block]) -> Vec<Block> {
    match (&report.etcd, &report.replays) {
        (Some(costs), _) => [&of_etcd(report, costs, false), ending].concat(),
        (None, Some(replays)) if replays.what_if.is_some() => [
            &opening(report, report.problems.clone())[..],
            &price(replays),
            &links(replays),
            ending,
        ]
        .concat(),
        _ => fitted(|room| within(report, room), ending),
    }
}

fn within(report: &Report, room: Room) -> Vec<Block> {
    let mut blocks = opening(report, room.shorten(report.problems.clone()));
    // Always keep the first suggested change, even if no other list has room, because it is the
    // report's main result.
    let changes = Room { items: room.items.max(1), ..room };
    blocks.extend(what_to_change(report, changes.shorten(findings(report))));
    match report.replays.as_ref().filter(|_| !room.is_least()) {
        Some(replays) if replays.advised.is_some() && room.items > 0 => {
            blocks.extend(price(replays))
        }
        Some(replays) => blocks.push(Block::Paragraph(replays.expectation())),
        None => {}
    }

    blocks.extend(message_table(by_type_and_cause(report), report.commits, Some(room.rows)));
    for surplus in &SURPLUSES {
        let reason = report.trade_offs.iter().find(|it| it.purpose == surplus.name);
        blocks.extend(reason.map(trade_off).map(Block::Paragraph));
    }
    blocks.extend(all_costs(report));
    blocks.extend(limits(report));
    blocks.extend(report.budget.latest_decision().map(Block::Paragraph));

    let Diagnosis { verdict, troubles, .. } = &report.diagnosis;
    if verdict.status != Status::Healthy {
        blocks.extend([heading("Health"), Block::Paragraph(verdict.words.clone())]);
    }
    let current = troubles.iter().filter(|trouble| trouble.is_current());
    let headlines = Vec::from_iter(current.map(|trouble| trouble.headline.clone()));
    if !headlines.is_empty() {
        blocks.push(Block::List(room.shorten(headlines)));
        blocks.push(Block::Paragraph("`laconic doctor` says what to do about this.".to_owned()));
    }
    blocks
}

fn summary(report: &Report) -> String {
    let mut summary = format!(
        "{} served {} in {} s, with {} and {}.",
        report.members.join(", "),
        counted(report.requests, "request", "requests"),
        number(report.seconds, 1),
        counted(report.commits, "commit", "commits"),
        counted(report.reads, "confirmed read", "confirmed reads"),
    );
    if let Some(top) = report.prefixes.first().filter(|top| top.commits > 0 && top.requests > 0) {
        summary +=
            &format!(" {}: {} of commits.", top.name, percent(part(top.commits, report.commits)));
        let written = report.costs.bytes_written.spent as f64;
        let heaviest = report.prefixes.iter().find(|it| it.bytes_written > written / 2.0);
        if let Some(other) = heaviest.filter(|it| it.name != top.name && it.requests > 0) {
            summary +=
                &format!(" {}: {} of bytes.", other.name, percent(other.bytes_written / written));
        }
    }
    summary
}

fn what_to_change(report: &Report, items: Vec<String>) -> [Block; 2] {
    let nothing = match report.replays {
        Some(_) => "Nothing that the replays or the checks of clients have found.",
        None => "Nothing in the clients. `laconic budget` also tries other settings, in replays.",
    };
    let answer =
        if items.is_empty() { Block::Paragraph(nothing.to_owned()) } else { Block::List(items) };
    [heading("What to change"), answer]
}

/// What to change, and its price.
pub fn advice(report: &Report) -> Vec<Block> {
    let mut blocks = what_to_change(report, findings(report)).to_vec();
    blocks.extend(report.replays.iter().flat_map(price));
    blocks
}

fn limits(report: &Report) -> Vec<Block> {
    let mut blocks = limit_table(&report.limits, |name, value| {
        let resource = Resource::ALL.into_iter().find(|it| it.name() == name);
        resource.map_or(limited(name, value), |it| budget_words::amount(it, value))
    });
    if !blocks.is_empty() {
        blocks.extend(report.budget.change_words().map(Block::Paragraph));
    }
    blocks
}

/// The sentence on the price of the saved messages and syncs: fewer copies of the latest writes
/// (rules R47 and R75).
const FEWER_COPIES_NOTE: &str = "To save messages and syncs, only a majority stores a write at \
     once. The other members have no copy on disk for up to 0.3 s.";

/// The messages of each type and cause with their bytes.
fn by_type_and_cause(report: &Report) -> Vec<MessageCount> {
    // The members also count the messages by purpose, so rows with the same type and cause are
    // summed.
    let mut sums = BTreeMap::<_, (u64, u64)>::new();
    for row in &report.messages {
        let (messages, bytes) = sums.entry((row.kind.clone(), spaced(&row.cause))).or_default();
        *messages += row.messages;
        *bytes += row.bytes;
    }
    let row = |((kind, cause), (messages, bytes))| MessageCount {
        kind,
        cause,
        messages,
        bytes: Some(bytes),
    };
    sums.into_iter().map(row).collect()
}

/// The messages, syncs and bytes beside their minimums, their rates, and the clients' latency.
fn all_costs(report: &Report) -> [Block; 3] {
    let rate =
        |resource, cost: Cost| budget_words::amount(resource, cost.spent as f64 / report.seconds);
    let written_by_each = part(report.costs.bytes_written.spent, report.members.len() as u64);
    let mut words = format!(
        "That is {} messages and {} syncs a second. At this rate, the average member writes {} a \
         day to its disk.",
        rate(Resource::Messages, report.costs.messages),
        rate(Resource::Syncs, report.costs.syncs),
        size((written_by_each / report.seconds * 86_400.0) as u64)
    );
    if let Some((median, tail)) = report.latency.p50_us.zip(report.latency.p99_us) {
        words +=
            &format!(" The median request took {}, and the p99 is {}.", time(median), time(tail));
    }
    if let Some(slowest) = report.latency.slowest {
        words += &format!(" {}", slowest.words());
    }
    [
        heading("Costs"),
        cost_table("cost", &<[Cost; 4]>::from(report.costs), report.commits),
        Block::Paragraph(words),
    ]
}

fn trade_off(TradeOff { purpose, messages, buys }: &TradeOff) -> String {
    format!("{} for {purpose}: {buys}", count(*messages))
}

/// The section on what the messages were sent for.
pub fn spending(report: &Report) -> Vec<Block> {
    let mut blocks = message_table(by_type_and_cause(report), report.commits, None).to_vec();
    blocks.extend(all_costs(report));
    blocks.push(heading("Messages beside their minimum"));
    blocks.push(cost_table("sent for", &report.purposes, report.commits));
    if report.members.len() > 2 {
        blocks.push(Block::Paragraph(FEWER_COPIES_NOTE.to_owned()));
    }
    let trade_offs = report.trade_offs.iter().map(trade_off);
    blocks.extend(list("What the messages above the minimum buy", trade_offs.collect()));
    blocks
}

fn storage(report: &Report) -> Vec<Block> {
    let Some(storage) = report.storage.as_ref().filter(|it| it.live + it.old > 0) else {
        return Vec::new();
    };
    let all = [("(all keys)".to_owned(), storage.live, storage.old)];
    let rows = storage.prefixes.iter().take(STORAGE_ROWS).chain(&all).map(|(name, live, old)| {
        let of_quota = number(100.0 * part(live + old, storage.quota), 1);
        vec![shorten_name(name), bytes(*live), bytes(*old), format!("{of_quota} %")]
    });
    let head = ["prefix", "current", "old versions", "of the quota"];
    vec![heading("What fills the quota"), table(&head, 1, rows.collect())]
}

/// The chart with one of the names in [`CHARTS`]; `None` if there is nothing to draw.
pub fn chart(report: &Report, name: &str) -> Option<Chart> {
    let messages = report.costs.messages.spent;
    let title = |by: &str| format!("Share of the messages, by {by}");
    let of_shares = |name, by, rows: &[Share]| {
        let rows = rows.iter().map(|share| {
            let commits = format!("{} of commits", percent(part(share.commits, report.commits)));
            (share.name.clone(), commits, share.messages / messages as f64)
        });
        bar_chart(name, &title(by), rows.filter(|(_, _, sent)| *sent >= 0.005))
    };
    let purposes = report.purposes.iter().filter(|cost| cost.spent > 0).map(|cost| {
        let value = format!("{}, minimum {}", count(cost.spent), count(cost.minimum));
        (cost.name.to_owned(), value, part(cost.spent, messages))
    });
    match name {
        "timers" if report.etcd.is_some() => frontier_chart("timers", &report.frontier()?),
        _ if report.etcd.is_some() => None,
        "waterfall" => waterfall(report),
        "batch_wait" | "timers" => setting_chart(&report.frontier()?, name),
        "prefixes" => of_shares("prefixes", "prefix", &report.prefixes),
        "clients" => of_shares("clients", "client", &report.clients),
        _ => bar_chart("purposes", &title("what they were sent for"), purposes),
    }
}
