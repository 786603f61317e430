//! What a seed stands for: a scenario, the knobs, and how the run is done.

use laconic_budget::tuning_file::{self, EMBEDDED};
use laconic_raft::tuning::{Control, Reads};
use laconic_raft::{MemberSet, Micros, Tuning};

use crate::delays::Delays;
use crate::scenario::{Event, EventKind, Fault, FaultKind, Found, Scenario, Whom};
use crate::virtual_time::{
    Keep, Observer, Retuning, VirtualOptions, VirtualRun, run_retuned_observed,
};

/// What every run of a campaign needs, read once.
#[derive(Clone, Debug)]
pub struct Options {
    /// How long things take.
    pub delays: Delays,
    /// The profiles that seeds choose from, by name.
    pub profiles: Vec<(&'static str, Tuning)>,
}

impl Options {
    /// The embedded delays and all embedded profiles.
    pub fn embedded() -> Options {
        // The profiles are part of the program, and a test loads each.
        let load = |(name, _): &(&'static str, _)| {
            tuning_file::load(name).ok().map(|profile| (*name, profile.tuning))
        };
        let profiles = EMBEDDED.iter().filter_map(load).collect();
        Options { delays: Delays::embedded(), profiles }
    }
}

/// A run of a campaign, ready to be done.
#[derive(Clone, Debug, PartialEq)]
pub struct Case {
    /// The seed that it was drawn from.
    pub seed: u64,
    /// The seed of the run's own draws. It differs from `seed` only in a run that was made smaller.
    pub run_seed: u64,
    /// What is asked of the cluster, and its faults.
    pub scenario: Scenario,
    /// The profile that the knobs were taken from.
    pub profile: &'static str,
    /// The knobs.
    pub tuning: Tuning,
    /// Other knobs for all replicas, from a moment on.
    pub retuning: Option<Retuning>,
    /// Whether requests and faults come when they are due, and not at the course's 100 ms edges.
    pub precise: bool,
    /// Whether every datagram is encoded and decoded as JSON.
    pub through_codec: bool,
}

/// When the faults of a run that is drawn end, counted from the first request. What is asked later
/// must be served.
pub const FAULTS_END: Micros = Micros::from_seconds(4);

/// Within this time after the last request most clusters have answered everything.
const SHORT_RECOVERY: Micros = Micros::from_seconds(1);

/// How much earlier than by its margin a lease must end for what is not counted: a replica takes
/// some microseconds to send.
const LEASE_SLACK: Micros = Micros::from_millis(1);

impl Case {
    /// Whether reads rest on leases that this case leaves no ground for: clocks differ by more than
    /// the margin allows, or a turn takes longer than what is left of it.
    pub fn breaks_leases(&self) -> bool {
        self.tunings().any(|tuning| self.breaks_leases_of(tuning))
    }

    /// The knobs, and those that replace them.
    pub fn tunings(&self) -> impl Iterator<Item = &Tuning> {
        let other = self.retuning.as_ref().map(|retuning| &retuning.tuning);
        std::iter::once(&self.tuning).chain(other)
    }

    fn breaks_leases_of(&self, tuning: &Tuning) -> bool {
        if tuning.reads == Reads::Confirm {
            return false;
        }
        let margin = tuning.lease_margin_us as i128;
        let promise = match tuning.control {
            Control::Static => tuning.promise_us as i128,
            // A controller may ask for a longer one, as long as its margin is 1 % of it.
            Control::Adaptive => (tuning.promise_us as i128).max(margin * 100),
        };
        let rates = || self.scenario.clock_drift_ppm.iter().map(|drift| i128::from(*drift));
        let slowest = 1_000_000 + rates().min().unwrap_or(0);
        let fastest = 1_000_000 + rates().max().unwrap_or(0);
        // In true time: how long the lease of a slow leader lasts, and the promise of a fast
        // follower.
        let lease = (promise - margin) * 1_000_000 / slowest;
        let promised = promise * 1_000_000 / fastest;
        let late = self.longest_turn() + self.longest_jump() + LEASE_SLACK;
        lease + i128::from(late.0) >= promised
    }

    /// How long the cluster may take until it has answered everything, from the end of the faults
    /// or from the last request on. Whoever is deposed is heard again, another is elected, requests
    /// that were kept are sent on, and those that lag catch up.
    pub fn recovery(tuning: &Tuning) -> Micros {
        let elections = tuning.election_timeout_max_us * 3;
        Micros::from_seconds(4) + Micros(elections + tuning.hold_time_us * 2)
    }

