//! Moves the lead to another member: for an operator, before a stop, or because that member would
//! commit faster (rules R54 and R92).

use laconic_raft::{Member, MemberSet, Micros, Successor};

use super::Node;
use super::action::{Action, PlacementNews};
use super::parts::Handover;
use crate::control::{Search, Survey, commit_time};
use crate::frame::{Body, Gain, Succession, SurveyStep};

impl Node {
    /// Transfers leadership to one of `candidates`, if this member leads. Writes wait until the
    /// successor has the whole log, but at most for an election timeout.
    pub fn hand_over(&mut self, now: Micros, candidates: MemberSet) {
        self.now = now;
        self.begin_handover(candidates, None);
    }

    /// Transfers leadership to the member that an operator has named. That member keeps the lead,
    /// even if another would be faster.
    pub fn move_leader(&mut self, now: Micros, to: Member) {
        self.now = now;
        if to == self.origin.member {
            self.leadership.search.is_pinned = true;
        } else {
            let succession = Succession { to: to.0.into(), gain: None, pause_us: 0 };
            self.begin_handover(MemberSet::only(to), Some(succession));
        }
    }

    fn begin_handover(&mut self, candidates: MemberSet, succession: Option<Succession>) {
        if self.raft.is_leader() {
            let until = self.now + self.settings.tuning.election_timeout_min();
            self.leadership.handover = Some(Handover { candidates, until, succession });
        }
    }

    pub(super) fn continue_handover(&mut self) {
        let Some(Handover { candidates, until, .. }) = self.leadership.handover else { return };
        let now = self.now;
        match self.drive(|raft, out| raft.prepare_successor(now, candidates, out)) {
            Successor::Ready => self.drive(|raft, out| raft.hand_over_to(now, candidates, out)),
            Successor::CatchingUp if now < until => {}
            Successor::CatchingUp | Successor::Unreachable => {
                self.leadership.handover = None;
                self.propose();
            }
        }
    }

    /// The search of a leader that is elected now.
    pub(super) fn new_search(&self) -> Search {
        let mut search = Search::new(self.now);
        let me = u32::from(self.origin.member.0);
        if let Some(succession) = self.placement.succession.filter(|it| it.to == me) {
            search.is_pinned = succession.gain.is_none();
            search.expected = succession.gain;
        }
        search
    }

    /// Takes the next step in the search for a faster leader. Heartbeats wake the leader for that.
    pub(super) fn place_lead(&mut self) {
        if !self.leadership.search.is_due(self.now) {
            return;
        }
        let followers = self.other_voters();
        let voters = followers.len() + 1;

        let usual = self.usual_commit_time();
        if let Some(measured) = usual
            && let Some(gain) = self.leadership.search.expected.take()
        {
            self.outbox.push(Action::Placement(PlacementNews::Measured { gain, measured }));
        }
        let Some(usual) = usual.filter(|it| Search::may_gain(*it) && self.may_move_lead()) else {
            return self.leadership.search.postpone(self.now, voters);
        };

        // If all followers are late, the cause is probably this leader's own link.
        let late = self.leadership.spares.unreliable();
        let unfit = if followers.is_subset_of(late) { MemberSet::EMPTY } else { late };
        let search = &mut self.leadership.search;
        if let Some((member, gain)) = search.end_survey(self.origin.member, usual, unfit) {
            search.postpone(self.now, voters);
            self.move_for_gain(member, gain);
        } else if search.is_in_vain() {
            search.postpone(self.now, voters);
        } else if !self.has_busy_links() {
            let number = self.leadership.search.begin_survey(self.now, followers);
            self.begin_survey(number);
        }
    }

    /// How long this leader's commits take; `None` until it has timed all its followers.
    fn usual_commit_time(&self) -> Option<Micros> {
        let trips = self.other_voters().iter().map(|member| self.timers.round_trip(member));
        commit_time(self.timers.sync(), trips.collect::<Option<_>>()?)
    }

    fn may_move_lead(&self) -> bool {
        let is_upgraded = |member: Member| self.leadership.syncs[member.rank()].is_some();
        self.settings.places_leader
            && !self.placement.is_paused(self.now)
            && self.leadership.handover.is_none()
            && self.raft.leads_healthy_cluster()
            && self.other_voters().iter().all(is_upgraded)
    }

    /// Whether a ping would wait behind entries. Any other leader would have that queue too.
    fn has_busy_links(&self) -> bool {
        let log = self.raft.log();
        let in_flight = log.encoded_bytes(self.raft.commit() + 1, log.last_index());
        in_flight > self.settings.tuning.batch_most_bytes
    }

    fn move_for_gain(&mut self, to: Member, gain: Gain) {
        let pause = self.placement.next_pause();
        let succession = Succession { to: to.0.into(), gain: Some(gain), pause_us: pause.0 };
        self.placement.on_succession(self.now, succession);
        self.outbox.push(Action::Placement(PlacementNews::Moving { to, gain }));
        self.begin_handover(MemberSet::only(to), Some(succession));
    }

    fn begin_survey(&mut self, number: u64) {
        let others = self.other_voters();
        self.placement.survey = Survey::new(self.now, (self.raft.term(), number), others);
        for member in others.iter() {
            self.send(member, Body::Survey(number, SurveyStep::Ping));
        }
    }

    /// Handles a step of the survey that has this `number` in the present term.
    pub(super) fn on_survey(&mut self, from: Member, number: u64, step: SurveyStep) {
        let own_sync = self.timers.sync();
        match step {
            SurveyStep::Ping => {
                self.send(from, Body::Survey(number, SurveyStep::Pong(own_sync)));
                if self.raft.leader() == Some(from) && self.offers_to_lead() {
                    self.begin_survey(number);
                }
            }
            SurveyStep::Pong(sync) => {
                let name = (self.raft.term(), number);
                let trips = self.placement.survey.on_pong(self.now, name, from, sync);
                if let Some(time) = trips.and_then(|trips| commit_time(own_sync, trips)) {
                    self.report_estimate(number, time);
                }
            }
            SurveyStep::Estimate(time) => self.leadership.search.on_estimate(number, from, time),
        }
    }

    fn offers_to_lead(&self) -> bool {
        let has_working_disk = !self.is_stalled(self.now) && !self.writer.has_lost_folder();
        self.settings.places_leader && has_working_disk && self.placement.is_fit(self.now)
    }

    fn report_estimate(&mut self, number: u64, time: Micros) {
        match self.raft.leader() {
            Some(leader) if leader == self.origin.member => {
                self.leadership.search.on_estimate(number, leader, time);
            }
            Some(leader) => self.send(leader, Body::Survey(number, SurveyStep::Estimate(time))),
            None => {}
        }
    }
}
