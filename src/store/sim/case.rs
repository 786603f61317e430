//! One run of a campaign: a random cluster works under faults, and must then recover.

use laconic_campaign::panics::catch;
use laconic_campaign::random_stream::RandomStream;
use laconic_mvcc::node::Settings;
use laconic_raft::Micros;
use laconic_raft::tuning::Reads;
use strum::VariantArray;

use crate::cluster::{Cluster, Counts, SMALL_PAGE_BYTES, Setup};
use crate::conditions::Condition;
use crate::faults::LONGEST_FAULT;
use crate::{
    accidents, bit_rot, budgets, checks, damage, distance, floods, harm, notices, space, starvation,
};

const FAULTS_END: Micros = Micros::from_seconds(30);
/// A mean gap between events that is so long that it means "no such events".
const NEVER: Micros = Micros::from_seconds(100);
/// The server's default limit on a request.
const MAX_VALUE_BYTES: u64 = 1_572_000;

/// Everything that decides a run.
#[derive(Clone, Debug)]
pub struct Case {
    seed: u64,
    setup: Setup,
    /// The mean times between requests, and between membership changes.
    request_gap: Micros,
    change_gap: Micros,
    /// Whether the run changes users, roles and permissions, and its clients authenticate.
    has_users: bool,
    /// Whether the run sets and removes limits on key prefixes.
    has_limits: bool,
    /// Whether the members are at different distances during the faults.
    is_spread_out: bool,
    /// The time of each fault, and the seed of its details.
    faults: Vec<(Micros, u64)>,
    condition: Option<Condition>,
    /// Whether the run ends by comparing clusters with and without each optimisation (see `harm`).
    has_pairs: bool,
}

/// What went wrong in a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The first words of `detail`, without numbers. When a failing case is shrunk, the smaller
    /// case must fail with the same words.
    pub kind: String,
    /// The simulated time at which the violation was detected.
    pub at: Micros,
    /// The description of the violation.
    pub detail: String,
}

/// The server's settings, with all sizes divided by `factor`. A run with smaller values and slower
/// links then behaves the same, and takes much less time.
pub fn scaled(mut settings: Settings, factor: u64) -> Settings {
    let Settings { tuning, snapshot_bytes, retained_log_bytes: kept_bytes, backlog_bytes, .. } =
        &mut settings;
    for bytes in [&mut tuning.batch_most_bytes, snapshot_bytes, kept_bytes, backlog_bytes] {
        *bytes /= factor;
    }
    settings
}

impl Case {
    /// Generates the random case for `seed`.
    pub fn draw(seed: u64) -> Case {
        let mut random = RandomStream::new(seed, "setup", 0);
        let mut pick = |values: &[u64]| values[random.below(values.len() as u64) as usize];
        let factor = pick(&[1, 60]);
        // Values of the real maximum size are rare, because they make a run fifty times as slow.
        let has_large_values = factor > 1 || seed.is_multiple_of(100);
        let timeout = Micros::from_millis(pick(&[1_000, 2_000]));
        let goal = Micros(timeout.0 * 3 / 2);
        let wait = Micros::from_millis(pick(&[0, 20]));
        let is_pinned = pick(&[0, 1, 1]) == 0;
        let settings =
            if is_pinned { Settings::new(timeout) } else { Settings::for_goals(goal, wait) };
        let mut settings = scaled(settings, factor);
        settings.has_leader_placement = true;
        settings.snapshot_entries = pick(&[2, 8, 24]);
        settings.retained_log_entries = pick(&[1, 4, 16, 5_000]);
        settings.goals.budget = budgets::for_faults(seed);
        let tuning = &mut settings.tuning;
        tuning.lag_most_entries = pick(&[4, tuning.lag_most_entries]);
        tuning.reads = [Reads::Lease, Reads::Confirm][pick(&[0, 1]) as usize];
        let setup = Setup {
            members: pick(&[1, 3, 3, 3, 5]),
            drift: pick(&[0, tuning.lease_margin_us * 1_000 / tuning.promise_us - 1]),
            settings,
            latency: Micros(pick(&[100, 100, 1_000, 15_000, 75_000])),
            bandwidth: pick(&[3_000_000 / factor, u64::MAX]),
            sync: Micros(pick(&[100, 3_000, 30_000])),
            apply: Micros(pick(&[20, 1_000, 30_000])),
            max_value_bytes: if has_large_values { MAX_VALUE_BYTES / factor } else { 0 },
            page_bytes: SMALL_PAGE_BYTES,
        };
        let request_gap = Micros::from_millis(pick(&[60, 200, 600]));
        let change_gap = Micros::from_millis(pick(&[200, 2_000, NEVER.0 / 1_000]));
        let count = FAULTS_END.0 / pick(&[500_000, 1_500_000, 4_000_000]);
        let condition = random.pick(Condition::VARIANTS).copied().filter(|_| has_large_values);
        let mut fault = |_| (Micros(random.below(FAULTS_END.0)), random.below(u64::MAX));
        let mut faults = Vec::from_iter((0..count).map(&mut fault));
        faults.sort();
        // This choice has its own random stream, so that it does not change the runs of seeds that
        // have no users.
        let has_users = RandomStream::new(seed, "users", 0).below(3) == 0;
        let has_limits = seed % 20 == 1;
        let is_spread_out = RandomStream::new(seed, "spread", 0).below(3) == 0;
        Case {
            seed,
            setup,
            request_gap,
            change_gap,
            has_users,
            has_limits,
            is_spread_out,
            faults,
            condition,
            has_pairs: false,
        }
    }

    /// This case, followed by a check that no optimisation makes the cluster of its seed worse (see
    /// `harm`).
    #[must_use]
    pub fn with_pairs(self) -> Case {
        Case { has_pairs: true, ..self }
    }

