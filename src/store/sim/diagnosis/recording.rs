//! Records the members' histories in place of the server's sampler. The simulation has no kernel
//! statistics, so the diagnosis gets less evidence here than on a real machine.

use laconic_history::{
    AbsentMember, CompressedSlice, Event, Evidence, ExitKind, History, Link, MemberHistory,
    NodeReading, Period, Processor, Save, SaveSchedule, Slice, Usage, file,
};
use laconic_raft::Micros;

use crate::cluster::{Cluster, Host};
use crate::meters::Meters;

/// The Unix time at which a run begins.
pub const EPOCH: Micros = Micros::from_seconds(1_700_000_000);
const SECOND: u64 = 1_000_000;
const TICK: Micros = Micros::from_millis(20);
const SHORTEST_PAUSE: Micros = Micros::from_millis(15);
const LATENCY_GOAL: Micros = MemberHistory::DEFAULT_LATENCY_GOAL;
const QUOTA: u64 = 2 << 30;
/// What the kernel writes for one sync.
const SYNC_BYTES: u64 = 8_192;
/// `laconic doctor` waits this long for a member.
const DOCTOR_TIMEOUT: Micros = Micros::from_millis(300);

pub fn name_of(host: usize) -> String {
    format!("m{host}")
}

impl Cluster {
    fn meters(&mut self, host: usize) -> &mut Meters {
        self.process(host).meters.as_mut().expect("this run keeps histories")
    }

    /// Starts the history of a process that has just started.
    pub fn begin_history(&mut self, host: usize) {
        let stored = file::decode(&self.hosts[host].history_file);
        let mut usage = Usage::new(LATENCY_GOAL);
        let number = self.process(host).incarnation;
        let history = History::new(stored.slices);
        let after = if number == 1 { ExitKind::Never } else { history.last_exit() };
        usage.record(self.now, Event::Started { after, number, memory_kills: None });
        let others = (0..self.hosts.len()).filter(|other| *other != host);
        let meters = Meters {
            usage,
            links: others.map(|other| (other, Default::default())).collect(),
            schedule: SaveSchedule::new(stored.intact_bytes.filter(|bytes| *bytes > 0)),
            history,
            sampled_at: self.now,
            ..Meters::default()
        };
        self.process(host).meters = Some(meters.into());
        self.tick(host, self.now);
    }

    /// Cuts a random part of the unsynced end off the history file of `host`, as a power loss does.
    /// The machine stays off until `until`.
    pub(super) fn lose_unsynced_history(&mut self, host: usize, until: Micros) {
        let Host { history_file, synced_history_bytes, .. } = &mut self.hosts[host];
        let kept = self.random.below((history_file.len() - *synced_history_bytes) as u64 + 1);
        history_file.truncate(*synced_history_bytes + kept as usize);
        self.hosts[host].powered_off_until = until;
    }

    fn tick(&mut self, host: usize, due: Micros) {
        let now = self.now;
        let late = now.since(due);
        if late >= SHORTEST_PAUSE {
            let pause =
                Processor { paused_us: late.0, longest_pause_us: late.0, ..Default::default() };
            self.meters(host).pauses.merge(&pause);
        }
        self.update_link_meters(host);
        let clock = self.clock(host);
        let node = self.node(host);
        let has_caught_up = node.raft().trusted_leader().is_some() && node.raft().commit() > 0;
        if node.oldest_request_at().is_some_and(|at| clock.since(at).0 >= LATENCY_GOAL.0 / 2) {
            (0..self.hosts.len()).for_each(|to| self.probe(host, to));
        }
        let meters = self.meters(host);
        if has_caught_up && !std::mem::replace(&mut meters.is_ready, true) {
            meters.usage.record(now, Event::Ready);
        }
        if now.0 / SECOND > meters.sampled_at.0 / SECOND {
            self.sample(host);
        }
        let next = (now + TICK).min(Micros((now.0 / SECOND + 1) * SECOND));
        self.at_host(host, next, move |cluster| cluster.tick(host, next));
    }

    fn update_link_meters(&mut self, host: usize) {
        let now = self.now;
        for to in (0..self.hosts.len()).filter(|to| *to != host) {
            let is_open = self.link(host, to).peer.is_some();
            let is_refused =
                self.incarnation(to).is_none() && self.hosts[to].powered_off_until <= now;
            let (meter, was_open) = self.meters(host).links.entry(to).or_default();
            match (std::mem::replace(was_open, is_open), is_open) {
                (false, true) => meter.on_open(now),
                (true, false) => meter.on_closed(now),
                (false, false) => {
                    meter.on_down(now);
                    let timeouts = (!is_refused).into();
                    meter.add(&Link { refusals: is_refused.into(), timeouts, ..Link::default() });
                }
                (true, true) => {}
            }
        }
    }

