//! Matches the elections of etcd with the silences that have caused them.

use laconic_history::{
    DatedElection, ElectionCause, Etcd, Evidence, LifetimeMetrics, Period, Silence, SilenceKind,
};
use laconic_raft::Micros;
use laconic_timers::{Election, Outcome, Stalls, Timers};

use crate::model::context::SECOND;

/// A former leader that runs learns of its successor within this time.
const MAX_USUAL_DELAY: Micros = Micros::from_millis(500);
/// A member that was away for longer was not just slow, and no timeout would have kept it.
const MAX_SILENCE: Micros = Timers::MAX_TIMEOUT;
/// After a split vote, the election can end this many timeouts after the silence.
const LONG_ELECTION: u64 = 4;

/// What has happened to the leaders in a period.
#[derive(Default)]
pub struct Past {
    pub history: Vec<Election>,
    pub stalls: Vec<Stalls>,
    pub long_commits: Vec<Stalls>,
    pub shared_stalls: u64,
    /// The changes of leader that may have been needless, with those that have no time.
    pub elections: u64,
    pub other_changes: u64,
}

/// The cluster whose past is wanted.
pub struct Subject<'a> {
    pub evidence: &'a Evidence,
    pub etcd: &'a Etcd,
    /// The elections and silences that have a time count only within this period.
    pub period: Period,
    /// For how long the cluster was measured.
    pub length: Micros,
    pub voters: &'a [u8],
    /// The metrics since the start of the member whose count of elections is trusted.
    pub witness: Option<&'a LifetimeMetrics>,
    pub timers: Timers,
}

/// The silences in the members' histograms that no source has a time for.
fn undated_silences(etcd: &Etcd) -> Vec<Silence> {
    let mut all = Vec::from_iter(etcd.lifetimes.iter().flat_map(|(rank, it)| it.silences(*rank)));
    for undated in &mut all {
        // Each bucket is as wide as its lower bound. The last one has no end.
        let is_last = undated.above >= Micros::from_seconds(8);
        let is_counted = |dated: &&Silence| {
            let is_in_bucket = is_last || dated.above < undated.above + undated.above;
            (dated.rank, dated.kind) == (undated.rank, undated.kind)
                && dated.period.overlaps(undated.period)
                && dated.above >= undated.above
                && is_in_bucket
        };
        let dated: u64 = etcd.silences.iter().filter(is_counted).map(|it| it.count).sum();
        undated.count = undated.count.saturating_sub(dated);
    }
    all
}

