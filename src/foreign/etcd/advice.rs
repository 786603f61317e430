//! Findings in words for those who run etcd, and cannot change what it does.

use std::collections::BTreeMap;

use laconic_tools::words::counted;

use crate::symptoms::{Disease, Symptom};

/// What else is known of a cluster's traffic.
#[derive(Clone, Copy, Debug)]
pub struct Traffic<'a> {
    /// The messages that are none of Raft's, by what etcd calls them.
    pub others: &'a BTreeMap<String, u64>,
    /// All messages.
    pub messages: u64,
    /// How many writes there were, and how many of them came before others were committed.
    pub writes: (u64, u64),
}

/// Says in `symptom` what an operator can do. Returns whether that is anything, and certain.
pub fn advise(symptom: &mut Symptom, traffic: Traffic<'_>) -> bool {
    let change = match symptom.disease {
        Disease::CommitAlone => {
            "etcd tells every follower at once what is committed, and no flag changes that. Puts \
             that go together cost it once: write keys that belong together in one transaction \
             (etcdctl txn), or from several clients at the same time."
        }
        Disease::OneByOne => {
            let (writes, together) = traffic.writes;
            if together * 10 < writes {
                // A client that waits for each answer has nothing that could go together.
                return false;
            }
            symptom.saving = symptom.saving * together / writes.max(1);
            "etcd sends what has come by then. One transaction (etcdctl txn, up to \
             --max-txn-ops=128 operations) is one entry, and costs as much as one put."
        }
        Disease::ReadRounds => {
            "A linearizable get, which is the usual one, asks all members who leads. Gets that \
             come at the same time share a round. Where a value may be a little old, ask for a \
             serializable one (etcdctl get --consistency=s): it costs no message."
        }
        Disease::OtherMessages => {
            let count = |name: &str| traffic.others.get(name).copied().unwrap_or_default();
            let (puts, reads) = (count("MsgProp"), count("MsgReadIndex"));
            // Where clients talk to the leader, none of these is sent.
            symptom.saving = puts + reads + count("MsgReadIndexResp");
            if symptom.saving * 50 < traffic.messages {
                return false;
            }
            symptom.what = format!(
                "Followers passed {} and {} of their clients on to the leader.",
                counted(puts, "write", "writes"),
                counted(reads, "linearizable read", "linearizable reads")
            );
            "Let clients that ask much talk to the leader: name its endpoint alone to them, or \
             move the leader to the member that they use (etcdctl move-leader)."
        }
        Disease::ElectionStorm | Disease::NoLeader => {
            "Look for slow disks and pauses first (etcd_disk_wal_fsync_duration_seconds). If they \
             stay, a longer --election-timeout lets the leader keep its place; members need the \
             same one, and --pre-vote keeps those who return from calling elections."
        }
        Disease::HastyResends => {
            "etcd sends entries again to a follower that has refused some, or has returned. Look \
             for lost connections in its log, and for slow disks there."
        }
        // Timers have advice of their own, with what was measured. The rest is not how etcd
        // behaves: packets are missing, or came in another order.
        _ => return false,
    };
    change.clone_into(&mut symptom.change);
    true
}
