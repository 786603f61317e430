//! Random faults. Each ends by itself.

use laconic_campaign::random_stream::RandomStream;
use laconic_raft::tuning::Reads;
use laconic_raft::{MemberSet, Micros};

use crate::cluster::Cluster;

pub const LONGEST_FAULT: Micros = Micros::from_seconds(8);

impl Cluster {
    /// Holds up everything from one host to another for `span`.
    pub fn block(&mut self, from: usize, to: usize, span: Micros) {
        let rank = self.hosts[to].rank.0;
        self.note(from, format_args!("cannot reach {rank} for {span} s"));
        self.blocked.insert((from, to), self.now + span);
    }

    /// Separates `side` from the other hosts for `span`.
    pub fn partition(&mut self, side: &[usize], span: Micros) {
        for other in (0..self.hosts.len()).filter(|other| !side.contains(other)) {
            for &host in side {
                self.block(host, other, span);
                self.block(other, host, span);
            }
        }
    }

    /// Injects the fault that `seed` describes. With its own random numbers, it stays the same
    /// when a case is shrunk.
    pub fn inject_fault(&mut self, seed: u64) {
        let shared = std::mem::replace(&mut self.random, RandomStream::new(seed, "fault", 0));
        self.inject_any_fault();
        self.random = shared;
    }

    /// Half of the faults are aimed at the leader.
    fn inject_any_fault(&mut self) {
        let (Some(any), Some(other)) = (self.any_running(), self.any_running()) else { return };
        let host = self.leader().filter(|_| self.one_in(2)).unwrap_or(any);
        let span = Micros(self.random.below(LONGEST_FAULT.0) >> (2 * self.random.below(3)));
        let name = match self.random.below(24) {
            kind @ 0..16 => self.break_down(kind, [host, other], span),
            kind => self.disturb(kind - 16, [host, other], span),
        };
        self.note(host, format_args!("fault for {span} s: {name}"));
        self.count(name);
    }

    /// Crashes, partitions and failing disks.
    fn break_down(&mut self, kind: u64, [host, other]: [usize; 2], span: Micros) -> &'static str {
        let end = self.now + span;
        match kind {
            kind @ 0..=2 => {
                self.crash(host, kind > 0, span);
                "crashes"
            }
            3 => {
                for host in self.running() {
                    let down = Micros(self.random.below(span.0));
                    self.crash(host, true, down);
                }
                "crashes of all members"
            }
            kind @ 4..=6 => {
                self.partition(&[host, if kind == 4 { other } else { host }], span);
                "partitions"
            }
            7 => {
                self.block(host, other, span);
                "delays in one direction"
            }
            8 => {
                // The next connection overtakes what this one still holds.
                self.block(other, host, span);
                self.at_host(other, self.now + Micros(span.0 / 4), move |cluster| {
                    cluster.block(other, host, Micros(0));
                    cluster.disconnect(other, host);
                });
                "broken connections"
            }
            9 | 10 => {
                // Shortening a pause would let new events overtake those that wait for its end.
                self.hosts[host].paused_until = end.max(self.hosts[host].paused_until);
                "pauses"
            }
            11 | 12 => {
                self.hosts[host].stalled_until = end;
                "slow disks"
            }
            13 => {
                let files = self.hosts[host].files.clone();
                files.disk().is_full = true;
                self.at(end, move |_| files.disk().is_full = false);
                "full disks"
            }
            14 => {
                self.flaky_until = self.now + LONGEST_FAULT;
                "periods of lost frames and failing disks"
            }
            _ => {
                let successor = MemberSet::only(self.hosts[other].rank);
                self.at_host(host, self.now, move |cluster| {
                    cluster.input(host, |node, now| node.hand_over(now, successor));
                });
                "requests to transfer leadership"
            }
        }
    }

    /// Slowness, silence, and operators.
    fn disturb(&mut self, kind: u64, [host, other]: [usize; 2], span: Micros) -> &'static str {
        let end = self.now + span;
        match kind {
            // Reads under a lease trust the clock.
            0 if self.setup.settings.tuning.reads == Reads::Confirm => {
                let paused_until = &mut self.hosts[host].paused_until;
                let from = self.now.max(std::mem::replace(paused_until, end.max(*paused_until)));
                let process = self.process(host);
                process.started += end.since(from);
                "pauses with a stopped clock"
            }
            0 | 1 => {
                self.hosts[host].applies_from = end;
                "slow applies"
            }
            2 => {
                self.hosts[host].distance = self.about(Micros::from_millis(75));
                self.at(end, move |cluster| cluster.hosts[host].distance = Micros(0));
                "distant members"
            }
            3 => {
                self.silence(host, other);
                "silent connections"
            }
            4 => {
                self.terminate(host, span, self.now + Micros::from_seconds(1));
                "clean stops"
            }
            5 if self.one_in(2) => {
                self.back_up_and_restore(host);
                "backups restored"
            }
            5 => {
                self.force_new_cluster(host);
                "new clusters forced"
            }
            _ => {
                self.damage_files(host);
                "damaged files"
            }
        }
    }
}
