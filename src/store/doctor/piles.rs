//! Finds what piles up or runs out: watchers, leases, waiters, connections, memory, and the life
//! of a certificate.

use laconic_budget::words::{count, number, percent};
use laconic_history::counts::part;
use laconic_history::{ErrorKind, Holder, Level, MemberHistory, Period, Stock};
use laconic_raft::Micros;

use crate::phrases::{about, size, under};
use crate::scene::{SECOND, Scene};
use crate::suspect::{Suspect, span};
use crate::trend::growth;

/// A level that has this part of its limit is worth a warning.
const NEARLY_FULL: f64 = 0.85;
/// A certificate is worth a warning in the last fifth of its life, but at most for this long.
const RENEWAL_SECONDS: u64 = 30 * 86_400;

/// A client with less than this part of a pile is not to blame for it.
const LARGE_SHARE: f64 = 0.15;
const LOCK_ADVICE: &str = "Let them hold the lock for less time, or split it. `etcdctl get PREFIX \
                           --prefix --sort-by=CREATE --limit=1` shows the holder.";

/// One thing that clients can pile up.
struct Pile {
    stock: Stock,
    name: &'static str,
    /// What they are.
    things: &'static str,
    /// This many are worth a warning if they keep growing, and this many in any case.
    growing: u64,
    many: u64,
    /// What clients get at the limit.
    errors: &'static [ErrorKind],
    advice: &'static str,
    /// The trouble and the advice if no client has much of it.
    crowd: (&'static str, &'static str),
}

const PILES: [Pile; 4] = [
    Pile {
        stock: Stock::Watchers,
        name: "watcher_leak",
        things: "watchers",
        growing: 500,
        many: 10_000,
        errors: &[ErrorKind::TooManyWatchers],
        advice: "Let that client cancel the watchers that it no longer reads. Its restart frees \
                 them for now. --max-watchers sets the limit.",
        crowd: ("many_watchers", "Raise --max-watchers, or spread the clients over more members."),
    },
    Pile {
        stock: Stock::Leases,
        name: "lease_leak",
        things: "leases",
        growing: 300,
        many: 10_000,
        errors: &[],
        advice: "Let that client reuse or revoke its leases, or give them a shorter time. \
                 `etcdctl lease list` shows them.",
        crowd: ("lease_leak", "Let the clients reuse or revoke their leases."),
    },
    Pile {
        stock: Stock::Waiters,
        name: "lock_queue",
        things: "clients that wait for a lock or an election",
        growing: 5,
        many: 10,
        errors: &[],
        advice: LOCK_ADVICE,
        crowd: ("lock_queue", LOCK_ADVICE),
    },
    Pile {
        stock: Stock::Connections,
        name: "connection_leak",
        things: "client connections",
        growing: 200,
        many: 2_000,
        errors: &[ErrorKind::TooManyConnections],
        advice: "Let that client close its connections, or share one. A restart of it frees them \
                 for now.",
        crowd: (
            "many_connections",
            "Raise that limit, or spread the clients over more members. If their number has not \
             grown, each may leak connections.",
        ),
    },
];

/// Who was granted the most leases in `period`. No member knows who holds one.
pub fn lease_holder(scene: &Scene, period: Period) -> Option<Holder> {
    let sources = scene.sum(period).sources;
    let grants = sources.into_iter().filter(|source| source.operation == "lease grant");
    let top = grants.max_by_key(|source| source.tally.requests)?;
    Some(Holder { who: top.who, what: String::new(), amount: top.tally.requests })
}

/// What limits the connections of `member`.
fn connection_limit(member: &MemberHistory) -> String {
    let Some(files) = member.open_files else { return "--max-connections sets it.".into() };
    format!(
        "That is because the process may open only {} files (LimitNOFILE=, `ulimit -n`).",
        count(files)
    )
}

impl Pile {
    fn suspect(&self, scene: &Scene, member: &MemberHistory) -> Option<Suspect> {
        let level_of = |place: usize| member.slices[place].levels.get(&self.stock);
        let places = 0..member.slices.len();
        let places = places.filter(|place| member.slices[*place].period.overlaps(scene.period));
        let peak_of = |place: &usize| level_of(*place).map_or(0, |level| level.peak);
        // The first of several equal peaks is where the growth has ended.
        let top = places.clone().rev().max_by_key(peak_of)?;
        let level = level_of(top)?;
        let growth = growth(&member.slices[..=top], self.stock);
        let is_growing = growth.is_some() && level.peak >= self.growing;
        let is_nearly_full = level.limit > 0 && part(level.peak, level.limit) >= NEARLY_FULL;
        if !is_growing && !is_nearly_full && level.peak < self.many {
            return None;
        }

        let high = places.filter(|place| 2 * peak_of(place) >= level.peak);
        let high = span(high.map(|place| member.slices[place].period));
        let period = growth.map_or(high, |growth| growth.period.joined(high));
        let holder = match self.stock {
            Stock::Leases => lease_holder(scene, Period::new(Micros(0), period.until)),
            _ => level.holders.first().cloned(),
        };
        let is_crowd = holder.as_ref().is_some_and(|it| part(it.amount, level.peak) < LARGE_SHARE);
        let holder = holder.filter(|_| !is_crowd);
        let (kind, advice) = if is_crowd { self.crowd } else { (self.name, self.advice) };
        let name = member.state.name();
        let culprit = holder.as_ref().map_or_else(|| name.clone(), |holder| holder.who.clone());
        let mut suspect = Suspect::warning(kind, culprit, period);
        let subject = if self.stock == Stock::Leases { "The cluster" } else { &name };
        let lasts = period.overlaps(scene.end());
        let (has, are) = if lasts { ("has", "are") } else { ("had", "were") };
        let growth = growth.filter(|it| it.period.until + SECOND + SECOND >= period.until);
        let gains = if lasts { "gains" } else { "gained" };
        suspect.words = format!("{subject} {has} {} {}", count(level.peak), self.things);
        if let Some(growth) = growth {
            suspect.words += &format!(", and {gains} {} a second", number(growth.per_second, 1));
        }
        suspect.words += ".";
        if let Some(Holder { who, what, amount }) = holder {
            suspect.add(&format!(
                "{} of them {are} from {who}{}.",
                count(amount.min(level.peak)),
                under(&what)
            ));
        } else if is_crowd {
            suspect.add(&format!("They {are} from many clients, and none has a large part."));
        }
        if let Some(seconds) = growth
            .and_then(|growth| growth.seconds_until(level.limit))
            .filter(|it| lasts && *it > 0.0)
        {
            suspect.add(&format!(
                "The limit of {} is reached in about {}.",
                count(level.limit),
                about(seconds)
            ));
        } else if is_nearly_full {
            suspect.add(&format!("The limit is {}.", count(level.limit)));
        }
        if self.stock == Stock::Connections && is_nearly_full {
            suspect.add(&connection_limit(member));
        }
        suspect.advice = advice.to_owned();
        suspect.errors = self.errors;
        Some(suspect)
    }
}