    /// Whether the cluster can be asked to have recovered by the end: a quorum lives, partitions
    /// and faults are over, and there is time enough after them.
    pub fn is_fair(&self) -> bool {
        let scenario = &self.scenario;
        let kill =
            |event: &&Event| matches!(event.kind, EventKind::KillLeader | EventKind::KillNonLeader);
        let mut partitions = scenario.events.iter().filter(|event| !kill(event));
        let healed = partitions.next_back().is_none_or(|last| last.kind == EventKind::PartEnd);
        let ends = scenario.network.faults.iter().map(|fault| fault.at + fault.lasts);
        let events = scenario.events.iter().map(|event| event.at);
        let calm = ends.chain(events).max().unwrap_or_default().max(scenario.lifetime);
        let retuned = self.retuning.as_ref().map_or(Micros(0), |retuning| retuning.at);
        let enough = calm.max(retuned) + self.longest_recovery() <= self.end();
        let killed = scenario.events.iter().filter(kill).count();
        let refusing = self.lost_disks(|found| found == Found::Rotten).len();
        healed && enough && (killed + refusing) * 2 < scenario.replicas
    }

    /// The replicas that come back and find on their disks what `is_meant`.
    pub(super) fn lost_disks(&self, is_meant: impl Fn(Found) -> bool) -> MemberSet {
        let scenario = &self.scenario;
        let faults = &scenario.network.faults;
        let each = faults.iter().flat_map(|fault| fault.of_each(scenario.replicas));
        let found = |fault: Fault| match fault.kind {
            FaultKind::Restart { whom, found, .. } => Some((whom, found)),
            FaultKind::Leave { whom } => Some((whom, Found::New)),
            _ => None,
        };
        let meant = each.filter_map(found).filter(|(_, found)| is_meant(*found));
        let members = meant.map(|(whom, _)| match whom {
            Whom::Replica(member) => MemberSet::only(member),
            // It can be anyone.
            Whom::Leader => MemberSet::all(scenario.replicas),
        });
        members.fold(MemberSet::EMPTY, |all, some| MemberSet(all.0 | some.0))
    }

    /// The same run without most of the time that the cluster has to recover. `None`: all of it
    /// must be seen, since messages may come late; or it is, as with one seed in four, to see what
    /// a cluster does that is not asked for anything.
    pub(super) fn cut_short(&self) -> Option<Case> {
        let is_whole = self.seed.is_multiple_of(4) || !self.is_fair();
        let scenario = &self.scenario;
        let end_wait = SHORT_RECOVERY;
        let is_late = self.copies_until() > scenario.lifetime || end_wait >= scenario.end_wait;
        let short = || Case { scenario: Scenario { end_wait, ..scenario.clone() }, ..self.clone() };
        (!is_whole && !is_late).then(short)
    }

    /// How long the cluster may take to recover, with the knobs that allow most.
    pub fn longest_recovery(&self) -> Micros {
        self.tunings().map(Case::recovery).max().unwrap_or_default()
    }

    /// When the run ends, counted from the first request.
    pub fn end(&self) -> Micros {
        self.scenario.lifetime + self.scenario.end_wait
    }

    /// Until when messages and copies of them may come that faults hold back, counted like the
    /// faults.
    pub fn copies_until(&self) -> Micros {
        let until = |fault: &Fault| match fault.kind {
            FaultKind::Delay { most, .. } | FaultKind::Duplicates { most, .. } => {
                fault.at + fault.lasts + most
            }
            _ => Micros(0),
        };
        self.scenario.network.faults.iter().map(until).max().unwrap_or_default()
    }

    /// How long a turn of a replica takes at most because of faults.
    fn longest_turn(&self) -> Micros {
        let turn = |fault: &Fault| match fault.kind {
            FaultKind::Slow { turn, .. } => turn,
            _ => Micros(0),
        };
        self.scenario.network.faults.iter().map(turn).max().unwrap_or_default()
    }

    /// How far clocks jump ahead, all jumps together.
    fn longest_jump(&self) -> Micros {
        let jump = |fault: &Fault| match fault.kind {
            FaultKind::ClockJump { by, .. } => by.0,
            _ => 0,
        };
        Micros(self.scenario.network.faults.iter().map(jump).sum())
    }

    /// Does the run.
    pub fn run(&self, options: &Options, records: Keep) -> VirtualRun {
        self.run_observed(options, records, &mut ())
    }

    /// Does the run; `observer` sees it.
    pub(super) fn run_observed(
        &self,
        options: &Options,
        records: Keep,
        observer: &mut dyn Observer,
    ) -> VirtualRun {
        let how = VirtualOptions {
            seed: self.run_seed,
            tuning: self.tuning.clone(),
            precise: self.precise,
            through_codec: self.through_codec,
            delays: options.delays.clone(),
            records,
        };
        run_retuned_observed(&self.scenario, &how, self.retuning.as_ref(), observer)
            .unwrap_or_else(|_| unreachable!("a run that writes no file has no file that fails"))
    }
}
