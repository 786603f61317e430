//! Rewrites findings as advice for etcd operators, who cannot change its code.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use laconic_raft::{Member, Micros};
use laconic_util::words::counted;

use crate::symptoms::{Symptom, SymptomKind};

/// The doctor waits half a second after each of its reads at a member.
const PROBE_GAPS: RangeInclusive<Micros> = Micros::from_millis(500)..=Micros::from_millis(600);

/// Recognizes the reads of the doctor by their rhythm, among those that followers pass on.
#[derive(Debug, Default)]
pub struct Probes {
    last_reads: BTreeMap<Member, Micros>,
    gaps: u64,
    rhythmic_gaps: u64,
}

impl Probes {
    /// Says why the reads get no advice.
    pub const DOUBT: &str = "Most reads come twice a second at each follower, like those of \
                             `laconic doctor` and `laconic console`. So the reads get no advice.";

    /// A follower has passed on a read.
    pub fn on_read(&mut self, at: Micros, follower: Member) {
        if let Some(before) = self.last_reads.insert(follower, at) {
            self.gaps += 1;
            self.rhythmic_gaps += u64::from(PROBE_GAPS.contains(&at.since(before)));
        }
    }

    /// Whether they make up most of the reads.
    pub const fn are_most_reads(&self) -> bool {
        2 * self.rhythmic_gaps > self.gaps
    }
}

/// What else is known of a cluster's traffic.
#[derive(Clone, Copy, Debug)]
pub struct Traffic<'a> {
    /// The messages that are not part of Raft, by what etcd calls them.
    pub others: &'a BTreeMap<String, u64>,
    /// All messages.
    pub messages: u64,
    /// How many writes there were, and how many of them came before others were committed.
    pub writes: (u64, u64),
    /// Whether most reads are the doctor's.
    pub is_probed: bool,
}

/// Puts advice for an operator into `symptom`. Returns false if there is no reliable advice.
pub fn advise(symptom: &mut Symptom, traffic: Traffic<'_>) -> bool {
    let change = match symptom.disease {
        SymptomKind::CommitAlone => {
            "etcd announces each commit to every follower at once, and no flag changes that. Puts \
             in one batch share this cost: write keys that belong together in one transaction, or \
             from several clients at the same time. Under Kubernetes, only fewer writes help, and \
             `laconic budget --watch-writes` says who makes them."
        }
        SymptomKind::OneByOne => {
            let (writes, together) = traffic.writes;
            if together * 10 < writes {
                // A client that waits for each answer cannot batch its writes.
                return false;
            }
            symptom.saving = symptom.saving * together / writes.max(1);
            "etcd does not wait to fill a batch. One transaction of up to 128 operations \
             (--max-txn-ops) is one entry, and costs as much as one put."
        }
        SymptomKind::ReadRounds if !traffic.is_probed => {
            "A linearizable get, the default, confirms leadership with all members. Gets that \
             come at the same time share a round. If a slightly stale value is acceptable, use a \
             serializable get, which costs no message. Kubernetes has no such setting."
        }
        SymptomKind::OtherMessages => {
            let count = |name: &str| traffic.others.get(name).copied().unwrap_or_default();
            let of_clients = |name| if traffic.is_probed { 0 } else { count(name) };
            let (puts, reads) = (count("MsgProp"), of_clients("MsgReadIndex"));
            // Where clients talk to the leader, none of these is sent.
            symptom.saving = puts + reads + of_clients("MsgReadIndexResp");
            if symptom.saving * 50 < traffic.messages {
                return false;
            }
            symptom.what = format!(
                "Followers passed {} and {} of their clients on to the leader.",
                counted(puts, "write", "writes"),
                counted(reads, "linearizable read", "linearizable reads")
            );
            "Connect busy clients to the leader: give them only its endpoint, or move the leader \
             to the member that they use."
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
