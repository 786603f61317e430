//! Finds the clients and controllers that cause a heavy load.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use laconic_history::counts::controller::ENCRYPTED;
use laconic_history::counts::{Tally, part};
use laconic_history::names::{alternatives, is_lease_of_kubernetes, is_of_kubernetes};
use laconic_history::{Operation, Period, Slice, UsageRow};
use laconic_util::words::{counted, percent, size};

use super::suggested_limits;
use super::suggested_limits::Target;
use crate::model::baseline::is_new;
use crate::model::context::{Context, SECOND};
use crate::model::kind::Kind;
use crate::model::phrases::{byte_rate, client_name_or_default, largest, list, rate, time, under};
use crate::model::suspect::{Occurrence, Resource, Suspect, runs, span, warning_if};
use crate::model::thresholds::*;

/// A load can be the cause of a delay from this share of its threshold on.
const SUSPICIOUS_LOAD_SHARE: f64 = 1.0 / 3.0;

/// A load that is this many times as heavy as before or after it is another incident.
const STEP_FACTOR: f64 = 4.0;

/// A row of a table, and the period of its slice.
type TimedRow<'a> = (Period, &'a UsageRow);

/// The requests that make up a load.
struct LoadRequests {
    /// The sum of the requests. Its names are those of the heaviest row.
    total: UsageRow,
    /// The names of all clients that have sent the requests.
    senders: String,
    seconds: f64,
    /// The measurements of the whole cluster at the time.
    cluster_slice: Slice,
}

/// One pattern of excessive load, such as a hot key or a storm of logins.
struct LoadPattern {
    kind: Kind,
    /// Whether a correct client would never cause this load. The load is then worth a warning while
    /// it is new.
    is_waste: bool,
    rows: fn(&Slice) -> &[UsageRow],
    /// Returns the key by which rows are grouped and counted together.
    group: fn(&UsageRow) -> &str,
    /// Returns a row's load, in seconds of a load at the pattern's threshold.
    weight: fn(&UsageRow) -> f64,
    /// The load is reported after this many seconds.
    min_seconds: f64,
    /// Whether the load is heavy enough to delay other clients.
    delays_others: fn(&LoadRequests) -> bool,
    describe: fn(&LoadRequests) -> String,
    advice: &'static str,
}

fn requests_of(row: &UsageRow, operation: Operation) -> f64 {
    if row.operation == operation { row.tally.requests as f64 } else { 0.0 }
}

fn share_of_bytes(seen: &LoadRequests) -> String {
    percent(part(seen.total.tally.bytes_written, seen.cluster_slice.total.bytes_written).min(1.0))
}

/// The weight of the objects that a controller writes.
fn objects_weight(row: &UsageRow) -> f64 {
    let usual_rate =
        if is_of_kubernetes(&row.who) { KUBERNETES_OBJECT_WRITE_RATE } else { OBJECT_WRITE_RATE };
    // The leases of nodes and of leaders are renewed all the time, on purpose.
    let counts = row.is_controller && !is_lease_of_kubernetes(&row.what);
    if counts { row.tally.commits as f64 / usual_rate } else { 0.0 }
}