    /// Runs only the check that no optimisation makes the cluster worse.
    #[cfg(test)]
    pub(crate) fn run_pairs(&self) -> Result<(), String> {
        catch(|| harm::check(&mut self.cluster(), self.seed))
    }

    /// Runs only this case's disk and machine failure scenarios (`accidents`), which take a small
    /// part of its time.
    ///
    /// # Errors
    /// The first violation.
    pub fn run_accidents(&self) -> Result<(), String> {
        catch(|| accidents::check(&mut self.cluster(), self.seed))
    }

    /// Smaller variants of this case for shrinking a failure, each with one part left out. The
    /// simplest comes first.
    pub fn simpler(&self) -> Vec<Case> {
        let mut all = Vec::new();
        let count = self.faults.len();
        let mut add = |change: &dyn Fn(&mut Case)| {
            let mut case = self.clone();
            change(&mut case);
            if case.size() < self.size() {
                all.push(case);
            }
        };
        // Leave out all faults, then each half of them, each quarter, and so on.
        for length in (0..usize::BITS).map(|halvings| count >> halvings).filter(|one| *one > 0) {
            for first in (0..count).step_by(length) {
                let left_out = first..count.min(first + length);
                add(&|case| {
                    case.faults.drain(left_out.clone());
                });
            }
        }
        add(&|case| case.has_pairs = false);
        add(&|case| case.condition = None);
        add(&|case| case.has_users = false);
        add(&|case| case.has_limits = false);
        add(&|case| case.is_spread_out = false);
        add(&|case| case.change_gap = NEVER);
        add(&|case| case.request_gap = NEVER);
        add(&|case| case.setup.bandwidth = u64::MAX);
        add(&|case| case.setup.max_value_bytes = 0);
        add(&|case| case.setup.drift = 0);
        all
    }

    /// The number of optional parts of this case, such as faults, that shrinking could leave out.
    pub fn size(&self) -> usize {
        let parts = [
            self.has_pairs,
            self.condition.is_some(),
            self.has_users,
            self.has_limits,
            self.is_spread_out,
            self.change_gap < NEVER,
            self.request_gap < NEVER,
            self.setup.bandwidth < u64::MAX,
            self.setup.max_value_bytes > 0,
            self.setup.drift > 0,
        ];
        self.faults.len() + parts.into_iter().filter(|is_there| *is_there).count()
    }

    /// Runs and checks the cluster.
    ///
    /// # Errors
    /// The first violation.
    pub fn run(&self) -> Result<Counts, Violation> {
        let mut cluster = self.cluster();
        self.check(&mut cluster).map(|()| cluster.counts)
    }

    /// Runs the cluster, and describes each event in a line.
    pub fn story(&self) -> String {
        let mut cluster = self.cluster();
        cluster.event_log = Some(format!("{self:?}\n"));
        let verdict = self.check(&mut cluster).map_or_else(|one| one.detail, |()| "good".into());
        cluster.event_log.unwrap_or_default() + &verdict + "\n"
    }

    fn cluster(&self) -> Cluster {
        let mut cluster = Cluster::new(self.seed, self.setup.clone());
        // A read comes from the cache, from a network volume, or from a busy disk.
        let read_times = [0, 2_000, 50_000].map(Micros);
        cluster.read_time = read_times[RandomStream::new(self.seed, "reads", 0).below(3) as usize];
        let watch_gap = Micros::from_millis(300);
        let operator_gap = Micros::from_millis(500);
        cluster.repeat(self.request_gap, FAULTS_END, Cluster::send_requests);
        cluster.repeat(watch_gap, FAULTS_END + LONGEST_FAULT, Cluster::read_watch);
        cluster.repeat(self.change_gap, FAULTS_END, Cluster::change_members);
        cluster.repeat(operator_gap, Micros::NEVER, Cluster::continue_changes);
        if self.has_users {
            cluster.has_users = true;
            cluster.repeat(Micros::from_millis(200), FAULTS_END, Cluster::change_users);
        }
        if self.has_limits {
            cluster.repeat(operator_gap, FAULTS_END, Cluster::change_limit);
        }
        if self.is_spread_out {
            cluster.vary_network_delays(FAULTS_END);
        }
        for &(time, seed) in &self.faults {
            cluster.at(time, move |cluster| cluster.inject_fault(seed));
        }
        cluster
    }

    fn check(&self, cluster: &mut Cluster) -> Result<(), Violation> {
        let result = catch(|| {
            cluster.run_for(FAULTS_END + LONGEST_FAULT);
            cluster.read_damaged_values();
            checks::after_faults(cluster);
            if let Some(condition) = self.condition {
                condition.check(cluster);
            }
            cluster.check_scaling();
            checks::restore_fast_machines(cluster);
            notices::check(cluster);
            space::check(cluster);
            bit_rot::check(cluster);
            damage::check(cluster);
            starvation::check(cluster);
            cluster.balance().check();
            cluster.counts.insert("leaders elected", cluster.judge.leaders.len() as u64);
            cluster.counts.insert("leases expired", cluster.judge.lease_expired_at.len() as u64);
            cluster.counts.insert("early commits at followers", cluster.judge.early_commits);
            distance::check(cluster, self.seed);
            accidents::check(cluster, self.seed);
            budgets::check(cluster, self.seed);
            floods::check(cluster, self.seed);
            if self.has_pairs {
                harm::check(cluster, self.seed);
            }
        });
        result.map_err(|text| {
            let words = text.split_whitespace().filter(|word| !word.contains(char::is_numeric));
            let kind = Vec::from_iter(words.take(8)).join(" ");
            Violation { kind, at: cluster.now, detail: text }
        })
    }
}
