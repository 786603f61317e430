//! Finds the clients and controllers that ask for much.

use std::collections::{BTreeMap, BTreeSet};

use laconic_budget::words::{capital, count, counted, percent};
use laconic_history::counts::controller::ENCRYPTED;
use laconic_history::counts::{Tally, part};
use laconic_history::{Event, Period, Slice, Stock, Use};

use crate::phrases::{byte_rate, largest, list, rate, size, time, under};
use crate::scene::Scene;
use crate::suspect::{Resource, Sighting, Suspect, runs, span, warning_if};

/// A load is worth a warning by itself if it is this many times as heavy as one that is a suspect.
const NOTABLE: f64 = 3.0;
/// Writing this many bytes a second can delay other requests.
const HEAVY_BYTES: f64 = 1.5e6;
/// Deleting this many keys at once delays other requests.
const MANY_KEYS: u64 = 5_000;

/// The requests that make up a load.
struct Seen {
    /// Their sum. Its names are those of the heaviest row.
    all: Use,
    /// Everyone who has sent them.
    senders: String,
    seconds: f64,
    /// What the whole cluster has done at the time.
    cluster: Slice,
}

/// One way to ask for too much.
struct Habit {
    name: &'static str,
    rows: fn(&Slice) -> &[Use],
    /// What rows must have in common to count together.
    group: fn(&Use) -> &str,
    /// How many seconds' worth of a suspicious load a row is.
    weight: fn(&Use) -> f64,
    /// It is worth a warning after this many seconds.
    patience: f64,
    /// Whether it is heavy enough to delay other clients.
    delays: fn(&Seen) -> bool,
    words: fn(&Seen) -> String,
    advice: &'static str,
}

fn requests_of(row: &Use, operation: &str) -> f64 {
    if row.operation == operation { row.tally.requests as f64 } else { 0.0 }
}

fn share_of_bytes(seen: &Seen) -> String {
    percent(part(seen.all.tally.bytes_written, seen.cluster.total.bytes_written).min(1.0))
}

/// The weight of the objects that a controller writes.
fn objects_weight(row: &Use) -> f64 {
    // Kubernetes' own programs write many objects in a rollout, and all kubelets have one name.
    let is_built_in = row.who.starts_with("kube") || row.who == ENCRYPTED;
    let usual_rate = if is_built_in { 30.0 } else { 2.0 };
    // The leases of nodes and of leaders are renewed all the time, on purpose.
    let counts = row.is_controller && !row.what.contains("/leases/");
    if counts { row.tally.commits as f64 / usual_rate } else { 0.0 }
}

