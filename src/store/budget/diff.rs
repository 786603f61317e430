//! Compares two cost reports. Their periods differ, so rates are compared.

use std::collections::{BTreeMap, BTreeSet};

use laconic_raft::Micros;
use laconic_util::blocks::{Block, heading, table};
use laconic_util::words::{number, time};
use serde::Serialize;

use super::price::Settings;
use super::report::Report;

/// Rates per second, before and after, by name.
type Rates = BTreeMap<String, [f64; 2]>;

/// The differences between two cost reports.
#[derive(Debug, Serialize)]
pub struct Difference {
    costs: Rates,
    purposes: Rates,
    prefixes: Rates,
    clients: Rates,
    /// The time of a request before and after, in microseconds: the median, the 99th percentile,
    /// and the mean of each operation.
    latency_us: Vec<TimeRow>,
    /// The settings that differ, in microseconds.
    settings_us: Vec<TimeRow>,
}

/// A time in both reports, or `None` where a report has none.
#[derive(Debug, Serialize)]
struct TimeRow {
    name: String,
    before: Option<f64>,
    after: Option<f64>,
}

impl TimeRow {
    fn of(name: &str, both: [&Report; 2], of: impl Fn(&Report) -> Option<f64>) -> TimeRow {
        TimeRow { name: name.to_owned(), before: of(both[0]), after: of(both[1]) }
    }

    fn cells(&self) -> Vec<String> {
        let [before, after] = [self.before, self.after].map(|us| us.map_or("-".to_owned(), time));
        let both = self.before.zip(self.after).filter(|(before, _)| *before > 0.0);
        let change = both.map_or("-".to_owned(), |(before, after)| change(before, after));
        vec![self.name.clone(), before, after, change]
    }
}

fn change(before: f64, after: f64) -> String {
    if before > 0.0 { format!("{:+.0} %", (after / before - 1.0) * 100.0) } else { "new".into() }
}

fn latencies(both: [&Report; 2]) -> Vec<TimeRow> {
    let mut rows = vec![
        TimeRow::of("median", both, |it| it.latency.p50_us),
        TimeRow::of("99th percentile", both, |it| it.latency.p99_us),
    ];
    let operations = BTreeSet::from_iter(both.iter().flat_map(|it| it.latency.mean_us.keys()));
    rows.extend(operations.into_iter().map(|operation| {
        let mean = |it: &Report| it.latency.mean_us.get(operation).copied();
        TimeRow::of(&format!("mean of {operation}"), both, mean)
    }));
    rows
}

fn changed_settings(both: [&Report; 2]) -> Vec<TimeRow> {
    let row = |name, of: fn(&Settings) -> Option<Micros>| {
        TimeRow::of(name, both, |it| of(&it.settings).map(|value| value.0 as f64))
    };
    let rows = [
        row("a write may wait for others", |it| Some(it.goals.batch_wait)),
        row("a request is called slow after", |it| Some(it.latency_goal)),
        row("failover goal", |it| it.goals.failover),
        row("heartbeat interval", |it| Some(it.heartbeat)),
        row("election timeout", |it| Some(it.election_timeout)),
    ];
    rows.into_iter().filter(|row| row.before != row.after).collect()
}

/// Compares two cost reports.
pub fn diff(before: &Report, after: &Report) -> Difference {
    let rates = |rows: fn(&Report) -> Vec<(&str, f64)>| {
        let mut rates = Rates::new();
        for (place, report) in [before, after].into_iter().enumerate() {
            for (name, sum) in rows(report).into_iter().filter(|(_, sum)| *sum > 0.0) {
                rates.entry(name.to_owned()).or_default()[place] = sum / report.seconds;
            }
        }
        rates
    };
    Difference {
        costs: rates(|it| {
            let costs = it.costs.all().into_iter().map(|cost| (cost.name, cost.spent as f64));
            costs.chain([("commits", it.commits as f64)]).collect()
        }),
        purposes: rates(|it| {
            it.purposes.iter().map(|cost| (cost.name, cost.spent as f64)).collect()
        }),
        prefixes: rates(|it| it.prefixes.iter().map(|row| (&*row.name, row.messages)).collect()),
        clients: rates(|it| it.clients.iter().map(|row| (&*row.name, row.messages)).collect()),
        latency_us: latencies([before, after]),
        settings_us: changed_settings([before, after]),
    }
}

impl Difference {
    /// The saving and its price in latency, in two sentences.
    fn summary(&self) -> String {
        let rate = |name| {
            let [before, after] = self.costs.get(name).copied().unwrap_or_default();
            format!("from {} to {}", number(before, 1), number(after, 1))
        };
        let saving =
            format!("Messages a second go {}, and syncs {}.", rate("messages"), rate("syncs"));
        let times =
            |row: &TimeRow| Some(format!("from {} to {}", time(row.before?), time(row.after?)));
        match (times(&self.latency_us[0]), times(&self.latency_us[1])) {
            (Some(median), Some(slowest)) => format!(
                "{saving} For clients, the median time of a request goes {median}, and its 99th \
                 percentile {slowest}."
            ),
            _ => format!("{saving} The price is unknown, because a period had no requests."),
        }
    }

    /// The difference as sentences and tables.
    pub fn document(&self) -> Vec<Block> {
        let part = |title, first, rows: Vec<Vec<String>>| {
            if rows.is_empty() {
                return Vec::new();
            }
            vec![heading(title), table(&[first, "before", "after", "change"], 1, rows)]
        };
        let rate = |(name, &[before, after]): (&String, &[f64; 2])| {
            vec![name.clone(), number(before, 1), number(after, 1), change(before, after)]
        };
        let rates = |rates: &Rates| rates.iter().map(rate).collect();
        let times = |rows: &[TimeRow]| rows.iter().map(TimeRow::cells).collect();
        [
            vec![heading("What changed"), Block::Paragraph(self.summary())],
            part("Costs per second", "cost", rates(&self.costs)),
            part("The time of a request, inside the members", "figure", times(&self.latency_us)),
            part("Settings that differ", "setting", times(&self.settings_us)),
            part("Messages per second", "sent for", rates(&self.purposes)),
            part("Messages per second, by prefix", "prefix", rates(&self.prefixes)),
            part("Messages per second, by client", "client", rates(&self.clients)),
        ]
        .concat()
    }
}
