//! Reads the history of a member that starts, and finds how its last process has ended.

use laconic_history::counts::Observation;
use laconic_history::{Event, ExitKind, History, NodeReading, file, unix_now};
use laconic_mvcc::node::Node;
use laconic_raft::Micros;

use crate::flags::Flags;
use crate::member::handle::NodeHandle;
use crate::telemetry::Telemetry;
use crate::telemetry::sensors::kernel::memory_kills;

/// The history that a starting member has read from its file.
pub struct LoadedHistory {
    pub(super) history: History,
    /// The size of the file; `None` if the file must be rewritten.
    pub(super) file_bytes: Option<u64>,
    pub(super) start: StartRecord,
}

/// The record of this start, which must be in the history file before the member serves.
#[derive(Clone)]
pub(super) struct StartRecord {
    pub event: Event,
    /// The member's state before it has applied its log.
    pub state: Observation,
}

impl LoadedHistory {
    /// Reads the file, records this start, and makes it the lifecycle notice for the other members.
    pub fn load(
        handle: &NodeHandle,
        flags: &Flags,
        telemetry: &Telemetry,
        node: &Node,
    ) -> LoadedHistory {
        let stored = file::read(&flags.subdirectory()).unwrap_or_default();
        let cluster = format!("{:x}", handle.identity.cluster_id);
        // Ignore the saved state if it is from another cluster, as after a restore. Its ranks
        // (member indices) would refer to other members.
        let last = stored.state.filter(|last| last.state.cluster == cluster);
        let is_own = last.is_some();
        let earlier_kills = last.as_ref().and_then(|last| last.machine_kills.clone());
        if let Some(at) = last.and_then(|last| last.last_backup).filter(|at| *at <= unix_now()) {
            telemetry.meters.set_last_backup(at);
        }
        let mut history = History::new(if is_own { stored.slices } else { Vec::new() });
        let was_ahead =
            history.correct_future_times(unix_now().since(telemetry.profiler.clock.now()));

        // A migration or a restore opens the directory before this start. That does not count as an
        // earlier run.
        let was_only_restored = !is_own && has_never_served(node, handle.identity.member_id);
        let incarnation = node.incarnation();
        let is_new = was_only_restored || incarnation <= handle.identity.first_incarnation.max(1);
        let after = if is_new { ExitKind::Never } else { history.last_exit() };
        let is_abrupt = matches!(after, ExitKind::Crash | ExitKind::Unknown);
        let memory_kills = memory_kills(earlier_kills).filter(|_| is_abrupt);
        let started = Event::Started { after, number: incarnation, memory_kills };
        telemetry.meters.set_lifecycle_notice(&started);
        telemetry.profiler.with_usage(|usage| usage.record(Micros(0), started.clone()));

        let observation = NodeReading::of(node, Micros(0)).observation.without_counts();
        let start = StartRecord { event: started, state: Observation { cluster, ..observation } };
        let may_append = is_own && !was_ahead;
        LoadedHistory { history, file_bytes: stored.intact_bytes.filter(|_| may_append), start }
    }
}

/// Whether the member with this `id` has never served. A member publishes its client URLs through
/// the log before it serves.
fn has_never_served(node: &Node, id: u64) -> bool {
    let state = node.state();
    let is_unpublished = state.members.find(id).is_ok_and(|(_, own)| own.client_urls.is_empty());
    is_unpublished && node.raft().log().last_index() == state.index
}
