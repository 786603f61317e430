//! Transfers leadership to a member that would serve the clients faster, and undoes a transfer that
//! has harmed them (rule R92).

use std::collections::BTreeMap;

use laconic_raft::tuning::Reads;
use laconic_raft::{Member, MemberSet, Micros};

use super::Node;
use super::action::{Action, PlacementEvent};
use crate::control::{
    LeaderSearch, MAX_PADDING, PingSurvey, ProtocolOptions, RequestKind, SearchStep,
    TransferOutcome, commit_time,
};
use crate::frame::{Body, LatencyGain, SurveyReport, SurveyStep, TransferReason};

impl Node {
    /// The search of a leader that is elected now.
    pub(super) fn new_search(&self) -> LeaderSearch {
        let mut search = LeaderSearch::new(self.now);
        let me = u32::from(self.origin.member.0);
        if let Some(transfer_reason) = self.placement.transfer_reason.filter(|it| it.to == me) {
            search.is_pinned = transfer_reason.gain.is_none();
        }
        search
    }

    /// Takes the next step in the search for a better leader. Heartbeats wake the leader for that.
    pub(super) fn search_for_better_leader(&mut self) {
        let now = self.now;
        if !self.leadership.leader_search.is_due(now) {
            return;
        }
        let followers = self.other_voters();
        let voters = followers.len() + 1;
        if !self.may_transfer_leadership()
            || !self.usual_commit_time().is_some_and(LeaderSearch::may_gain)
        {
            return self.leadership.leader_search.postpone(now, voters);
        }

        // If all followers are late, the cause is probably this leader's own link.
        let late = self.leadership.spare_followers.recently_late_followers();
        let unfit = if followers.is_subset_of(late) { MemberSet::EMPTY } else { late };
        let protocol = ProtocolOptions {
            has_read_lease: self.settings.tuning.reads == Reads::Lease,
            has_early_commits: self.settings.has_early_commits,
        };

        match self.leadership.leader_search.next_step(now, self.origin.member, protocol, unfit) {
            SearchStep::Survey if self.has_busy_links() => {}
            SearchStep::Survey => {
                let number = self.leadership.leader_search.begin_survey(now, followers);
                self.ping_voters(number, 0);
            }
            SearchStep::TestBandwidth { member, padding } => {
                let number = self.leadership.leader_search.begin_survey(now, followers);
                self.send(member, Body::Survey(number, SurveyStep::TestBandwidth { padding }));
            }
            SearchStep::TransferLeadership { to, gain } => {
                self.leadership.leader_search.postpone(now, voters);
                self.transfer_for_latency(to, gain);
            }
            SearchStep::KeepLeadership => self.leadership.leader_search.postpone(now, voters),
            SearchStep::LowBandwidth => {
                // Each bandwidth test briefly saturates the candidate's links, so begin a cooldown
                // before the next one.
                self.leadership.leader_search.postpone(now, voters);
                self.placement.begin_cooldown(now, self.placement.next_cooldown());
            }
        }
    }

    /// How long this leader's commits take; `None` until it has timed all its followers.
    fn usual_commit_time(&self) -> Option<Micros> {
        let trips = self.other_voters().iter().map(|member| self.timers.round_trip(member));
        commit_time(self.timers.sync_time(), trips.collect::<Option<_>>()?)
    }

    fn may_transfer_leadership(&self) -> bool {
        let is_upgraded =
            |member: Member| self.leadership.follower_sync_times[member.rank()].is_some();
        self.settings.has_leader_placement
            && !self.placement.is_in_cooldown(self.now)
            && self.leadership.handover.is_none()
            && self.raft.leads_healthy_cluster()
            && self.other_voters().iter().all(is_upgraded)
    }

    /// Whether a ping would be queued behind appends. Any other leader would have such a queue too,
    /// so the ping would make this leader look too slow.
    fn has_busy_links(&self) -> bool {
        let log = self.raft.log();
        let in_flight = log.encoded_bytes(self.raft.commit() + 1, log.last_index());
        in_flight > self.settings.tuning.batch_most_bytes
    }

    fn transfer_for_latency(&mut self, to: Member, gain: LatencyGain) {
        let pause = self.placement.next_cooldown();
        let transfer_reason =
            TransferReason { to: to.0.into(), gain: Some(gain), cooldown_us: pause.0 };
        self.placement.on_transfer_reason(self.now, self.origin.member, transfer_reason);
        self.outbox.push(Action::Placement(PlacementEvent::TransferStarted { to, gain }));
        self.begin_handover(MemberSet::only(to), Some(transfer_reason));
    }

