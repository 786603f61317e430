//! Tests the diagnoses of `laconic doctor`. A healthy cluster under a steady load gets zero, one or
//! two `faults`. Its members record their histories (`recording`), and the doctor's diagnosis is
//! compared with the injected faults (`grading`).

mod faults;
mod grading;
mod recording;

use laconic_campaign::panics::catch;
use laconic_campaign::random_stream::RandomStream;
use laconic_doctor::{Diagnosis, Status};
use laconic_history::Period;
use laconic_mvcc::command::Write;
use laconic_mvcc::node::Settings;
use laconic_raft::Micros;

use crate::case::Violation;
use crate::cluster::{Cluster, Setup};
use crate::judge::Call;
use crate::workload::{get, put};
use faults::{Fault, InjectedFault};
pub use grading::{Grade, GradedRun};
use recording::EPOCH;

/// When the load begins. By then the cluster has a leader.
const LOAD_BEGINS: Micros = Micros::from_seconds(5);
const FAULTS_BEGIN: Micros = Micros::from_seconds(8);
/// The two faults of a run begin within this time, so they often overlap.
const FAULTS_SPREAD: Micros = Micros::from_seconds(8);
/// Clients count as affected if one request fails or takes `LONG_WAIT`, or if `MANY_SLOW_REQUESTS`
/// take a fifth of that time.
const LONG_WAIT: Micros = Micros::from_millis(500);
const MANY_SLOW_REQUESTS: u64 = 30;

/// Everything that decides a run.
#[derive(Clone, Debug)]
pub struct DiagnosisCase {
    seed: u64,
    setup: Setup,
    request_gap: Micros,
    /// Whether all clients use the same member, instead of random ones.
    has_one_endpoint: bool,
    /// When each fault begins, and how long it lasts.
    faults: Vec<(Micros, Fault, Micros)>,
    /// When `laconic doctor` fetches the members' histories.
    asked_at: Micros,
}

impl Cluster {
    fn send_any_request(&mut self, host: usize) {
        let call = match self.random.below(20) {
            0 => Call::Write(Write::Compact(self.judge.model.latest().revision)),
            1..=5 => get(),
            _ => put(),
        };
        // The member sees this request only after its pause, but the client waits from now on.
        let seen_at = self.hosts[host].paused_until.min(self.diagnosed_at.unwrap_or_default());
        self.latency_stats.longest = self.latency_stats.longest.max(seen_at.since(self.now));
        self.ask(host, call);
    }

    fn are_clients_hurt(&self) -> bool {
        let processes = self.hosts.iter().flat_map(|host| &host.process);
        let oldest = processes
            .flat_map(|process| process.pending_calls.values())
            .map(|asked| asked.at)
            .min();
        let longest = self.latency_stats.longest.max(self.now.since(oldest.unwrap_or(self.now)));
        longest >= LONG_WAIT || self.latency_stats.slow_requests >= MANY_SLOW_REQUESTS
    }
}

impl DiagnosisCase {
    /// The case of `seed`. One in ten has no fault.
    pub fn draw(seed: u64) -> DiagnosisCase {
        let mut random = RandomStream::new(seed, "diagnosis", 0);
        let mut pick = |values: &[u64]| values[random.below(values.len() as u64) as usize];
        let settings = match pick(&[0, 1, 1]) {
            0 => Settings::new(Micros::from_millis(pick(&[1_000, 2_000]))),
            _ => Settings::for_goals(Micros::from_seconds(3), Micros(0)),
        };
        let setup = Setup {
            latency: Micros(pick(&[100, 1_000, 4_000])),
            sync: Micros(pick(&[200, 2_000, 7_000])),
            ..Setup::calm(pick(&[1, 3, 3, 3, 3, 3, 5, 5]), settings)
        };
        let request_gap = Micros::from_millis(pick(&[30, 60, 200]));
        let has_one_endpoint = pick(&[0, 1]) == 0;
        let count = pick(&[0, 1, 1, 1, 1, 1, 2, 2, 2, 2]);
        let faults = Vec::from_iter((0..count).map(|_| {
            let at = FAULTS_BEGIN + Micros(random.below(FAULTS_SPREAD.0));
            let fault = Fault::draw(&mut random, setup.members);
            (at, fault, fault.draw_length(&mut random))
        }));
        let end = faults.iter().map(|(at, _, length)| *at + *length).max();
        let end = end.unwrap_or(FAULTS_BEGIN + FAULTS_SPREAD);
        // Operators run the doctor during an incident, or after it.
        let asked_at = match random.below(3) {
            0 => end.since(Micros(1)),
            _ => end + Micros(random.below(10_000_000)),
        };
        DiagnosisCase { seed, setup, request_gap, has_one_endpoint, faults, asked_at }
    }