fn last_level<'a>(scene: &Scene, member: &'a MemberHistory, stock: Stock) -> Option<&'a Level> {
    member.during(scene.period).last()?.levels.get(&stock)
}

fn full_memory(scene: &Scene, member: &MemberHistory) -> Option<Suspect> {
    let level = last_level(scene, member, Stock::Memory)?;
    let share = Some(part(level.peak, level.limit)).filter(|share| *share >= NEARLY_FULL)?;
    let mut suspect = Suspect::warning("memory_full", member.state.name(), scene.end());
    suspect.members = vec![member.state.rank];
    suspect.words = format!(
        "{} uses {} of its {} of memory.",
        suspect.culprit,
        percent(share),
        size(level.limit)
    );
    suspect.advice =
        "Raise its limit before it is killed. Its keys, history and watchers take the \
                      memory."
            .into();
    Some(suspect)
}

/// A connection that has all the streams that it may have. Further calls wait in the client.
fn full_connection(scene: &Scene, member: &MemberHistory) -> Option<Suspect> {
    let full = Vec::from_iter(member.during(scene.period).iter().filter_map(|slice| {
        let level = slice.levels.get(&Stock::Streams).filter(|it| it.peak >= it.limit)?;
        Some((slice.period, level))
    }));
    let (_, Level { limit, holders, .. }) = full.last()?;
    let who = &holders.first()?.who;
    let period = span(full.iter().map(|(period, _)| *period));
    let mut suspect = Suspect::warning("streams_used_up", who.clone(), period);
    suspect.words = format!(
        "The watches and other open calls of {who} take all {} streams of its connection to {}. \
         Its further requests wait in the client, where no member sees them.",
        count(*limit),
        member.state.name(),
    );
    suspect.advice = "Raise --max-concurrent-streams, or let that client put its watchers on one \
                      stream, and cancel those that it no longer reads."
        .into();
    Some(suspect)
}

fn ending_certificate(scene: &Scene, member: &MemberHistory) -> Option<Suspect> {
    let level = last_level(scene, member, Stock::Certificate)?;
    let Holder { who, what, .. } = level.holders.first()?;
    let left = level.limit.saturating_sub(level.value);
    if left > RENEWAL_SECONDS.min(level.limit / 5) {
        return None;
    }
    let name = member.state.name();
    let (owner, which) = match who.as_str() {
        "" => (name.clone(), format!("The certificate {what} of {name}")),
        client => (client.to_owned(), format!("The certificate of the client {client}")),
    };
    let mut suspect = Suspect::warning("certificate_expiring", owner, scene.end());
    suspect.words = format!("{which} expires in {}.", about(left as f64));
    if left == 0 {
        let ago = level.value - level.limit;
        let since = scene.period.until.since(Micros::from_seconds(ago + 1));
        let period = Period::new(since.max(scene.period.from), scene.period.until);
        suspect = Suspect::warning("certificate_expired", suspect.culprit, period);
        suspect.words = format!("{which} expired {} ago.", about(ago as f64));
        suspect.errors = &[ErrorKind::Tls];
    }
    let then = if who.is_empty() {
        "A member uses new files from its next connection on."
    } else {
        "That client cannot connect again without one."
    };
    suspect.advice = format!("Give it a new certificate. {then}");
    Some(suspect)
}

pub fn suspects(scene: &Scene) -> Vec<Suspect> {
    let mut found = Vec::new();
    for pile in &PILES {
        // All members have the same leases.
        let count = if pile.stock == Stock::Leases { 1 } else { usize::MAX };
        found.extend(scene.members().filter_map(|member| pile.suspect(scene, member)).take(count));
    }
    for member in scene.members() {
        found.extend(full_memory(scene, member));
        found.extend(full_connection(scene, member));
        found.extend(ending_certificate(scene, member));
    }
    found
}
