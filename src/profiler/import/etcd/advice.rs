//! Rewrites findings as advice for etcd operators, who cannot change its code.

use std::collections::BTreeMap;

use laconic_util::words::counted;

use crate::symptoms::{Symptom, SymptomKind};

/// What else is known of a cluster's traffic.
#[derive(Clone, Copy, Debug)]
pub struct Traffic<'a> {
    /// The messages that are not part of Raft, by what etcd calls them.
    pub others: &'a BTreeMap<String, u64>,
    /// All messages.
    pub messages: u64,
    /// How many writes there were, and how many of them came before others were committed.
    pub writes: (u64, u64),
}

/// Puts advice for an operator into `symptom`. Returns false if there is no reliable advice.
pub fn advise(symptom: &mut Symptom, traffic: Traffic<'_>) -> bool {
    let change = match symptom.disease {
        SymptomKind::CommitAlone => {
            "etcd announces each commit to every follower at once, and no flag changes that. Puts \
             in one batch share this cost: write keys that belong together in one transaction \
             (etcdctl txn), or from several clients at the same time."
        }
        SymptomKind::OneByOne => {
            let (writes, together) = traffic.writes;
            if together * 10 < writes {
                // A client that waits for each answer cannot batch its writes.
                return false;
            }
            symptom.saving = symptom.saving * together / writes.max(1);
            "etcd does not wait to fill a batch. One transaction (etcdctl txn, up to \
             --max-txn-ops=128 operations) is one entry, and costs as much as one put."
        }
        SymptomKind::ReadRounds => {
            "A linearizable get, the default, confirms leadership with all members. Gets that \
             come at the same time share a round. If a slightly stale value is acceptable, use a \
             serializable get (etcdctl get --consistency=s): it costs no message."
        }
        SymptomKind::OtherMessages => {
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
            "Connect busy clients to the leader: give them only its endpoint, or move the leader \
             to the member that they use (etcdctl move-leader)."
        }
        SymptomKind::ElectionStorm | SymptomKind::NoLeader => {
            "Look for slow disks and pauses first (etcd_disk_wal_fsync_duration_seconds). If they \
             persist, `laconic budget --endpoints` says which --election-timeout suits them. \
             --pre-vote stops rejoining members from disrupting the leader."
        }
        SymptomKind::HastyResends => {
            "etcd sends entries again to a follower that has refused some, or has returned. Look \
             for lost connections in its log, and for slow disks there."
        }
        // Timer advice comes from `timers`. etcd has none of the other problems, so they point to
        // missing or reordered packets.
        _ => return false,
    };
    change.clone_into(&mut symptom.change);
    true
}