    fn diagnose(&self) -> (Cluster, Vec<InjectedFault>, Diagnosis, String) {
        let mut cluster = Cluster::new(self.seed, self.setup.clone());
        cluster.diagnosed_at = Some(self.asked_at);
        cluster.run_for(LOAD_BEGINS);
        let load: fn(&mut Cluster) = if self.has_one_endpoint {
            |cluster| cluster.send_any_request(0)
        } else {
            |cluster| cluster.any_running().into_iter().for_each(|it| cluster.send_any_request(it))
        };
        cluster.repeat(self.request_gap, self.asked_at, load);
        let mut faults = self.faults.clone();
        faults.sort_by_key(|(at, ..)| *at);
        let mut injected = Vec::new();
        for (at, fault, length) in faults {
            cluster.run_for(at.since(cluster.now));
            injected.extend(cluster.inject_recorded_fault(fault, length));
        }
        cluster.run_for(self.asked_at.since(cluster.now));
        let evidence = cluster.evidence();
        let diagnosis = Diagnosis::of(&evidence, Period::ALWAYS);
        let troubles = diagnosis.troubles.iter().map(|trouble| {
            let from = trouble.periods[0].from.since(EPOCH);
            let (name, members, severity) = (trouble.kind, &trouble.members, trouble.severity);
            format!(
                "{from} {name} {members:?} {severity:?}: {} {}\n",
                trouble.words, trouble.effect
            )
        });
        let story = format!("{}\n{}", diagnosis.verdict.words, String::from_iter(troubles));
        (cluster, injected, diagnosis, story)
    }

    /// Runs the cluster, and grades its diagnosis.
    ///
    /// # Errors
    /// If the diagnosis reports a healthy cluster although clients were affected, or reports a
    /// problem although no fault was injected.
    pub fn run(&self) -> Result<GradedRun, Violation> {
        let violation =
            |kind: &str, detail| Violation { kind: kind.into(), at: self.asked_at, detail };
        let ran = catch(|| self.diagnose());
        let (cluster, injected, diagnosis, story) =
            ran.map_err(|it| violation("a check fails", it))?;
        let is_hurt = cluster.are_clients_hurt();
        if diagnosis.verdict.status == Status::Unknown {
            // No member answers, and `laconic doctor` says only that.
            return Ok(GradedRun::of(&injected, &diagnosis, false));
        }
        let is_healthy = diagnosis.verdict.status == Status::Healthy;
        if is_hurt && is_healthy {
            return Err(violation("hurt clients count as healthy", story));
        }
        if injected.is_empty() && !(is_healthy && diagnosis.troubles.is_empty()) {
            return Err(violation("a cluster without faults gets a complaint", story));
        }
        Ok(GradedRun::of(&injected, &diagnosis, is_hurt))
    }

    /// The number of faults.
    pub const fn size(&self) -> usize {
        self.faults.len()
    }

    /// The faults and the diagnosis in words.
    pub fn story(&self) -> String {
        let told = catch(|| {
            let (_, injected, _, story) = self.diagnose();
            let faults = String::from_iter(injected.iter().map(|fault| format!("{fault}\n")));
            format!("{faults}{} the members are asked\n{story}", self.asked_at)
        });
        told.unwrap_or_else(|panic| panic + "\n")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_request_that_ends_as_the_doctor_asks_counts() {
        let run = |asked_at| {
            let settings = Settings::new(Settings::ELECTION_TIMEOUT);
            let mut cluster = Cluster::new(0, Setup::calm(1, settings));
            cluster.diagnosed_at = Some(asked_at);
            cluster.run_for(LOAD_BEGINS);
            cluster.hosts[0].stalled_until = cluster.now + LONG_WAIT;
            cluster.ask(0, put());
            cluster.run_until(asked_at.since(cluster.now), |it| it.last_reply.is_some());
            cluster
        };

        // Equal seeds give equal runs, so a first run shows when the request is answered.
        let answered_at = run(FAULTS_BEGIN).now;
        let mut cluster = run(answered_at.since(Micros(10)));
        assert!(cluster.last_reply.is_none() && cluster.node(0).oldest_request_at().is_none());
        let slices = cluster.evidence().members.remove(0).slices;
        assert_eq!(slices.iter().map(|slice| slice.total.requests).sum::<u64>(), 1);
    }

    fn check_diagnoses(seeds: u64, min_hurt: usize) {
        let grades =
            Vec::from_iter((1..=seeds).map(|seed| DiagnosisCase::draw(seed).run().unwrap()));
        let hurt =
            Vec::from_iter(grades.iter().filter(|run| run.has_client_impact).map(|run| run.grade));
        assert!(
            hurt.len() >= min_hurt && hurt.iter().all(|grade| *grade == Grade::Right),
            "{grades:?}"
        );
    }

    #[test]
    fn the_diagnosis_names_the_injected_faults() {
        check_diagnoses(4, 1);
    }

    #[test]
    #[ignore = "slow"]
    fn slow_the_diagnosis_names_the_injected_faults() {
        check_diagnoses(40, 15);
    }
}
