//! A test case: a scenario, the settings, and the options of the run.

use laconic_model::tuning_file;
use laconic_model::tuning_file::EMBEDDED;
use laconic_raft::tuning::{Control, Reads};
use laconic_raft::{MemberSet, Micros, Tuning};

use crate::delays::Delays;
use crate::scenario::{Event, EventKind, Fault, FaultKind, FaultTarget, Found, Scenario};
use crate::virtual_time::{Keep, Observer, Retuning, VirtualOptions, VirtualRun, run_observed};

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

/// One test case of a campaign.
#[derive(Clone, Debug, PartialEq)]
pub struct Case {
    /// The seed that it was drawn from.
    pub seed: u64,
    /// The seed of the run itself. It differs from `seed` only after shrinking.
    pub run_seed: u64,
    /// The workload and the faults.
    pub scenario: Scenario,
    /// The profile that the settings were taken from.
    pub profile: &'static str,
    /// The settings.
    pub tuning: Tuning,
    /// A change of settings during the run.
    pub retuning: Option<Retuning>,
    /// Whether to use exact times instead of rounding to 100 ms.
    pub precise: bool,
    /// Whether every datagram is encoded and decoded as JSON.
    pub through_codec: bool,
}

/// When generated faults end, counted from the first request. Later requests must be served.
pub const FAULTS_END: Micros = Micros::from_seconds(4);

/// Within this time after the last request most clusters have answered everything.
const SHORT_RECOVERY: Micros = Micros::from_seconds(1);

/// Extra lease margin for the microseconds that a replica needs to send.
const LEASE_SLACK: Micros = Micros::from_millis(1);

impl Case {
    /// Whether this case violates the assumptions of lease reads: clocks differ by more than the
    /// margin allows, or a turn takes longer than the remaining margin.
    pub fn breaks_leases(&self) -> bool {
        self.tunings().any(|tuning| self.breaks_leases_of(tuning))
    }

    /// The initial settings, and those after the retuning.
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

    /// How long the cluster may take to answer everything after the last fault or request. This
    /// covers an election, redirecting held requests, and catching up followers.
    pub fn recovery(tuning: &Tuning) -> Micros {
        let elections = tuning.election_timeout_max_us * 3;
        Micros::from_seconds(4) + Micros(elections + tuning.hold_time_us * 2)
    }

    /// Whether the cluster must recover by the end: a quorum is alive, all faults are over, and
    /// enough time remains.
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

    /// The replicas that restart with a disk state that matches `is_meant`.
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
            FaultTarget::Replica(member) => MemberSet::only(member),
            // Any replica may be the leader.
            FaultTarget::Leader => MemberSet::all(scenario.replicas),
        });
        members.fold(MemberSet::EMPTY, |all, some| MemberSet(all.0 | some.0))
    }

    /// This case with a short recovery time. Returns `None` if the full run is needed, for example
    /// because messages may arrive late. Every fourth seed also runs in full, to cover idle
    /// clusters.
    pub(super) fn cut_short(&self) -> Option<Case> {
        let is_whole = self.seed.is_multiple_of(4) || !self.is_fair();
        let scenario = &self.scenario;
        let end_wait = SHORT_RECOVERY;
        let is_late = self.copies_until() > scenario.lifetime || end_wait >= scenario.end_wait;
        let short = || Case { scenario: Scenario { end_wait, ..scenario.clone() }, ..self.clone() };
        (!is_whole && !is_late).then(short)
    }

    /// The longest recovery time of any of its tunings.
    pub fn longest_recovery(&self) -> Micros {
        self.tunings().map(Case::recovery).max().unwrap_or_default()
    }

    /// When the run ends, counted from the first request.
    pub fn end(&self) -> Micros {
        self.scenario.lifetime + self.scenario.end_wait
    }

    /// The latest arrival of a delayed or duplicated message, counted from the first request.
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

    /// Runs the case.
    pub fn run(&self, options: &Options, records: Keep) -> VirtualRun {
        self.run_observed(options, records, &mut ())
    }

    /// Runs the case with an `observer`.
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
        run_observed(&self.scenario, &how, self.retuning.as_ref(), observer)
            .unwrap_or_else(|_| unreachable!("a run that writes no file has no file that fails"))
    }
}
