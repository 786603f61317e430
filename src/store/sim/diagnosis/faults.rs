//! Faults whose cause and place are known.

use std::fmt;

use laconic_campaign::random_stream::RandomStream;
use laconic_raft::Micros;
use strum::VariantArray;

use crate::cluster::Cluster;

/// The period of a simulated CPU quota: a throttled process gets to run once in each period.
const QUOTA_PERIOD: Micros = Micros::from_millis(200);

#[derive(Clone, Copy, Debug, PartialEq, Eq, VariantArray)]
pub enum Fault {
    Crash,
    PowerLoss,
    Pause,
    Throttling,
    DiskStall,
    SlowDisk,
    SlowApply,
    MemberCutOff,
    LinkCut,
    LinkCutOneWay,
    SilentConnection,
    Distance,
}

/// All faults. Those that can also hit a single-member cluster come first.
const FAULTS: &[Fault] = Fault::VARIANTS;
const SINGLE_MEMBER_FAULT_COUNT: usize = 7;

impl Fault {
    pub fn draw(random: &mut RandomStream, members: u64) -> Fault {
        let possible = if members == 1 { &FAULTS[..SINGLE_MEMBER_FAULT_COUNT] } else { FAULTS };
        *random.pick(possible).expect("there are faults")
    }

    pub fn draw_length(self, random: &mut RandomStream) -> Micros {
        let is_lasting = matches!(self, Fault::Throttling | Fault::SlowDisk | Fault::Distance);
        let least = if is_lasting { 4_000_000 } else { 500_000 };
        Micros(least + random.below(8_000_000))
    }

    pub const fn name(self) -> &'static str {
        match self {
            Fault::Crash => "crash",
            Fault::PowerLoss => "power loss",
            Fault::Pause => "pause",
            Fault::Throttling => "throttling",
            Fault::DiskStall => "disk stall",
            Fault::SlowDisk => "slow disk",
            Fault::SlowApply => "slow apply",
            Fault::MemberCutOff => "member cut off",
            Fault::LinkCut => "link cut",
            Fault::LinkCutOneWay => "link cut one way",
            Fault::SilentConnection => "silent connection",
            Fault::Distance => "distance",
        }
    }
}

/// A fault that was injected, with its place and time.
#[derive(Clone, Debug)]
pub struct InjectedFault {
    pub fault: Fault,
    /// The affected host, or both ends of an affected link.
    pub hosts: Vec<usize>,
    pub at: Micros,
    pub length: Micros,
    pub was_leader: bool,
}

impl fmt::Display for InjectedFault {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let InjectedFault { fault, hosts, at, length, was_leader } = self;
        let role = if *was_leader { "the leader" } else { "a follower" };
        write!(out, "{at} {} for {length} s at {hosts:?}, {role}", fault.name())
    }
}

impl Cluster {
    /// Injects `fault`, half of the time at the leader. `None`: too few members run for it.
    pub(super) fn inject_recorded_fault(
        &mut self,
        fault: Fault,
        length: Micros,
    ) -> Option<InjectedFault> {
        let any = self.any_running()?;
        let host = self.leader().filter(|_| self.one_in(2)).unwrap_or(any);
        let mut others = self.running();
        others.retain(|other| *other != host);
        let other = self.random.pick(&others).copied();
        let was_leader = self.leader() == Some(host);
        let end = self.now + length;
        let mut hosts = vec![host];
        match fault {
            Fault::Crash => self.crash(host, false, length),
            Fault::PowerLoss => {
                self.crash(host, true, length);
                self.lose_unsynced_history(host, end);
            }
            Fault::Pause => self.pause_at_least(host, length),
            Fault::Throttling => self.throttle(host, end),
            Fault::DiskStall => self.hosts[host].stalled_until = end,
            Fault::SlowDisk => {
                self.hosts[host].sync_delay =
                    self.random_time_up_to_double(Micros::from_millis(100));
                self.at(end, move |cluster| cluster.hosts[host].sync_delay = Micros(0));
            }
            Fault::SlowApply => self.hosts[host].apply_stalled_until = end,
            Fault::MemberCutOff => self.partition(&[host], length),
            Fault::LinkCut | Fault::LinkCutOneWay => {
                hosts.push(other?);
                self.block(host, other?, length);
                if fault == Fault::LinkCut {
                    self.block(other?, host, length);
                }
            }
            Fault::SilentConnection => {
                hosts.push(other?);
                self.black_hole_connection(host, other?);
            }
            Fault::Distance => {
                self.hosts[host].extra_network_delay =
                    self.random_time_up_to_double(Micros::from_millis(75));
                self.at(end, move |cluster| cluster.hosts[host].extra_network_delay = Micros(0));
            }
        }
        Some(InjectedFault { fault, hosts, at: self.now, length, was_leader })
    }

    /// Pauses `host` for `length`, unless it is already paused for longer. Shortening a pause would
    /// let new events overtake those that wait for its end.
    fn pause_at_least(&mut self, host: usize, length: Micros) {
        if self.hosts[host].paused_until < self.now + length {
            self.starve(host, length);
        }
    }

    fn throttle(&mut self, host: usize, end: Micros) {
        if self.now + QUOTA_PERIOD <= end {
            if self.incarnation(host).is_some() {
                self.pause_at_least(host, Micros(QUOTA_PERIOD.0 * 9 / 10));
            }
            self.at(self.now + QUOTA_PERIOD, move |cluster| cluster.throttle(host, end));
        }
    }
}
