//! One member of the store.
//!
//! The caller passes in everything that has arrived, calls [`Node::turn`], and performs the
//! returned actions. It reports back when a write, a save or a job has ended. The node does
//! no I/O itself (rule R64).
//!
//! Rules such as R45 are in `docs/internals/rules.md`. An *incarnation* is one start of a
//! member; released names call it a life.
//!
//! A [`Node`] is made of the types in `parts`. Each of them owns its state, and knows neither the
//! node nor the other parts. The files here connect them to each other and to the Raft core. A
//! write passes through these:
//!
//! 1. `clients` keeps it until it is answered, and passes it to the leader.
//! 2. `proposals` appends it to the leader's log.
//! 3. `persistence` writes the log, and holds back messages until that is safe.
//! 4. `apply` starts an [`ApplyJob`], and answers the client with its result.
//! 5. `commit_notices` tells the followers of its commit. On long links, `early_commits` lets a
//!    follower commit by itself.
//!
//! Beside that path:
//!
//! - `messages` receives and sends frames, and calls the core. `extensions` adds the store's
//!   fields.
//! - `leader` has a leader's other duties: reads, leases and membership.
//! - `handover` transfers leadership, and `placement` looks for a better leader.
//! - `snapshots` takes, sends and installs snapshots, and drops old entries.
//! - `value_repair` fetches copies of damaged values, and runs the scrub.
//! - `log_repair` closes a gap in a damaged log while there is no leader.
//! - `tuning` runs the controller, and `budget` lets it keep a budget.
//! - `users` lets reads of users and roles pass entries that take long to apply.

mod action;
mod apply;
mod budget;
mod clients;
mod commit_notices;
mod early_commits;
mod extensions;
mod handover;
mod leader;
mod log_repair;
mod messages;
mod names;
mod parts;
mod persistence;
mod placement;
mod proposals;
mod settings;
mod snapshots;
mod tuning;
mod users;
mod value_repair;

use laconic_raft::{Index, Input, Member, MemberSet, Micros, Raft, Term};
use laconic_records::Fact;

pub use crate::apply::{ApplyJob, ApplyResult, replay};
pub use crate::command::RequestId;
pub use action::{Action, PlacementEvent, TuningChange};
pub use settings::Settings;

use crate::command::Origin;
use crate::control::{LeaderPlacement, TimerController};
use crate::disk::{RecoveredState, may_reuse_incarnation};
use crate::measure::CostCounters;
use crate::state::{RANKS, State};
use parts::{
    Applier, DiskLag, EarlyCommitPermission, Leadership, Liveness, LogRepair, LogWriter, NodeStats,
    Outbox, Repairs, Requests, Scrub, SnapshotTransfers, Snapshotter, Subscription,
};

/// One member of the store.
#[derive(Debug)]
pub struct Node {
    origin: Origin,
    settings: Settings,
    /// The time of the latest input.
    now: Micros,
    raft: Raft,
    /// The applied state. Only a finished apply job or a leader's snapshot replaces it.
    state: State,
    /// No unapplied entry up to this index changes users or roles.
    auth_unchanged_through: Index,

    outbox: Outbox,
    requests: Requests,
    subscription: Subscription,
    writer: LogWriter,
    disk_lag: DiskLag,
    applier: Applier,
    snapshotter: Snapshotter,
    transfers: SnapshotTransfers,
    repairs: Repairs,
    log_repair: LogRepair,
    scrub: Scrub,
    /// The leader's state is empty unless this member leads, and begins anew with each term.
    leadership: Leadership,
    /// The gap between batches that the latest leader used. The next leader begins with the same
    /// gap (rule R85).
    last_batch_gap: Micros,
    /// Until when a leader's read lease may rely on this member's promises not to vote (rule R91).
    leased_until: Micros,
    liveness: Liveness,
    early_commit: Option<EarlyCommitPermission>,
    placement: LeaderPlacement,
    timers: TimerController,
    stats: NodeStats,
}