const LOAD_PATTERNS: [LoadPattern; 8] = [
    LoadPattern {
        kind: Kind::HugeRange,
        is_waste: true,
        rows: |slice| &slice.sources,
        group: |row| &row.who,
        weight: |UsageRow { tally, .. }| {
            let returned = if tally.events > 0 { 0 } else { tally.bytes_returned };
            (returned as f64 / 1e6 / READ_MEGABYTES).max(tally.read_us as f64 / 1e6 / READ_SECONDS)
        },
        min_seconds: 3.0,
        delays_others: |_| true,
        describe: |LoadRequests { total: all, senders, seconds, .. }| {
            let Tally { requests, read_us, keys, bytes_returned, .. } = all.tally;
            let each = |sum: u64| sum / requests.max(1);
            // Leave out the figures that are 0, because each source of evidence about etcd lacks
            // either the read time or the number of keys.
            let reading =
                (read_us > 0).then(|| format!("takes {} to read, and ", time(each(read_us))));
            let keys = (keys > 0).then(|| format!("{} with ", counted(each(keys), "key", "keys")));
            format!(
                "{senders} sends expensive reads{}: {} ranges a second, each of which \
                 {}returns {}{}.",
                under(&all.what),
                rate(requests, *seconds),
                reading.unwrap_or_default(),
                keys.unwrap_or_default(),
                size(each(bytes_returned)),
            )
        },
        advice: "Let that client list once, in pages and without sorting, and then watch.",
    },
    LoadPattern {
        kind: Kind::HotKey,
        is_waste: true,
        rows: |slice| &slice.keys,
        group: |row| &row.what,
        weight: |row| {
            let rewrites = row.tally.commits as f64 / HOT_KEY_REWRITES;
            let bytes = row.tally.bytes_written as f64 / 1e3 / HOT_KEY_KILOBYTES;
            if row.is_controller { rewrites } else { rewrites.min(bytes) }
        },
        min_seconds: 5.0,
        delays_others: |_| false,
        describe: |seen| {
            let verb = if seen.senders == client_name_or_default(&seen.total.who) {
                "rewrites"
            } else {
                "rewrite"
            };
            format!(
                "{} {verb} {} {} times a second. That is {} of the bytes.",
                seen.senders,
                seen.total.what,
                rate(seen.total.tally.commits, seen.seconds),
                share_of_bytes(seen),
            )
        },
        advice: "Let it write only when something has changed, and not in answer to its own write.",
    },
    LoadPattern {
        kind: Kind::HeavyWriter,
        is_waste: false,
        rows: |slice| &slice.sources,
        group: |row| &row.who,
        weight: |row| {
            objects_weight(row).max(row.tally.bytes_written as f64 / 1e6 / WRITTEN_MEGABYTES)
        },
        min_seconds: 8.0,
        delays_others: |seen| {
            seen.total.tally.bytes_written as f64 / 1e6
                >= SUSPICIOUS_LOAD_SHARE * WRITTEN_MEGABYTES * seen.seconds
        },
        describe: |seen| {
            let LoadRequests { total: all, senders, seconds, .. } = seen;
            format!(
                "{senders} writes {} times a second{}, {}. That is {} of the bytes.",
                rate(all.tally.commits, *seconds),
                under(&all.what),
                byte_rate(all.tally.bytes_written, *seconds),
                share_of_bytes(seen),
            )
        },
        advice: "Slow that writer down, or move its data to another store.",
    },
    LoadPattern {
        kind: Kind::WriteConflicts,
        is_waste: false,
        rows: |slice| &slice.sources,
        group: |row| &row.what,
        weight: |UsageRow { tally, .. }| {
            if CONFLICT_SHARE.is_reached(tally.conflicts, tally.commits) {
                tally.conflicts as f64 / CONFLICT_RATE
            } else {
                0.0
            }
        },
        min_seconds: 4.0,
        delays_others: |_| false,
        describe: |LoadRequests { total: all, senders, seconds, cluster_slice: cluster }| {
            let key = largest(&cluster.keys, |tally| tally.conflicts);
            let key = key.filter(|key| 2 * key.tally.conflicts > all.tally.conflicts);
            format!(
                "Writers contend{}: {} compare-and-swaps a second from {senders} fail, {} of their \
                 writes.",
                key.map_or_else(|| under(&all.what), |key| format!(" for the key {}", key.what)),
                rate(all.tally.conflicts, *seconds),
                percent(part(all.tally.conflicts, all.tally.commits)),
            )
        },
        advice: "Let them wait a random time before they retry, take a lock, or split the key.",
    },
    LoadPattern {
        kind: Kind::WatchFanOut,
        is_waste: false,
        rows: |slice| &slice.sources,
        group: |row| &row.who,
        weight: |UsageRow { tally, .. }| match tally.events {
            0 => 0.0,
            events => (events as f64 / WATCH_EVENT_RATE)
                .max(tally.bytes_returned as f64 / 1e6 / READ_MEGABYTES),
        },
        min_seconds: 3.0,
        delays_others: |_| true,
        describe: |LoadRequests { total: all, senders, seconds, cluster_slice: cluster }| {
            let written = cluster.sources.iter().filter(|source| source.what == all.what);
            let writes = written.map(|source| source.tally.commits).sum::<u64>();
            let writes = if writes > 0 { writes } else { cluster.total.commits.max(1) };
            format!(
                "The watchers of {senders} get {} events a second{}, {}. Each write goes to {}.",
                rate(all.tally.events, *seconds),
                under(&all.what),
                byte_rate(all.tally.bytes_returned, *seconds),
                counted(all.tally.events / writes, "watcher", "watchers"),
            )
        },
        advice: "Let those readers share one watcher, or write these keys less often.",
    },
    LoadPattern {
        kind: Kind::LoginStorm,
        is_waste: true,
        rows: |slice| &slice.sources,
        group: |row| &row.who,
        weight: |row| {
            (requests_of(row, Operation::Login) - row.tally.failed as f64).max(0.0) / LOGIN_RATE
        },
        min_seconds: 4.0,
        delays_others: |_| true,
        describe: |LoadRequests { total: all, senders, seconds, .. }| {
            format!(
                "{senders} logs in {} times a second. Each login checks a password, and takes {}.",
                rate(all.tally.requests, *seconds),
                time(all.tally.busy_us / all.tally.requests.max(1)),
            )
        },
        advice: "Let that client keep its token, or use a client certificate.",
    },
    LoadPattern {
        kind: Kind::ConnectionChurn,
        is_waste: true,
        rows: |slice| &slice.sources,
        group: |row| &row.who,
        weight: |row| requests_of(row, Operation::Connect) / CONNECT_RATE,
        // An API server opens hundreds of connections while it starts, so the load must last.
        min_seconds: 8.0,
        delays_others: |_| false,
        describe: |LoadRequests { total: all, senders, seconds, .. }| {
            format!("{senders} opens {} connections a second.", rate(all.tally.requests, *seconds))
        },
        advice: "Let that client keep one connection for all its requests.",
    },
    LoadPattern {
        kind: Kind::WatchChurn,
        is_waste: true,
        rows: |slice| &slice.sources,
        group: |row| &row.who,
        weight: |row| requests_of(row, Operation::NewWatcher) / NEW_WATCHER_RATE,
        min_seconds: 6.0,
        delays_others: |_| false,
        describe: |LoadRequests { total: all, senders, seconds, .. }| {
            let each_second = rate(all.tally.requests, *seconds);
            format!("{senders} creates {each_second} watchers a second{}.", under(&all.what))
        },
        advice: "Let that client keep its watchers, and wait before it creates one again.",
    },
];

