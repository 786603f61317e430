//! Members that have lost their terms need an answer from every other member (rule R67). Two of
//! them would wait for each other for ever, and rightly so: they may have committed writes without
//! the others. So they tell the running members where their logs end, and learn each other's log
//! ends from those members. Then all can advise the one command that keeps the most data.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use laconic_history::counts::printable_in_full;
use laconic_raft::message::Position;
use prost::Message;

use crate::tasks::locked;

/// A waiting member is forgotten after this time without a call. It calls several times a second,
/// unless calls to others take their full time.
const WAITING_MEMBER_TIMEOUT: Duration = Duration::from_secs(30);

/// Where the readable part of a member's log ends. A log with a later end has all committed entries
/// of a log with an earlier end, so the fields compare in the right order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Message)]
pub struct LogEnd {
    #[prost(uint64, tag = "1")]
    term: u64,
    #[prost(uint64, tag = "2")]
    index: u64,
}

impl From<Position> for LogEnd {
    fn from(Position { term, index }: Position) -> LogEnd {
        LogEnd { term, index }
    }
}

impl fmt::Display for LogEnd {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "index {} of term {}", self.index, self.term)
    }
}

/// The status that a running member reports to a member that has lost its term.
#[derive(Clone, PartialEq, Message)]
pub struct PeerStatus {
    /// The end of the running member's log.
    #[prost(message, required, tag = "1")]
    pub end: LogEnd,
    #[prost(bool, tag = "2")]
    pub has_leader: bool,
    /// The log ends of the members that have lost their terms, by rank.
    #[prost(btree_map = "uint32, message", tag = "3")]
    pub waiting: BTreeMap<u32, LogEnd>,
}

/// The last call of a member that has lost its term.
struct LastHello {
    at: Instant,
    log_end: LogEnd,
    /// The advice that the member has last given the operator.
    advice: String,
}

/// The members that wait for their terms, as a running member knows them.
#[derive(Default)]
pub struct WaitingMembers(Mutex<BTreeMap<u32, LastHello>>);

impl WaitingMembers {
    /// The member with this `rank` has called. Its `advice` is logged if that is new.
    pub fn on_hello(&self, rank: u32, log_end: LogEnd, advice: Option<&str>) {
        let mut calls = locked(&self.0);
        let earlier = calls.remove(&rank).map(|call| call.advice).unwrap_or_default();
        let advice = advice.map_or(earlier.clone(), |text| printable_in_full(text.as_bytes()));
        if advice != earlier {
            tracing::error!("{advice}");
        }
        calls.insert(rank, LastHello { at: Instant::now(), log_end, advice });
    }

    /// The log ends of the waiting members that still call, by rank.
    pub fn log_ends(&self) -> BTreeMap<u32, LogEnd> {
        let mut calls = locked(&self.0);
        calls.retain(|_, call| call.at.elapsed() < WAITING_MEMBER_TIMEOUT);
        calls.iter().map(|(rank, call)| (*rank, call.log_end)).collect()
    }
}

/// The log end of one member, in a cluster in which several members have lost their terms.
pub struct MemberLog {
    pub name: String,
    pub id: u64,
    pub log_end: LogEnd,
    pub is_waiting: bool,
}

/// The advice that ends the wait of the members without a term. `members` are all members.
/// `has_leader` says whether the running ones have a leader.
pub fn advice(members: &[MemberLog], has_leader: bool) -> String {
    let waiting = Vec::from_iter(members.iter().filter(|party| party.is_waiting));
    let names = Vec::from_iter(waiting.iter().map(|party| &*party.name)).join(" and ");
    let cause = format!("{names} have lost their terms, and wait for each other");
    if has_leader {
        // Advise removing one of the waiting members, because the others then no longer need its
        // answer.
        let MemberLog { name, id, .. } = waiting.last().expect("several members wait");
        return format!(
            "{cause}. Run `etcdctl member remove {id:x}`, and add {name} again with an empty \
             directory. The leader has all writes"
        );
    }
    // Among equal logs, an intact directory is the better one.
    let best = members.iter().max_by_key(|party| (party.log_end, !party.is_waiting));
    let MemberLog { name, log_end, .. } = best.expect("several members wait");
    format!(
        "{cause}. Start {name} once with --force-new-cluster, because its log is the most \
         complete, up to {log_end}. Then add the other members again, as \
         docs/guides/back-up-and-recover.md shows"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    /// m1 and m2 wait, and m3 runs.
    fn members(ends: [(u64, u64); 3]) -> Vec<MemberLog> {
        let party = |(id, (term, index))| MemberLog {
            name: format!("m{id}"),
            id,
            log_end: LogEnd { term, index },
            is_waiting: id < 3,
        };
        (1..).zip(ends).map(party).collect()
    }

    #[test]
    fn r67_the_advice_names_the_member_whose_log_is_most_complete() {
        for (ends, best) in [
            ([(2, 9), (2, 7), (2, 5)], "Start m1 once"),
            ([(2, 9), (3, 7), (2, 8)], "Start m2 once"),
            ([(2, 9), (0, 0), (2, 9)], "Start m3 once"),
        ] {
            assert!(advice(&members(ends), false).contains(best), "{ends:?}");
        }
        let with_leader = advice(&members([(2, 9); 3]), true);
        assert!(with_leader.contains("member remove 2`") && !with_leader.contains("force"));
    }
}
