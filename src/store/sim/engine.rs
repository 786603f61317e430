//! Creates a cluster, and runs its events in the order of their times.

use laconic_campaign::random_stream::RandomStream;
use laconic_mvcc::api::MemberInfo;
use laconic_mvcc::state::Members;
use laconic_raft::Micros;

use crate::cluster::{Cluster, Event, Setup};
use crate::judge::Judge;
use crate::process::TURN_LENGTH;

impl Cluster {
    pub fn new(seed: u64, setup: Setup) -> Cluster {
        let founder = |id| MemberInfo { id, name: "founder".into(), ..MemberInfo::default() };
        let mut judge = Judge::default();
        judge.members = Members::initial((1..=setup.members).map(founder)).into();
        judge.drift = setup.drift;
        let mut cluster = Cluster {
            setup,
            random: RandomStream::new(seed, "store", 0),
            now: Micros(0),
            events: Default::default(),
            serial: 0,
            max_events: 300_000,
            turn_length: TURN_LENGTH,
            link_tick: Micros(0),
            timer_delay: Micros(0),
            size_factor: 1,
            hosts: Vec::new(),
            paths: Default::default(),
            round_trips: Default::default(),
            blocked_until: Default::default(),
            refused_until: Default::default(),
            reports_refusals: true,
            reads_back_until: Micros(0),
            flaky_until: Micros(0),
            read_time: Micros(0),
            host_being_removed: None,
            damaged_host: None,
            highest_written_index: 0,
            has_users: false,
            diagnosed_at: None,
            watches: Vec::new(),
            judge,
            last_reply: None,
            max_allowed_latency: Micros::NEVER,
            latency_stats: Default::default(),
            finished_requests: None,
            budget_events: Vec::new(),
            leader_changes: Vec::new(),
            costs_of_past_processes: Default::default(),
            counts: Default::default(),
            event_log: None,
        };
        cluster.start_new_members();
        cluster
    }

    pub fn at(&mut self, time: Micros, run: impl FnOnce(&mut Cluster) + 'static) {
        self.schedule(time, Event { owner: None, run: Box::new(run) });
    }

    /// Schedules an event in the process that runs on `host` now, if there is one.
    pub fn at_host(&mut self, host: usize, time: Micros, run: impl FnOnce(&mut Cluster) + 'static) {
        if let Some(process) = self.process_id(host) {
            self.schedule(time, Event { owner: Some(process), run: Box::new(run) });
        }
    }

    /// Calls `act` at random times until `end`, on average once per `gap`.
    pub fn repeat(&mut self, gap: Micros, end: Micros, act: fn(&mut Cluster)) {
        let time = self.now + Micros(self.random.below(2 * gap.0));
        if time < end {
            self.at(time, move |cluster| {
                act(cluster);
                cluster.repeat(gap, end, act);
            });
        }
    }

    fn schedule(&mut self, time: Micros, event: Event) {
        self.serial += 1;
        assert!(self.serial < self.max_events, "the members send messages without end");
        self.events.insert((time, self.serial), event);
    }

    pub fn run_for(&mut self, span: Micros) {
        self.run_until(span, |_| false);
    }

    /// Runs until `is_done`, but at most for `span`. Returns whether it is done.
    pub fn run_until(&mut self, span: Micros, is_done: impl Fn(&Cluster) -> bool) -> bool {
        let end = self.now + span;
        while !is_done(self) {
            let (turn_at, host) = self.next_turn().unwrap_or((Micros::NEVER, 0));
            self.now = turn_at.min(end);
            if let Some(next) = self.events.first_entry().filter(|next| next.key().0 < self.now) {
                let ((time, serial), event) = next.remove_entry();
                self.now = time;
                self.run_event(serial, event);
            } else if turn_at < end {
                self.turn(host);
            } else {
                return false;
            }
        }
        true
    }

    /// The earliest turn of any node, and its host.
    fn next_turn(&self) -> Option<(Micros, usize)> {
        let turns = self.hosts.iter().enumerate().filter_map(|(place, host)| {
            let turn_at = host.process.as_ref()?.turn_at;
            Some((turn_at.max(host.paused_until), place))
        });
        turns.min()
    }

    fn run_event(&mut self, serial: u64, event: Event) {
        if let Some(owner) = event.owner {
            if !self.is_running(owner) {
                return;
            }
            let paused_until = self.hosts[owner.host].paused_until;
            if self.now < paused_until {
                // Postpone the event until its process resumes. It keeps its serial number, so that
                // postponed events stay in order.
                self.events.insert((paused_until, serial), event);
                return;
            }
        }
        (event.run)(self);
    }
}
