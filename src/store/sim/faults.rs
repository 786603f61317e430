//! Random faults. Each ends by itself.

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

    /// Half of the faults are aimed at the leader.
    pub fn inject_fault(&mut self) {
        let (Some(any), Some(other)) = (self.any_running(), self.any_running()) else { return };
        let host = self.leader().filter(|_| self.one_in(2)).unwrap_or(any);
        let span = Micros(self.random.below(LONGEST_FAULT.0) >> (2 * self.random.below(3)));
        let end = self.now + span;
        let name = match self.random.below(16) {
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
                let disk = self.hosts[host].files.disk.clone();
                disk.borrow_mut().is_full = true;
                self.at(end, move |_| disk.borrow_mut().is_full = false);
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
        };
        self.note(host, format_args!("fault for {span} s: {name}"));
        self.count(name);
    }
}
