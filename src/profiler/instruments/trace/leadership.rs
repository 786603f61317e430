//! The top rows of a trace: who leads, and the elections.

use std::collections::BTreeSet;
use std::io::Write;

use laconic_raft::{Event, Member, Micros, Term};
use laconic_records::{Fact, Record, SIMULATOR};

use super::chrome::{ChromeFile, Slice};
use super::rows::{Part, Row, name_of};

/// The replica that leads the highest term.
#[derive(Clone, Copy, Debug)]
struct Leader {
    member: Member,
    term: Term,
    last_record_at: Micros,
}

/// The leader and the election of the moment.
#[derive(Debug)]
pub(super) struct Leadership {
    names: Vec<String>,
    leader_row: Row,
    election_row: Row,
    /// Whether a simulator records the crashes. Otherwise a leader is known to be alive only until
    /// its last record.
    knows_crashes: bool,
    leader: Option<Leader>,
    /// How far the leader's row is drawn.
    drawn_until: Micros,
    /// The replicas that ask for votes or pre-votes, and since when one of them does.
    candidates: BTreeSet<Member>,
    election_since: Option<Micros>,
}

impl Leadership {
    /// `names` has the replicas' names, by rank.
    pub fn begin<W: Write>(names: &[String], chrome: &mut ChromeFile<W>) -> Leadership {
        Leadership {
            names: names.to_vec(),
            leader_row: chrome.new_row(Part::Overview, "leader"),
            election_row: chrome.new_row(Part::Overview, "elections"),
            knows_crashes: false,
            leader: None,
            drawn_until: Micros(0),
            candidates: BTreeSet::new(),
            election_since: None,
        }
    }

    pub fn on_record<W: Write>(&mut self, record: &Record, chrome: &mut ChromeFile<W>) {
        let Record { at, source, fact } = *record;
        self.knows_crashes |= source == SIMULATOR;
        match fact {
            Fact::State(Event::BecamePreCandidate { .. } | Event::BecameCandidate { .. }) => {
                self.candidates.insert(source);
                self.election_since.get_or_insert(at);
            }
            Fact::State(Event::BecameLeader { term, .. }) => {
                self.on_elected(Leader { member: source, term, last_record_at: at }, chrome);
            }
            Fact::State(Event::LeaderHeard { .. }) => self.withdraw(at, source, chrome),
            Fact::State(Event::SteppedDown { .. }) => self.depose(at, source, chrome),
            Fact::Killed { member, .. } => {
                self.withdraw(at, member, chrome);
                self.depose(at, member, chrome);
            }
            Fact::Began { .. } => {
                self.withdraw(at, source, chrome);
                if let Some(crashed) = self.leader {
                    self.depose(crashed.last_record_at, source, chrome);
                }
            }
            _ => {}
        }
        if let Some(leader) = self.leader.as_mut().filter(|leader| leader.member == source) {
            leader.last_record_at = at;
        }
    }

    fn on_elected<W: Write>(&mut self, winner: Leader, chrome: &mut ChromeFile<W>) {
        // Late votes can elect a replica for a term that the others have left.
        if self.leader.is_some_and(|leader| leader.term > winner.term) {
            return self.withdraw(winner.last_record_at, winner.member, chrome);
        }
        let name = format!("{} wins term {}", name_of(&self.names, winner.member), winner.term);
        self.end_election(winner.last_record_at, name, chrome);
        self.draw_leader(winner.last_record_at, chrome);
        self.leader = Some(winner);
    }

    /// `member` no longer leads, if it did.
    fn depose<W: Write>(&mut self, at: Micros, member: Member, chrome: &mut ChromeFile<W>) {
        if let Some(leader) = self.leader.take_if(|leader| leader.member == member) {
            self.draw_term(leader, at, chrome);
        }
    }

    /// `member` is no longer a candidate, if it was one.
    fn withdraw<W: Write>(&mut self, at: Micros, member: Member, chrome: &mut ChromeFile<W>) {
        self.candidates.remove(&member);
        if self.candidates.is_empty() {
            self.end_election(at, "no winner".to_owned(), chrome);
        }
    }

    fn end_election<W: Write>(&mut self, at: Micros, name: String, chrome: &mut ChromeFile<W>) {
        self.candidates.clear();
        if let Some(since) = self.election_since.take() {
            chrome.period(self.election_row, since..at, &Slice::new("election", name));
        }
    }

    /// Draws the leader's row up to `at`.
    fn draw_leader<W: Write>(&mut self, at: Micros, chrome: &mut ChromeFile<W>) {
        match self.leader {
            Some(leader) if self.knows_crashes => self.draw_term(leader, at, chrome),
            Some(leader) => {
                self.draw_term(leader, leader.last_record_at, chrome);
                let name = format!("{} is silent", name_of(&self.names, leader.member));
                self.draw(name, at, chrome);
            }
            None => self.draw("no leader".to_owned(), at, chrome),
        }
    }

    fn draw_term<W: Write>(&mut self, leader: Leader, until: Micros, chrome: &mut ChromeFile<W>) {
        let name = format!("{} leads term {}", name_of(&self.names, leader.member), leader.term);
        self.draw(name, until, chrome);
    }

    fn draw<W: Write>(&mut self, name: String, until: Micros, chrome: &mut ChromeFile<W>) {
        chrome.period(self.leader_row, self.drawn_until..until, &Slice::new("leader", name));
        self.drawn_until = self.drawn_until.max(until);
    }

    /// Ends the run.
    pub fn finish<W: Write>(mut self, end: Micros, chrome: &mut ChromeFile<W>) {
        self.draw_leader(end, chrome);
        self.end_election(end, "no winner".to_owned(), chrome);
    }
}
