//! The theoretical minimum of messages, as all reports show it. The members count its parts, which
//! [`laconic_mvcc::measure::CostLowerBound`] defines.
//!
//! One member can count a minimum for messages that other members send, but each counts only the
//! messages that it sends itself. So a report must leave out the part of the minimum that its
//! missing members may have sent.

use std::collections::BTreeMap;

use laconic_history::counts::{Observation, Spent};
use laconic_mvcc::measure::Purpose;

/// A category of messages in the report: those that serve one need, such as reaching a quorum.
pub struct MessageCategory {
    pub name: &'static str,
    pub purposes: &'static [Purpose],
    pub minimum: fn(&Spent) -> u64,
    /// The benefit of the messages above the minimum, if the cluster sends them by choice.
    pub benefit: Option<&'static str>,
}

/// The categories of messages. Each purpose is in exactly one of them.
pub const MESSAGE_CATEGORIES: [MessageCategory; 6] = [
    MessageCategory {
        name: "reaching a quorum",
        purposes: &[Purpose::Write, Purpose::Confirm],
        minimum: |spent| spent.min_quorum_messages,
        benefit: Some(
            "A request leaves without waiting for others. With five or more voters, it also goes \
             to its followers side by side, and not along a chain. With four or more, a read at a \
             follower needs a quorum too, so that it depends on no clock.",
        ),
    },
    MessageCategory {
        name: "requests at followers",
        purposes: &[Purpose::Forward, Purpose::Ask],
        minimum: |spent| spent.min_follower_messages,
        benefit: Some(
            "A follower passes a request on without waiting for others. It also asks the leader \
             before it answers a new watcher, a progress request, or a read at a revision that it \
             lacks, so that these are exact.",
        ),
    },
    MessageCategory {
        name: "commit notices",
        purposes: &[Purpose::Notice],
        minimum: |spent| spent.min_notice_messages,
        benefit: Some(
            "A follower is at most 100 ms behind, for its serializable reads and its copy of the \
             data. It hears at once of changes near a watched key, and before a read. For that, it \
             tells the leader when its watchers change.",
        ),
    },
    MessageCategory {
        name: "heartbeats",
        purposes: &[Purpose::Heartbeat],
        minimum: |spent| spent.min_idle_messages,
        benefit: Some(
            "The failover goal has room for the election, and a late heartbeat causes none. A \
             longer --failover-goal needs fewer heartbeats.",
        ),
    },
    MessageCategory {
        name: "catching up",
        purposes: &[Purpose::CatchUp],
        minimum: |_| 0,
        benefit: Some(
            "A member that is behind gets what it lacks. A learner counts here even if it is up to \
             date: it gets heartbeats, and each entry and commit at once, until you promote or \
             remove it.",
        ),
    },
    MessageCategory {
        name: "elections and probes",
        purposes: &[Purpose::Election],
        minimum: |_| 0,
        benefit: None,
    },
];

/// The messages of the first category that a leader has exchanged with more followers than its
/// quorum needs.
pub struct Surplus {
    pub name: &'static str,
    pub spent: fn(&Spent) -> u64,
    pub benefit: &'static str,
}

pub const SURPLUSES: [Surplus; 2] = [
    Surplus {
        name: "spare followers",
        spent: |spent| spent.spare_messages,
        benefit: "Some answers were late, so the leader asked more followers than a quorum needs. \
                  A lost packet or a paused follower then delays no client. This ends after a calm \
                  period.",
    },
    Surplus {
        name: "third copies",
        spent: |spent| spent.third_copy_messages,
        benefit: "The links are long, so a follower answers its clients before the leader has \
                  heard from it. Both followers get each batch, so that such a write survives the \
                  loss of one disk.",
    },
];

/// The minimum of all messages in `spent`.
pub fn min_messages(spent: &Spent) -> u64 {
    MESSAGE_CATEGORIES.iter().map(|need| (need.minimum)(spent)).fold(0, u64::saturating_add)
}

/// A member is missing if it was observed for less than this share of the period.
const MIN_OBSERVED_SHARE: f64 = 0.9;
/// Members start and answer at slightly different times. A gap up to this length does not count as
/// missing.
const MAX_GAP_SECONDS: f64 = 1.0;

/// The voters of a cluster, and how many of them a report lacks.
#[derive(Clone, Copy, Debug)]
pub struct Coverage {
    /// How many members vote.
    pub voters: u64,
    /// How many voters the report lacks, for all or much of its period.
    pub missing_voters: u64,
}

impl Coverage {
    /// The coverage of the cluster that `leader` knows. `lengths` has the seconds for which each
    /// rank was observed.
    pub fn of(leader: Option<&Observation>, lengths: &BTreeMap<u8, f64>) -> Coverage {
        let period = lengths.values().copied().fold(0.0, f64::max);
        let enough = (period * MIN_OBSERVED_SHARE).min(period - MAX_GAP_SECONDS);
        let is_missing = |rank: &&u8| lengths.get(rank).is_none_or(|length| *length < enough);
        let members = leader.into_iter().flat_map(|one| &one.members);
        let voters = members.filter(|(_, peer)| !peer.is_learner).map(|(rank, _)| rank);
        Coverage {
            voters: voters.clone().count() as u64,
            missing_voters: voters.filter(is_missing).count() as u64,
        }
    }

    /// Lowers the minimums in `spent` to what the members in the report cannot have avoided. The
    /// minimums of bytes stay, because each member counts only its own.
    pub fn limit(self, spent: &mut Spent) {
        if self.missing_voters == 0 {
            return;
        }
        let quorum = self.voters / 2 + 1;
        // Assume that the missing members made some of each commit's fsyncs, but count at least one
        // per commit, because a leader always syncs.
        let syncing = quorum.saturating_sub(self.missing_voters).max(1);
        spent.min_syncs = spent.min_syncs / quorum * syncing;
        // One of the messages of each quorum round is a follower's reply, which a missing member
        // may have sent.
        spent.min_quorum_messages = spent.min_quorum_messages / quorum * (quorum - 1);
        // Up to half of these messages are answers of a leader, which may be the missing member.
        spent.min_follower_messages = spent.min_follower_messages.div_ceil(2);
        // Followers count the minimum of commit notices, but the leader sends the notices.
        spent.min_notice_messages = 0;
        // The minimum is halved, because up to half of the idle messages are replies of followers,
        // and the report may lack those followers.
        spent.min_idle_messages = spent.min_idle_messages.div_ceil(2);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_leaves_out_what_its_missing_members_may_have_paid() {
        let limited = |voters, missing_voters, quorum: u64| {
            let mut spent = Spent {
                min_syncs: 10 * quorum,
                min_quorum_messages: 10 * quorum,
                min_follower_messages: 20,
                ..Spent::default()
            };
            Coverage { voters, missing_voters }.limit(&mut spent);
            [spent.min_syncs, spent.min_quorum_messages, spent.min_follower_messages]
        };
        assert_eq!(limited(3, 0, 2), [20, 20, 20]);
        assert_eq!(limited(3, 1, 2), [10, 10, 10]);
        assert_eq!(limited(5, 1, 3), [20, 20, 10]);
        assert_eq!(limited(5, 4, 3), [10, 20, 10]);

        let mut spent = Spent { min_notice_messages: 7, min_idle_messages: 6, ..Spent::default() };
        assert_eq!(min_messages(&spent), 13);
        Coverage { voters: 3, missing_voters: 1 }.limit(&mut spent);
        assert_eq!(min_messages(&spent), 3);
    }
}