/// The time that the slices of `rows` cover. Those of different members overlap.
fn active_seconds(rows: &[TimedRow]) -> f64 {
    let periods = BTreeSet::from_iter(rows.iter().map(|(period, _)| *period));
    let sum: f64 = periods.iter().map(|period| period.seconds()).sum();
    sum.min(span(periods).seconds())
}

impl LoadPattern {
    /// The rows whose load is heavy enough in their slice, by group.
    fn rows<'a>(&self, context: &Context<'a>) -> BTreeMap<&'a str, Vec<TimedRow<'a>>> {
        let mut groups = BTreeMap::<&str, Vec<_>>::new();
        for slice in context.members().flat_map(|member| context.around(member)) {
            let mut own = BTreeMap::<&str, Vec<&UsageRow>>::new();
            for row in (self.rows)(slice).iter().filter(|row| (self.weight)(row) > 0.0) {
                own.entry((self.group)(row)).or_default().push(row);
            }
            for (group, rows) in own {
                if rows.iter().map(|row| (self.weight)(row)).sum::<f64>()
                    >= SUSPICIOUS_LOAD_SHARE * slice.period.seconds()
                {
                    groups
                        .entry(group)
                        .or_default()
                        .extend(rows.iter().map(|it| (slice.period, *it)));
                }
            }
        }
        groups
    }

    /// The load of `rows`, in seconds of a load at the threshold.
    fn total_weight(&self, rows: &[TimedRow]) -> f64 {
        rows.iter().map(|(_, row)| (self.weight)(row)).sum()
    }

    /// The load of `rows` while they are active, as a multiple of the threshold.
    fn level(&self, rows: &[TimedRow]) -> f64 {
        if rows.is_empty() { 0.0 } else { self.total_weight(rows) / active_seconds(rows) }
    }

    /// The part of `run` that has the most load above `level`.
    fn heaviest_part(&self, run: &[TimedRow], level: f64) -> Range<usize> {
        let (mut heaviest, mut most) = (0..run.len(), 0.0);
        let (mut start, mut weight) = (0, 0.0);
        for (place, (period, row)) in run.iter().enumerate() {
            if weight <= level * Period::new(run[start].0.from, period.from).seconds() {
                (start, weight) = (place, 0.0);
            }
            weight += (self.weight)(row);
            let excess = weight - level * run[start].0.joined(*period).seconds();
            if excess > most {
                (heaviest, most) = (start..place + 1, excess);
            }
        }
        heaviest
    }

    /// Splits `run` where its load steps up or down, as it does under a limit. One mean would be
    /// true of neither part.
    fn incidents<'a, 'b>(&self, run: &'a [TimedRow<'b>]) -> Vec<&'a [TimedRow<'b>]> {
        if run.is_empty() {
            return Vec::new();
        }
        let heavy = &run[self.heaviest_part(run, self.level(run))];
        if self.level(heavy) < 1.0 || active_seconds(heavy) < self.min_seconds {
            return vec![run];
        }

        let incident = &run[self.heaviest_part(run, self.level(heavy) / STEP_FACTOR)];

        // The slice of a step has a part of the heavy load, so it belongs to neither side.
        let steps = span(incident.iter().map(|(period, _)| *period)).widened(SECOND, SECOND);
        let before = &run[..run.iter().take_while(|(it, _)| it.until <= steps.from).count()];
        let after = &run[run.partition_point(|(period, _)| period.from < steps.until)..];
        // A rest below the threshold would make the incident seem to go on.
        let others = self.incidents(before).into_iter().chain(self.incidents(after));
        others.filter(|rows| self.level(rows) >= 1.0).chain([incident]).collect()
    }

    /// Whether the load of `group` in `period` is new to the cluster.
    fn is_new(&self, context: &Context, group: &str, period: Period) -> bool {
        is_new(context, period, |slice| {
            let rows = (self.rows)(slice).iter().filter(|row| (self.group)(row) == group);
            // Older time slices are longer, and may have had the load for only part of their time.
            // So cap the length at that of the period.
            let seconds = slice.period.seconds().min(period.seconds());
            rows.map(self.weight).sum::<f64>() >= SUSPICIOUS_LOAD_SHARE * seconds
        })
    }

    fn suspect(&self, context: &Context, run: &[TimedRow]) -> Option<Suspect> {
        let periods = BTreeSet::from_iter(run.iter().map(|(period, _)| *period));
        let period = span(periods.iter().copied());
        // The slices around the asked period show how long the load lasts, but not its rate.
        let shown = context.within(run, |(period, _)| *period);
        let shown_period = span(shown.iter().map(|(period, _)| *period));

        let mut rows = Vec::new();
        shown.iter().for_each(|(_, row)| row.add_to(&mut rows));
        rows.sort_by(|one, other| (self.weight)(other).total_cmp(&(self.weight)(one)));
        let heaviest = (self.weight)(&rows[0]);
        let main = Vec::from_iter(rows.iter().filter(|row| 5.0 * (self.weight)(row) >= heaviest));
        let mut tally = Tally::default();
        main.iter().for_each(|row| tally.add(&row.tally));
        let names = main.iter().take(3).flat_map(|row| alternatives(&row.who));
        let senders = BTreeSet::from_iter(names.map(str::to_owned));

        let weight = self.total_weight(&shown);
        // One request in a short slice is no high rate.
        let seconds = shown_period.seconds().max(1.0);
        let is_notable = active_seconds(run) >= self.min_seconds && weight >= seconds;
        let is_written_once = self.kind == Kind::HotKey && tally.commits == 1;
        if is_written_once || (!is_notable && weight < SUSPICIOUS_LOAD_SHARE) {
            return None;
        }
        let culprit = Vec::from_iter(senders.iter().cloned());
        let is_encrypted = senders.contains(ENCRYPTED);
        let is_alarming =
            is_notable && self.is_waste && self.is_new(context, (self.group)(&rows[0]), period);
        let total = UsageRow { tally, ..rows[0].clone() };
        let named = list(senders.into_iter().filter(|name| !name.is_empty()));
        let unknown = match self.kind {
            Kind::WriteConflicts | Kind::WatchFanOut => "unknown clients",
            _ => "A client",
        };
        let senders = if named.is_empty() { unknown.to_owned() } else { named };
        let cluster_slice = context.sum(shown_period);
        let seen = LoadRequests { total, senders, seconds, cluster_slice };
        let mut suspect = Suspect {
            resource: if (self.delays_others)(&seen) { Resource::Load } else { Resource::None },
            description: (self.describe)(&seen),
            subject: seen.total.what.clone(),
            advice: self.advice.into(),
            severity: warning_if(is_notable),
            is_normal: !is_alarming,
            ..Suspect::new(self.kind, culprit, periods.into_iter().map(Occurrence::of).collect())
        };
        let target = match self.kind {
            Kind::HotKey => Some(Target::Key(&seen.total.what)),
            Kind::HeavyWriter => Some(Target::Prefix(&seen.total.what)),
            _ => None,
        };
        suspect.suggested_limit = target.and_then(|it| {
            suggested_limits::suggest_limit_command(context, &suspect, it, &seen.cluster_slice)
        });
        if is_encrypted {
            suspect.add_sentence(
                "Kubernetes encrypts these values, so their controller cannot be named.",
            );
        }
        Some(suspect)
    }
}

pub fn suspects(context: &Context) -> Vec<Suspect> {
    let mut found = Vec::new();
    for pattern in &LOAD_PATTERNS {
        let all =
            pattern.rows(context).into_values().flat_map(|rows| runs(rows, |(period, _)| *period));
        for run in all {
            let incidents = pattern.incidents(&run).into_iter();
            found.extend(incidents.filter_map(|rows| pattern.suspect(context, rows)));
        }
    }
    found
}