const HABITS: [Habit; 8] = [
    Habit {
        name: "huge_range",
        rows: |slice| &slice.sources,
        group: |row| &row.who,
        weight: |Use { tally, .. }| {
            let returned = if tally.events > 0 { 0 } else { tally.bytes_returned };
            (returned as f64 / 5e6).max(tally.read_us as f64 / 150e3)
        },
        patience: 3.0,
        delays: |_| true,
        words: |Seen { all, senders, seconds, .. }| {
            let each = |sum: u64| sum / all.tally.requests.max(1);
            format!(
                "{senders} sends expensive reads{}: {} ranges a second, each of which takes {} to \
                 read, and returns {} with {}.",
                under(&all.what),
                rate(all.tally.requests, *seconds),
                time(each(all.tally.read_us)),
                counted(each(all.tally.keys), "key", "keys"),
                size(each(all.tally.bytes_returned)),
            )
        },
        advice: "Let that client list once, in pages and without sorting, and then watch.",
    },
    Habit {
        name: "hot_key",
        rows: |slice| &slice.keys,
        group: |row| &row.what,
        weight: |row| {
            let rewrites = if row.is_controller { row.tally.commits as f64 / 0.6 } else { 0.0 };
            rewrites.max(row.tally.bytes_written as f64 / 16e3).min(row.tally.commits as f64 / 0.6)
        },
        patience: 5.0,
        delays: |_| false,
        words: |seen| {
            let verb = if seen.senders == seen.all.who { "rewrites" } else { "rewrite" };
            format!(
                "{} {verb} {} {} times a second. That is {} of the bytes.",
                seen.senders,
                seen.all.what,
                rate(seen.all.tally.commits, seen.seconds),
                share_of_bytes(seen),
            )
        },
        advice: "Let it write only when something has changed, and not in answer to its own write.",
    },
    Habit {
        name: "heavy_writer",
        rows: |slice| &slice.sources,
        group: |row| &row.who,
        weight: |row| objects_weight(row).max(row.tally.bytes_written as f64 / HEAVY_BYTES),
        patience: 8.0,
        delays: |seen| seen.all.tally.bytes_written as f64 >= HEAVY_BYTES * seen.seconds,
        words: |seen| {
            let Seen { all, senders, seconds, .. } = seen;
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
    Habit {
        name: "write_conflicts",
        rows: |slice| &slice.sources,
        group: |row| &row.what,
        weight: |Use { tally, .. }| {
            if 4 * tally.conflicts >= tally.commits { tally.conflicts as f64 / 1.5 } else { 0.0 }
        },
        patience: 4.0,
        delays: |_| false,
        words: |Seen { all, senders, seconds, cluster }| {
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
    Habit {
        name: "watch_fan_out",
        rows: |slice| &slice.sources,
        group: |row| &row.who,
        weight: |Use { tally, .. }| match tally.events {
            0 => 0.0,
            events => (events as f64 / 2e3).max(tally.bytes_returned as f64 / 5e6),
        },
        patience: 3.0,
        delays: |_| true,
        words: |Seen { all, senders, seconds, cluster }| {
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
    Habit {
        name: "login_storm",
        rows: |slice| &slice.sources,
        group: |row| &row.who,
        weight: |row| (requests_of(row, "login") - row.tally.failed as f64).max(0.0),
        patience: 4.0,
        delays: |_| true,
        words: |Seen { all, senders, seconds, .. }| {
            format!(
                "{senders} logs in {} times a second. Each login checks a password, and takes {}.",
                rate(all.tally.requests, *seconds),
                time(all.tally.busy_us / all.tally.requests.max(1)),
            )
        },
        advice: "Let that client keep its token, or use a client certificate.",
    },
    Habit {
        name: "connection_churn",
        rows: |slice| &slice.sources,
        group: |row| &row.who,
        weight: |row| requests_of(row, "connect") / 5.0,
        // An API server opens hundreds while it starts.
        patience: 8.0,
        delays: |_| false,
        words: |Seen { all, senders, seconds, .. }| {
            format!("{senders} opens {} connections a second.", rate(all.tally.requests, *seconds))
        },
        advice: "Let that client keep one connection for all its requests.",
    },
    Habit {
        name: "watch_churn",
        rows: |slice| &slice.sources,
        group: |row| &row.who,
        weight: |row| requests_of(row, "new watcher") / 10.0,
        patience: 6.0,
        delays: |_| false,
        words: |Seen { all, senders, seconds, .. }| {
            let each_second = rate(all.tally.requests, *seconds);
            format!("{senders} creates {each_second} watchers a second{}.", under(&all.what))
        },
        advice: "Let that client keep its watchers, and wait before it creates one again.",
    },
];

impl Habit {
    /// The rows that weigh enough in their slice, by group.
    fn rows<'a>(&self, scene: &Scene<'a>) -> BTreeMap<&'a str, Vec<(Period, &'a Use)>> {
        let mut groups = BTreeMap::<&str, Vec<_>>::new();
        for slice in scene.members().flat_map(|member| scene.around(member)) {
            let mut own = BTreeMap::<&str, Vec<&Use>>::new();
            for row in (self.rows)(slice).iter().filter(|row| (self.weight)(row) > 0.0) {
                own.entry((self.group)(row)).or_default().push(row);
            }
            for (group, rows) in own {
                if rows.iter().map(|row| (self.weight)(row)).sum::<f64>() >= slice.period.seconds()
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

    fn suspect(&self, scene: &Scene, run: &[(Period, &Use)]) -> Option<Suspect> {
        let periods = BTreeSet::from_iter(run.iter().map(|(period, _)| *period));
        let period = span(periods.iter().copied());
        let mut rows = Vec::new();
        run.iter().for_each(|(_, row)| row.add_to(&mut rows));
        rows.sort_by(|one, other| (self.weight)(other).total_cmp(&(self.weight)(one)));
        let heaviest = (self.weight)(&rows[0]);
        let main = Vec::from_iter(rows.iter().filter(|row| 5.0 * (self.weight)(row) >= heaviest));
        let mut tally = Tally::default();
        main.iter().for_each(|row| tally.add(&row.tally));
        let names = main.iter().take(3).flat_map(|row| row.who.split(" or "));
        let senders = BTreeSet::from_iter(names.map(str::to_owned));

        let weight: f64 = run.iter().map(|(_, row)| (self.weight)(row)).sum();
        let seconds = period.seconds();
        let active = periods.iter().map(|period| period.seconds()).sum::<f64>().min(seconds);
        let is_notable = active >= self.patience && weight >= NOTABLE * seconds;
        if !is_notable && weight < 1.0 {
            return None;
        }
        let culprit = Vec::from_iter(senders.iter().cloned()).join(", ");
        let all = Use { tally, ..rows[0].clone() };
        let seen = Seen { all, senders: list(senders), seconds, cluster: scene.sum(period) };
        let mut suspect = Suspect {
            resource: if (self.delays)(&seen) { Resource::Load } else { Resource::None },
            words: (self.words)(&seen),
            advice: self.advice.to_owned(),
            severity: warning_if(is_notable),
            ..Suspect::new(self.name, culprit, periods.into_iter().map(Sighting::of).collect())
        };
        if suspect.culprit.contains(ENCRYPTED) {
            suspect.add("Kubernetes encrypts these values, so their controller cannot be named.");
        }
        Some(suspect)
    }
}

/// Whether `client` floods its member in `slice`.
fn is_flooding(client: &Use, slice: &Slice) -> bool {
    let seconds = slice.period.seconds();
    let rate = client.tally.requests as f64 / seconds;
    // A slow cluster limits the rate, and then the requests in progress pile up. They do so too
    // behind a stall, which is no flood.
    let longest_stall = slice.syncs.longest_us.max(slice.processor.longest_pause_us) as f64;
    let in_progress = client.tally.busy_us as f64 / 1e6 / seconds;
    let is_dense = rate >= 250.0 && in_progress >= 16.0_f64.max(rate * longest_stall / 1e6);
    part(client.tally.requests, slice.total.requests) >= 0.5 && (rate >= 1_000.0 || is_dense)
}

fn floods(scene: &Scene) -> Vec<Suspect> {
    let mut by_client = BTreeMap::<&str, Vec<(Period, u64)>>::new();
    for slice in scene.members().flat_map(|member| scene.around(member)) {
        for client in slice.clients.iter().filter(|client| is_flooding(client, slice)) {
            by_client.entry(&client.who).or_default().push((slice.period, client.tally.requests));
        }
    }
    let mut found = Vec::new();
    for (client, all) in by_client {
        for run in runs(all, |(period, _)| *period) {
            let period = span(run.iter().map(|(period, _)| *period));
            let requests: u64 = run.iter().map(|(_, requests)| requests).sum();
            if requests < 1_000 || (requests as f64) < 200.0 * period.seconds() {
                continue;
            }
            let cluster = scene.sum(period);
            let sightings = run.iter().map(|(period, _)| Sighting::of(*period)).collect();
            let mut suspect = Suspect::new("flooding_client", client.to_owned(), sightings);
            suspect.resource = Resource::Load;
            suspect.severity = warning_if(true);
            suspect.words = format!(
                "{client} sends {} requests a second, {} of all.",
                rate(requests, period.seconds()),
                percent(part(requests, cluster.total.requests)),
            );
            if let Some(top) = largest(&cluster.sources, |tally| tally.requests) {
                let (operation, place) = (&top.operation, under(&top.what));
                suspect.add(&format!("The most frequent is a {operation}{place} by {}.", top.who));
            }
            suspect.advice = "Limit the rate of that client, or let it batch and watch.".into();
            found.push(suspect);
        }
    }
    found
}

/// Single requests that are large enough to delay others.
fn huge_requests(scene: &Scene) -> Vec<Suspect> {
    let mut found = Vec::new();
    for member in scene.members() {
        let mut by_kind = BTreeMap::<_, Vec<_>>::new();
        for slice in member.during(scene.period) {
            for (_, event) in &slice.events {
                let (kind, words) = match event {
                    Event::HugeRead { words } => ("huge_range", words),
                    Event::HugeWrite { words } => ("huge_write", words),
                    _ => continue,
                };
                by_kind.entry(kind).or_default().push((slice.period, words));
            }
        }
        let name = member.state.name();
        for (kind, all) in by_kind {
            let sightings = all.iter().map(|(period, _)| Sighting::of(*period)).collect();
            let (_, request) = all[all.len() - 1];
            let advice = match kind {
                "huge_range" => "Let that client read in pages of 500 keys.",
                _ => "Let that client write or delete in smaller parts.",
            };
            found.push(Suspect {
                resource: Resource::Load,
                words: format!("{} was served by {name}.", capital(request)),
                advice: advice.to_owned(),
                severity: warning_if(true),
                ..Suspect::new(kind, name.clone(), sightings)
            });
        }
    }
    found
}

/// Leases that end, and take very many keys with them.
fn mass_expiries(scene: &Scene) -> Vec<Suspect> {
    let Some(member) = scene.evidence.authority() else { return Vec::new() };
    let level = |slice: &Slice, stock| slice.levels.get(&stock).map_or(0, |level| level.value);
    let drops = scene.around(member).windows(2).filter_map(|pair| {
        let fewer = |stock| level(&pair[0], stock).saturating_sub(level(&pair[1], stock));
        let (keys, leases) = (fewer(Stock::Keys), fewer(Stock::Leases));
        let is_many = (keys as f64).max(10.0 * leases as f64) >= 1_000.0 * pair[1].period.seconds();
        (leases > 0 && is_many).then_some((pair[1].period, keys, leases))
    });
    let suspect = |run: Vec<(Period, u64, u64)>| {
        let keys: u64 = run.iter().map(|(_, keys, _)| keys).sum();
        let leases: u64 = run.iter().map(|(.., leases)| leases).sum();
        let sightings = run.iter().map(|(period, ..)| Sighting::of(*period)).collect();
        let before = scene.sum(Period::new(scene.evidence.period().from, run[0].0.from));
        let granter = before.sources.iter().filter(|source| source.operation == "lease grant");
        let granter = granter.max_by_key(|source| source.tally.requests);
        let culprit = granter.map_or_else(String::new, |source| source.who.clone());
        let mut suspect = Suspect::new("mass_expiry", culprit, sightings);
        suspect.resource = Resource::Load;
        suspect.severity = warning_if(keys >= MANY_KEYS || 10 * leases >= MANY_KEYS);
        suspect.words = format!(
            "{} ended within {}, and {} keys were deleted with them.",
            counted(leases, "lease", "leases"),
            time(suspect.span().length().0),
            count(keys),
        );
        if granter.is_some() {
            suspect.add(&format!("Most leases were granted to {}.", suspect.culprit));
        }
        suspect.advice = "Attach fewer keys to one lease, and vary the leases' times.".into();
        suspect
    };
    runs(drops, |(period, ..)| *period).into_iter().map(suspect).collect()
}

pub fn suspects(scene: &Scene) -> Vec<Suspect> {
    let mut found = Vec::new();
    for habit in &HABITS {
        let all =
            habit.rows(scene).into_values().flat_map(|rows| runs(rows, |(period, _)| *period));
        found.extend(all.filter_map(|run| habit.suspect(scene, &run)));
    }
    found.extend(floods(scene));
    found.extend(mass_expiries(scene));
    found.extend(huge_requests(scene));
    found
}
