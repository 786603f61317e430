//! Random faults. Each ends by itself.

use laconic_campaign::random_stream::RandomStream;
use laconic_raft::tuning::Reads;
use laconic_raft::{MemberSet, Micros};

use crate::cluster::Cluster;

pub const LONGEST_FAULT: Micros = Micros::from_seconds(8);

#[derive(Clone, Copy)]
enum Fault {
    Crash,
    PowerLoss,
    PowerLossOfAll,
    PairCutOff,
    MemberCutOff,
    DelayInOneDirection,
    BrokenConnection,
    Pause,
    SlowDisk,
    FullDisk,
    Flakiness,
    Transfer,
    PauseWithStoppedClock,
    SlowApply,
    Distance,
    SilentConnection,
    CleanStop,
    Recovery,
    Damage,
    BadPage,
    DestroyedFiles,
}

/// The faults to draw from. A fault that is listed twice is drawn twice as often.
const FAULTS: [Fault; 26] = [
    Fault::Crash,
    Fault::PowerLoss,
    Fault::PowerLoss,
    Fault::PowerLossOfAll,
    Fault::PairCutOff,
    Fault::MemberCutOff,
    Fault::MemberCutOff,
    Fault::DelayInOneDirection,
    Fault::BrokenConnection,
    Fault::Pause,
    Fault::Pause,
    Fault::SlowDisk,
    Fault::SlowDisk,
    Fault::FullDisk,
    Fault::Flakiness,
    Fault::Transfer,
    Fault::PauseWithStoppedClock,
    Fault::SlowApply,
    Fault::Distance,
    Fault::SilentConnection,
    Fault::CleanStop,
    Fault::Recovery,
    Fault::Damage,
    Fault::Damage,
    Fault::BadPage,
    Fault::DestroyedFiles,
];

impl Cluster {
    /// Delays all traffic from one host to another for `span`.
    pub fn block(&mut self, from: usize, to: usize, span: Micros) {
        let rank = self.hosts[to].rank.0;
        self.log_event(from, format_args!("cannot reach {rank} for {span} s"));
        self.blocked_until.insert((from, to), self.now + span);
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

    /// Cuts `host` off for `span`, so that it looks as if its process had ended.
    pub fn put_behind_firewall(&mut self, host: usize, span: Micros) {
        for other in (0..self.hosts.len()).filter(|other| *other != host) {
            self.reject(host, other, span);
            self.reject(other, host, span);
        }
    }

    /// Injects the fault that `seed` describes. The fault has its own random stream, so it stays
    /// the same when a failing case is shrunk.
    pub fn inject_fault(&mut self, seed: u64) {
        let shared = std::mem::replace(&mut self.random, RandomStream::new(seed, "fault", 0));
        self.inject_any_fault();
        self.random = shared;
    }

    /// Half of the faults are aimed at the leader.
    fn inject_any_fault(&mut self) {
        let Some(any) = self.any_running() else { return };
        let Some(other) = self.any_running() else { return };
        let host = self.leader().filter(|_| self.one_in(2)).unwrap_or(any);
        // Short faults are the common ones, and they overlap less.
        let span = Micros(self.random.below(LONGEST_FAULT.0) >> (2 * self.random.below(3)));
        let fault = FAULTS[self.random.below(FAULTS.len() as u64) as usize];
        let name = self.inject(fault, host, other, span);
        self.log_event(host, format_args!("fault for {span} s: {name}"));
        self.count(name);
    }

    /// Injects a fault at `host`, or between `host` and `other`. Returns the name of the fault's
    /// counter.
    fn inject(&mut self, fault: Fault, host: usize, other: usize, span: Micros) -> &'static str {
        let end = self.now + span;
        match fault {
            Fault::Crash | Fault::PowerLoss => {
                self.crash(host, matches!(fault, Fault::PowerLoss), span);
                "crashes"
            }
            Fault::PowerLossOfAll => self.cut_all_power(span),
            Fault::PairCutOff => {
                self.partition(&[host, other], span);
                "partitions"
            }
            Fault::MemberCutOff => {
                if self.one_in(2) {
                    self.put_behind_firewall(host, span);
                } else {
                    self.partition(&[host], span);
                }
                "partitions"
            }
            Fault::DelayInOneDirection => {
                self.block(host, other, span);
                "delays in one direction"
            }
            Fault::BrokenConnection => self.break_connection(other, host, span),
            Fault::Pause => {
                self.pause(host, end);
                "pauses"
            }
            Fault::SlowDisk => {
                self.hosts[host].stalled_until = end;
                "slow disks"
            }
            Fault::FullDisk => self.fill_disk(host, end),
            Fault::Flakiness => {
                self.flaky_until = self.now + LONGEST_FAULT;
                "periods of lost frames and failing disks"
            }
            Fault::Transfer => self.request_transfer(host, other),
            // Lease reads are unsafe if a clock stops, so runs with lease reads get another fault
            // instead.
            Fault::PauseWithStoppedClock if self.setup.settings.tuning.reads == Reads::Confirm => {
                self.pause_with_stopped_clock(host, end)
            }
            Fault::PauseWithStoppedClock | Fault::SlowApply => {
                self.hosts[host].apply_stalled_until = end;
                "slow applies"
            }
            Fault::Distance => {
                self.hosts[host].extra_network_delay =
                    self.random_time_up_to_double(Micros::from_millis(75));
                self.at(end, move |cluster| cluster.hosts[host].extra_network_delay = Micros(0));
                "distant members"
            }
            Fault::SilentConnection => {
                self.black_hole_connection(host, other);
                "silent connections"
            }
            Fault::CleanStop => {
                self.terminate(host, span, self.now + Micros::from_seconds(1));
                "clean stops"
            }
            Fault::BadPage => {
                self.damage_page_at_rest(host, span);
                "bad bits and pages"
            }
            Fault::DestroyedFiles => self.lose_files(host, span),
            // An operator would not recover a cluster from an already damaged member, so that
            // member gets more damage instead.
            Fault::Recovery | Fault::Damage if self.damaged_host == Some(host) => {
                self.lose_files(host, span)
            }
            Fault::Recovery => self.recover_from(host),
            Fault::Damage => {
                self.damage_files(host);
                "damaged files"
            }
        }
    }