    /// Sends a probe, which waits for the links in both directions and for both processes.
    pub(crate) fn probe(&mut self, host: usize, to: usize) {
        let now = self.now;
        let meter = self.process(host).meters.as_mut().and_then(|meters| meters.links.get_mut(&to));
        let is_sent = meter.is_some_and(|(meter, is_open)| *is_open && meter.begin_probe(now));
        if !is_sent {
            return;
        }
        let link = self.link(host, to);
        let Some(peer) = link.peer.filter(|_| !link.is_silent) else { return };
        if !self.is_running(peer) {
            return;
        }
        let asker = self.process_id(host).expect("a running member probes");
        let arrival = self.blocked_until(host, to) + self.latency(host, to);
        self.at_host(to, arrival, move |cluster| {
            let answered_at = cluster.blocked_until(to, host) + cluster.latency(to, host);
            cluster.at_host(host, answered_at, move |cluster| {
                if cluster.is_running(asker) && cluster.link(host, to).peer == Some(peer) {
                    let now = cluster.now;
                    cluster.meters(host).links.entry(to).or_default().0.on_receipt(now);
                }
            });
        });
    }

    fn measure(&mut self, host: usize) -> Slice {
        let now = self.now;
        let clock = self.clock(host);
        let reading = NodeReading::of(self.node(host), clock);
        let meters = self.meters(host);
        let period = Period::new(EPOCH + meters.sampled_at, EPOCH + now);
        meters.sampled_at = now;
        let mut slice = meters.usage.take_slice(period, EPOCH);
        slice.links = meters.links.iter_mut().map(|(to, it)| (*to as u8, it.0.take(now))).collect();
        reading.fill(&meters.last_node_reading, QUOTA, &mut slice);
        meters.last_node_reading = reading;
        slice.spent.bytes_written = slice.spent.log_syncs * SYNC_BYTES;
        let sent_bytes = slice.sent.iter().map(|row| row.bytes).sum();
        slice.links.values_mut().for_each(|link| link.sent_bytes = sent_bytes);
        slice.syncs = meters.syncs.take(now);
        slice.applying = meters.apply_jobs.take(now);
        slice.processor = std::mem::take(&mut meters.pauses);
        slice
    }

    fn sample(&mut self, host: usize) {
        let slice = self.measure(host);
        slice.links_to_probe(LATENCY_GOAL).for_each(|to| self.probe(host, to.into()));
        let state = self.state_of(host);
        let meters = self.meters(host);
        meters.history.push(CompressedSlice::of(&slice));
        meters.schedule.add(slice);
        let (records, is_rewrite) = match meters.schedule.take_due_save() {
            None => return,
            Some(Save::Append(slices)) => (file::encode(&state, &slices), false),
            Some(Save::Rewrite) => (file::encode(&state, meters.history.since(Micros(0))), true),
        };
        let Host { history_file, synced_history_bytes, .. } = &mut self.hosts[host];
        if is_rewrite {
            history_file.clear();
            *synced_history_bytes = records.len();
        }
        history_file.extend(&records);
        let size = history_file.len() as u64;
        self.meters(host).schedule.on_saved(records.len() as u64, Some(size));
    }

    fn state_of(&mut self, host: usize) -> MemberHistory {
        let mut state = self.meters(host).last_node_reading.observation.without_counts();
        for (rank, peer) in &mut state.members {
            peer.name = name_of((*rank).into());
        }
        let now = EPOCH + self.now;
        MemberHistory { state, latency_goal: LATENCY_GOAL, now, ..Default::default() }
    }

    /// What `laconic doctor` gets now.
    pub(super) fn evidence(&mut self) -> Evidence {
        let mut evidence = Evidence { is_live: true, ..Evidence::default() };
        let began = self.now;
        for host in 0..self.hosts.len() {
            let resumes_at = self.hosts[host].paused_until.max(self.now);
            if resumes_at <= began + DOCTOR_TIMEOUT {
                self.run_for(resumes_at.since(self.now) + Micros(1));
            }
            if self.incarnation(host).is_none() || self.hosts[host].paused_until > self.now {
                evidence
                    .absent
                    .push(AbsentMember { rank: host as u8, reason: "it does not answer".into() });
                continue;
            }
            // Run one more turn first: a request that has just finished is not counted until the
            // turn that answers it.
            self.turn(host);
            let now = self.now;
            if now > self.meters(host).sampled_at {
                self.sample(host);
            }
            let slices =
                self.meters(host).history.since(Micros(0)).iter().map(CompressedSlice::unpack);
            let slices = slices.collect();
            evidence.members.push(MemberHistory { slices, ..self.state_of(host) });
        }
        evidence
    }
}