impl Node {
    /// Starts the member with rank `me`. `seed` must differ between starts.
    pub fn new(
        me: Member,
        settings: Settings,
        seed: u64,
        now: Micros,
        recovered: RecoveredState,
    ) -> Node {
        let RecoveredState { raft_state, state, incarnation, incarnations, replayed_log, .. } =
            recovered;
        let origin = Origin { member: me, incarnation };
        // If an earlier process may have had the same incarnation number, start the request IDs at
        // random. Otherwise one of its log entries could be taken for a request of this process
        // (rule R67).
        let requests = if may_reuse_incarnation(incarnation, raft_state.joined_in) {
            Requests::with_random_first_id(seed)
        } else {
            Requests::default()
        };
        let mut raft = Raft::restore(me, RANKS, settings.first_tuning(), seed, now, raft_state);
        raft.check_disk(incarnation, seed, incarnations);
        raft.manage();
        if let Some(loss) = recovered.loss {
            raft.recover_from(loss);
        }
        raft.begin_vote_restriction(now, recovered.has_dropped_torn_write);
        let mut snapshotter = Snapshotter::new(replayed_log);
        if recovered.lacks_parity {
            snapshotter.request_soon(&state.keys);
        }
        let mut outbox = Outbox::new(origin);
        let term = raft.term();
        outbox.record(now, Fact::Began { life: incarnation, term, last: raft.log().last_index() });
        let scrub = Scrub::new(now, settings.scrub_period, &state.keys, seed);
        let log_repair =
            LogRepair::new(now + settings.tuning.election_timeout_min(), raft.loss().is_some());
        // The disk does not show whether a read lease relies on the last promise not to vote, so
        // assume that one does.
        let leased_until = raft.status().promise_until;
        Node {
            origin,
            settings,
            now,
            raft,
            state,
            auth_unchanged_through: 0,
            outbox,
            requests,
            subscription: Subscription::default(),
            writer: LogWriter::new(term),
            disk_lag: DiskLag::default(),
            applier: Applier::default(),
            snapshotter,
            transfers: SnapshotTransfers::new(now),
            repairs: Repairs::new(seed),
            log_repair,
            scrub,
            leadership: Leadership::default(),
            last_batch_gap: Micros(0),
            leased_until,
            liveness: Liveness::default(),
            early_commit: None,
            placement: LeaderPlacement::default(),
            timers: TimerController::default(),
            stats: NodeStats::default(),
        }
    }

    /// The core.
    pub const fn raft(&self) -> &Raft {
        &self.raft
    }

    /// The applied state.
    pub const fn state(&self) -> &State {
        &self.state
    }

    /// The number of this start of the member.
    pub const fn incarnation(&self) -> u32 {
        self.origin.incarnation
    }

    /// This member's counts of messages, fsyncs and written bytes since its start.
    pub const fn costs(&self) -> &CostCounters {
        self.stats.costs()
    }

    /// Does all work that is due, and returns the actions since the last turn.
    pub fn turn(&mut self, now: Micros) -> Vec<Action> {
        self.now = now;
        self.allow_for_pauses();
        self.expire_requests();
        self.react_to_slow_write();
        self.run_tuning_controller();
        self.stats.count_idle_time(now, &self.raft, &self.settings);
        // The core's first tick can make this member the leader. The second pass then proposes the
        // waiting writes, and its tick sends them. Any further work has a deadline, and is done in
        // the next turn.
        for _ in 0..2 {
            self.dispatch_requests();
            self.run_leader_duties();
            if now >= self.raft.deadline() {
                self.step(Input::Wake);
            }
        }
        self.send_watched_topics();
        self.send_commit_notices();
        self.enforce_budget();
        self.repair();
        self.repair_log();
        self.commit_early();
        self.report_divergence();
        // A snapshot is taken before the next job starts, and before the decision to sync.
        self.take_snapshot_if_due();
        self.sync();
        self.save_snapshot_if_synced();
        self.start_apply_job();
        self.finish_reads();
        self.finish_auth_reads();
        self.check_disk_lag();
        self.assert_invariants();
        self.outbox.take_actions()
    }

    /// When to call [`Node::turn`] if nothing arrives.
    pub fn deadline(&self) -> Micros {
        let deadlines = [
            self.requests.deadline(&self.settings),
            self.held_reads_deadline(),
            self.leader_deadline(),
            self.writer.deadline(),
            self.stall_deadline(),
            self.applier.deadline(),
            self.snapshotter.deadline(self.now),
            self.repair_deadline(),
            self.log_repair_deadline(),
        ];
        deadlines.into_iter().fold(self.raft.deadline(), Micros::min)
    }

    /// Asserts the invariants between the node's parts. Each check takes constant time.
    fn assert_invariants(&self) {
        let applied = self.state.index;
        assert!(applied <= self.raft.commit(), "an uncommitted entry is applied");
        let dropped = self.raft.log().cleaned_through();
        assert!(dropped <= applied, "an entry is dropped before it is applied (rule R45)");
        let may_have_work = self.raft.is_leader();
        assert!(may_have_work || self.leadership.is_idle(), "a follower has a leader's work");
        let has_unapplied = applied < self.raft.commit();
        let is_applying = self.applier.is_busy() || self.applier.is_blocked();
        assert!(!has_unapplied || is_applying, "nothing applies the committed entries");
        self.requests.assert_consistent();
    }

    /// The other voters of the committed configuration.
    fn other_voters(&self) -> MemberSet {
        self.raft.configuration().voters.without(MemberSet::only(self.origin.member))
    }

    /// The term of the last applied entry.
    fn applied_term(&self) -> Term {
        self.raft.log().position(self.state.index).term
    }

    fn record(&mut self, fact: Fact) {
        self.outbox.record(self.now, fact);
    }
}
