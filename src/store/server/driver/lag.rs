//! How far the followers are behind. Acknowledgements do not show that: a follower outside the
//! quorum answers few appends (rule R47), and a new leader has no answer from one that is down.

use laconic_mvcc::state::RANKS;
use laconic_raft::{Event, Index, Kind, Member, Raft, To, Why};
use laconic_records::Fact;

/// For each follower, the last entry that was sent to it while it seemed alive.
#[derive(Default)]
pub struct FollowerLags {
    last_sent: [Index; RANKS],
}

impl FollowerLags {
    pub fn record(&mut self, fact: &Fact, raft: &Raft, is_connected: impl Fn(Member) -> bool) {
        match *fact {
            // A new leader assumes that each follower lacks only the entries of the new term, until
            // the follower reports otherwise.
            Fact::State(Event::BecameLeader { opened, .. }) => {
                self.last_sent.fill(opened.saturating_sub(1));
            }
            Fact::Sent {
                to: To::Member(to),
                kind: Kind::Append,
                first,
                entries: entries @ 1..,
                ..
            } if is_connected(to) && raft.followers().any(|it| it.member == to && !it.suspect) => {
                self.last_sent[to.rank()] = first + u64::from(entries) - 1;
            }
            Fact::Received { from, kind: Kind::AppendReply, why: Why::Reject(_), .. } => {
                self.last_sent[from.rank()] = 0;
            }
            _ => {}
        }
    }

    /// Each follower of this leader, and how many entries it lacks.
    pub fn of(&self, raft: &Raft) -> impl Iterator<Item = (Member, u64)> {
        raft.followers().map(|follower| {
            let held = follower.matched.max(self.last_sent[follower.member.rank()]);
            (follower.member, raft.log().last_index().saturating_sub(held))
        })
    }
}