impl Subject<'_> {
    fn can_depose(&self, silence: &Silence) -> bool {
        silence.count > 0 && silence.up_to + self.timers.heartbeat > self.timers.timeout
    }

    /// Takes the silence that has caused `election` out of the `silences`.
    fn take_cause(&self, election: &DatedElection, silences: &mut [Silence]) -> Option<Silence> {
        let near = election.period.widened(Micros(LONG_ELECTION * self.timers.timeout.0), SECOND);
        let delay = election.former_delay.filter(|it| (MAX_USUAL_DELAY..MAX_SILENCE).contains(it));
        let fitting = silences.iter_mut().filter(|it| {
            let is_of_former = election.former.is_none_or(|former| former == it.rank);
            is_of_former && it.period.overlaps(near) && self.can_depose(it)
        });
        if let Some(found) = fitting.min_by_key(|it| it.kind) {
            found.count -= 1;
            // A pause can fall into a sync. A member that only waits for its disk still hears of
            // its successor at once.
            let kind = if delay.is_some() { SilenceKind::LateHeartbeat } else { found.kind };
            return Some(Silence { count: 1, kind, ..*found });
        }

        // The followers had waited for one to two timeouts when they elected its successor.
        let above = delay? + self.timers.timeout;
        Some(Silence {
            rank: election.former?,
            kind: SilenceKind::LateHeartbeat,
            period: election.period,
            count: 1,
            above: above.since(self.timers.heartbeat),
            up_to: above + self.timers.timeout,
        })
    }

    fn stalls(&self, silence: &Silence, outcome: Outcome) -> Stalls {
        let is_of_disk = silence.kind != SilenceKind::LateHeartbeat;
        // Any member's disk can stall, and each is taken to lead equally long.
        let is_of_leader = outcome == Outcome::Election || !is_of_disk;
        let candidates = if is_of_leader { 1 } else { self.voters.len().max(1) };
        Stalls {
            member: self.evidence.name_of(silence.rank),
            count: silence.count,
            above: silence.above,
            up_to: silence.up_to,
            per_day: Stalls::daily(silence.count, self.length) / candidates as f64,
            is_of_disk,
            outcome,
        }
    }

    /// The changes of leader that only a counter shows: those of unknown cause, and the transfers.
    fn undated_changes(&self) -> (u64, u64) {
        let Some(life) = self.witness else { return (self.etcd.undated_elections, 0) };
        let dated = || self.etcd.elections.iter().filter(|it| it.period.overlaps(life.period()));
        let changes = life.leader_changes.saturating_sub(dated().count() as u64);

        let transfers = self.etcd.lifetimes.values().map(|it| it.transfers);
        let dated_transfers = dated().filter(|it| it.cause == ElectionCause::Transfer).count();
        let transfers =
            transfers.fold(0, u64::saturating_add).saturating_sub(dated_transfers as u64);
        (changes.saturating_sub(transfers), changes.min(transfers))
    }

    /// Adds the `silences` that have a time, and have caused none of the elections that have one.
    fn add_other_silences(
        &self,
        silences: &[Silence],
        outcome_of: impl Fn(&Silence) -> Outcome,
        past: &mut Past,
    ) {
        let syncs = || silences.iter().filter(|it| it.kind == SilenceKind::Sync);
        for silence in silences.iter().filter(|it| it.kind != SilenceKind::Commit) {
            // In a longer period, stalls of different members may just have followed each other.
            let is_exact = silence.period.length() < silence.up_to + MAX_SILENCE;
            let at_once = syncs().filter(|it| it.period.overlaps(silence.period));
            let mut others = at_once.map(|it| it.rank).filter(|rank| *rank != silence.rank);
            match others.next().filter(|_| is_exact) {
                None => past.stalls.push(self.stalls(silence, outcome_of(silence))),
                Some(other) if others.chain([other]).all(|rank| rank > silence.rank) => {
                    past.shared_stalls += silence.count;
                }
                Some(_) => {}
            }
        }
    }

    /// The elections by cause, and the silences by outcome.
    pub fn past(&self) -> Past {
        let (undated, transfers) = self.undated_changes();
        let mut past = Past { elections: undated, other_changes: transfers, ..Past::default() };
        let in_period = self.etcd.silences.iter().filter(|it| it.period.overlaps(self.period));
        let mut silences = Vec::from_iter(in_period.copied());

        let mut has_unlogged_silence = false;
        for election in self.etcd.elections.iter().filter(|it| it.period.overlaps(self.period)) {
            let is_needless = election.cause.is_needless();
            let silence = is_needless.then(|| self.take_cause(election, &mut silences)).flatten();
            has_unlogged_silence |=
                is_needless && silence.is_none() && election.former_delay.is_some();
            past.elections += u64::from(is_needless);
            past.other_changes += u64::from(!is_needless);
            past.stalls.extend(silence.map(|it| self.stalls(&it, Outcome::Election)));
            past.history.push(Election {
                at: election.period.until,
                former: election.former.map(|it| self.evidence.name_of(it)).unwrap_or_default(),
                cause: match silence.map(|it| it.kind) {
                    Some(SilenceKind::Sync | SilenceKind::Commit) => ElectionCause::DiskStall,
                    Some(SilenceKind::LateHeartbeat) => ElectionCause::Pause,
                    None => election.cause,
                },
                silence: silence.map(|it| it.up_to),
            });
        }

        let outcome = if undated > 0 { Outcome::Unknown } else { Outcome::NoElection };
        let counts = |it: &Silence| it.count > 0 && self.voters.contains(&it.rank);
        silences.retain(counts);

        // A leader that is deposed at once logs no late heartbeat. Its silences were probably like
        // those that other leaders have survived.
        let is_sample =
            |it: &Silence| has_unlogged_silence && it.kind == SilenceKind::LateHeartbeat;
        let outcome_of = |it: &Silence| if is_sample(it) { Outcome::Unknown } else { outcome };
        self.add_other_silences(&silences, outcome_of, &mut past);
        for silence in undated_silences(self.etcd).into_iter().filter(counts) {
            let is_commit = silence.kind == SilenceKind::Commit;
            let list = if is_commit { &mut past.long_commits } else { &mut past.stalls };
            list.push(self.stalls(&silence, outcome));
        }
        past
    }
}
