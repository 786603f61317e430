//! Tells the operator about damage to this member's files (rule R61).

use laconic_mvcc::repair::DamageEvent;
use laconic_mvcc::state::Members;
use laconic_raft::Member;

use super::account::name_of;
use super::metrics::{DiskFigures, SERIES};

/// The message for a member that cannot catch up because its disk is full.
pub const NO_SPACE_FOR_SNAPSHOT: &str = "the disk has no room for the snapshot that this member \
needs: free as much as the store's size on it, or replace the member";

/// The message for a member whose data directory is gone. Its open files still work, until it
/// stops.
pub const NO_DIRECTORY: &str = "the data directory was deleted or moved, so this member takes no \
more writes, and loses its data when it stops. If the directory was moved, move it back. Otherwise \
run `laconic backup --allow-stale DIR` now, with the endpoints of all members";

/// A key is cut after this many bytes in a message.
const SHOWN_KEY_BYTES: usize = 256;

/// A key as text that cannot break a line or a terminal.
pub fn printable_key(key: &[u8]) -> String {
    let shown = key[..key.len().min(SHOWN_KEY_BYTES)].escape_ascii();
    let rest = if key.len() > SHOWN_KEY_BYTES { "..." } else { "" };
    format!("\"{shown}{rest}\"")
}

/// Logs and counts `event`, and returns its line.
pub fn report(event: DamageEvent, members: &Members) -> String {
    let name = |rank| name_of(members, Member(rank));
    let is_repair =
        matches!(event, DamageEvent::Repaired { .. } | DamageEvent::InstalledPeerState { .. });
    let mut repaired = None;
    let line = match event {
        DamageEvent::DamageFound(finding) => {
            DiskFigures::count_damaged_file();
            format!("{finding}; repairing it")
        }
        DamageEvent::Repaired { from, values } => {
            SERIES.repaired_values.increment(values);
            repaired = Some(values);
            format!("repaired damaged values from member {}", name(from))
        }
        DamageEvent::ValueLost { key, revision } => format!(
            "the value of the key {} at revision {revision} is lost: no member that answered has a \
             good copy. Put or delete the key",
            printable_key(&key)
        ),
        DamageEvent::AppliedWithoutValue { index, key } => format!(
            "the entry {index} depends on the lost value of the key {}, and is applied without it",
            printable_key(&key)
        ),
        DamageEvent::PeerOutdated { rank } => format!(
            "member {} has an old or empty directory, and may lack committed writes that this \
             member keeps: check its mount. If half of the members have lost their directories, \
             stop them and start this one with --force-new-cluster",
            name(rank)
        ),
        DamageEvent::Diverged { commit } => format!(
            "the leader lacks writes that this member has committed up to index {commit}. It keeps \
             them, and raises the alarm CORRUPT. Copy its directory. To go on with its writes, \
             stop the others and start it with --force-new-cluster. To go on with theirs, replace \
             it and run `etcdctl alarm disarm`"
        ),
        DamageEvent::InstalledPeerState { from } => {
            SERIES.repaired_states.increment(1);
            format!("took the state of member {} in place of a damaged one", name(from))
        }
    };
    if is_repair {
        tracing::warn!(values = repaired, "{line}");
    } else {
        tracing::error!("{line}");
    }
    line
}