    fn ping_voters(&mut self, number: u64, padding: u64) {
        let others = self.other_voters();
        self.placement.survey = PingSurvey::new(self.now, (self.raft.term(), number), others);
        for member in others.iter() {
            self.send(member, Body::Survey(number, SurveyStep::Ping { padding }));
        }
    }

    /// Handles a step of the survey that has this `number` in the present term.
    pub(super) fn on_survey(&mut self, from: Member, number: u64, step: SurveyStep) {
        let is_from_leader = self.raft.leader() == Some(from);
        match step {
            SurveyStep::Ping { .. } => {
                self.send(from, Body::Survey(number, SurveyStep::Pong(self.timers.sync_time())));
                // A member that does not want to lead still reports its clients' latency.
                if is_from_leader {
                    self.ping_voters(number, 0);
                }
            }
            SurveyStep::TestBandwidth { padding } if is_from_leader => {
                self.ping_voters(number, padding.min(MAX_PADDING));
            }
            SurveyStep::TestBandwidth { .. } => {}
            SurveyStep::Pong(_) => {
                let name = (self.raft.term(), number);
                if let Some(round_trips_us) = self.placement.survey.on_pong(self.now, name, from) {
                    self.report(number, round_trips_us);
                }
            }
            SurveyStep::Report(report) => {
                self.leadership.leader_search.on_report(number, from, report)
            }
            SurveyStep::LatencyRegression => self.revert_transfer(from),
        }
    }

    fn offers_to_lead(&self) -> bool {
        let has_working_disk = !self.is_stalled(self.now) && !self.writer.has_lost_directory();
        self.settings.has_leader_placement
            && has_working_disk
            && self.placement.is_eligible(self.now)
    }

    fn report(&mut self, number: u64, round_trips_us: BTreeMap<u32, u64>) {
        let mut report = SurveyReport {
            round_trips_us,
            sync_us: self.timers.sync_time().0,
            reads: self.placement.clients.take_count(RequestKind::Read),
            writes: self.placement.clients.take_count(RequestKind::Write),
            offers_to_lead: self.offers_to_lead(),
        };

        // A leader's pings can be delayed behind its appends, as those of any other leader would
        // be. To compare fairly, report the usual round trip if that is lower.
        if self.raft.is_leader() {
            for (rank, time_us) in &mut report.round_trips_us {
                let usual = self.timers.round_trip(Member(*rank as u8));
                *time_us = usual.map_or(*time_us, |usual| usual.0.min(*time_us));
            }
        }
        self.send_to_leader(number, SurveyStep::Report(report));
    }

    fn send_to_leader(&mut self, number: u64, step: SurveyStep) {
        match self.raft.leader() {
            Some(leader) if leader == self.origin.member => self.on_survey(leader, number, step),
            Some(leader) => self.send(leader, Body::Survey(number, step)),
            None => {}
        }
    }

    /// Records the latency of a finished request of this member's clients. After a leadership
    /// transfer, the latency shows whether the transfer has helped.
    pub(super) fn evaluate_placement(&mut self, kind: RequestKind, took: Micros) {
        self.placement.clients.on_request(kind, took);
        if self.raft.leader().and_then(|it| self.placement.transfer_on_trial(it)).is_none() {
            return;
        }

        match self.placement.clients.evaluate_transfer(self.now, kind, took) {
            Some(TransferOutcome::Measured { before, after }) => {
                self.outbox.push(Action::Placement(PlacementEvent::TransferMeasured {
                    kind,
                    before,
                    after,
                }));
            }
            // A report of a regression belongs to no survey, and surveys are numbered from 1.
            Some(TransferOutcome::Slower) => self.send_to_leader(0, SurveyStep::LatencyRegression),
            None => {}
        }
    }

    /// Returns leadership to the former leader, because the clients of `harmed_member` have been
    /// slower since this member took over.
    fn revert_transfer(&mut self, harmed_member: Member) {
        let Some(last) = self.placement.transfer_on_trial(self.origin.member) else { return };
        let is_free =
            self.leadership.handover.is_none() && !self.leadership.leader_search.is_pinned;
        if !self.raft.is_leader() || !is_free || self.raft.has_stalled_disk(last.from) {
            return;
        }
        // Ignore a member with a small share of the load: its link may have got worse, and undoing
        // the transfer would harm the other clients.
        if !self.leadership.load_shares.has_major_share(harmed_member) {
            return;
        }

        // Try only once to give leadership back, because writes are blocked during each attempt.
        self.placement.end_trial();
        self.outbox.push(Action::Placement(PlacementEvent::TransferReverted {
            to: last.from,
            harmed_member,
        }));
        self.transfer_back(last.from);
    }
}