    fn lose_files(&mut self, host: usize, down: Micros) -> &'static str {
        self.destroy_files(host, down);
        "attempts to destroy files"
    }

    fn cut_all_power(&mut self, longest: Micros) -> &'static str {
        for host in self.running() {
            let down = Micros(self.random.below(longest.0));
            self.crash(host, true, down);
        }
        "crashes of all members"
    }

    /// Stalls and then breaks the connection, so that frames on the next connection overtake those
    /// still in flight on this one.
    fn break_connection(&mut self, from: usize, to: usize, span: Micros) -> &'static str {
        self.block(from, to, span);
        self.at_host(from, self.now + Micros(span.0 / 4), move |cluster| {
            cluster.block(from, to, Micros(0));
            cluster.disconnect(from, to);
        });
        "broken connections"
    }

    /// Pauses `host` until `until`. A pause is never shortened, because new events would then
    /// overtake those that wait for its end.
    pub fn pause(&mut self, host: usize, until: Micros) {
        let paused_until = &mut self.hosts[host].paused_until;
        *paused_until = until.max(*paused_until);
    }

    fn pause_with_stopped_clock(&mut self, host: usize, until: Micros) -> &'static str {
        let from = self.now.max(self.hosts[host].paused_until);
        self.pause(host, until);
        // A process's clock counts from its start time, so moving that time forward hides the pause
        // from it.
        self.process(host).started_at += until.since(from);
        "pauses with a stopped clock"
    }

    fn fill_disk(&mut self, host: usize, until: Micros) -> &'static str {
        let files = self.hosts[host].files.clone();
        files.disk().is_full = true;
        self.at(until, move |_| files.disk().is_full = false);
        "full disks"
    }

    fn request_transfer(&mut self, from: usize, to: usize) -> &'static str {
        let successor = MemberSet::only(self.hosts[to].rank);
        self.at_host(from, self.now, move |cluster| {
            cluster.input(from, |node, now| node.hand_over(now, successor));
        });
        "requests to transfer leadership"
    }

    fn recover_from(&mut self, host: usize) -> &'static str {
        if self.one_in(2) {
            self.back_up_and_restore(host);
            "backups restored"
        } else {
            self.force_new_cluster(host);
            "new clusters forced"
        }
    }
}
