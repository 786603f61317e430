//! A member tells the others that it has started, that it cannot, or that it ends, and why. A
//! member that is down cannot be asked, and a member with a full or empty disk cannot record the
//! event in its own history.
//!
//! Such a *lifecycle notice* is an event of the history, as JSON in a `Hello`. Earlier versions
//! ignore it.

use std::sync::Arc;
use std::time::Duration;

use laconic_common::Failure;
use laconic_history::{ErrorCause, Event};
use laconic_mvcc::state::MemberSlot;
use laconic_raft::Member;
use rustix::fs::statvfs;
use tokio::task::JoinSet;

use super::certificate::may_act_as;
use super::handshake::{Hello, TrafficKind, dial};
use super::outbound::Peers;
use crate::connections::listen::ConnectionInfo;
use crate::flags::Flags;
use crate::security::tls::Tls;

/// A member that ends waits this long for the others to receive its shutdown notice.
const SHUTDOWN_NOTICE_TIMEOUT: Duration = Duration::from_millis(300);
const MAX_NOTICE_BYTES: usize = 4 << 10;

const MAX_FAILURE_CHARS: usize = 400;

/// The words of `failure` that the history keeps.
pub fn exit_reason(flags: &Flags, failure: &Failure) -> String {
    let words = String::from_iter(failure.to_string().chars().take(MAX_FAILURE_CHARS));
    // Running out of inodes gives the same error as a full disk, so check for it. Some file systems
    // have no inode count, and report a total of 0.
    let lacks_inodes = ErrorCause::of(&words) == Some(ErrorCause::NoSpace)
        && statvfs(flags.directory()).is_ok_and(|it| it.f_files > 0 && it.f_favail == 0);
    if lacks_inodes { format!("{words}; its file system has no free inode") } else { words }
}

/// The notice of a member that does not start because of this `failure`.
pub fn failed_start_notice(failure: &str) -> String {
    let event = Event::FailedToStart { failure: failure.to_owned() };
    serde_json::to_string(&event).unwrap_or_default()
}

/// Tells the members in `--initial-cluster` why this one cannot start. It may not know its rank, so
/// it calls without a slot, and gives its name.
pub async fn report_failed_start(flags: &Flags, failure: &Failure) {
    let lifecycle_notice = failed_start_notice(&exit_reason(flags, failure));
    let hello = Hello { lifecycle_notice, name: flags.name.clone(), ..Hello::default() };
    let tls = Tls::for_peers(flags).ok().flatten();
    let mut calls = JoinSet::new();
    for (_, url) in flags.initial_cluster.iter().filter(|(name, _)| *name != flags.name) {
        let (urls, tls, hello) = ([url.to_string()], tls.clone(), hello.clone());
        calls.spawn(async move { dial(&urls, tls.as_deref(), &hello).await.is_ok() });
    }
    // The notice is best effort, so do not wait for slow members.
    let _ = tokio::time::timeout(SHUTDOWN_NOTICE_TIMEOUT, calls.join_all()).await;
}

fn parse(lifecycle_notice: &str) -> Option<Event> {
    serde_json::from_str(lifecycle_notice)
        .ok()
        .filter(|_| lifecycle_notice.len() <= MAX_NOTICE_BYTES)
}

impl Peers {
    /// Records the notice in a `Hello` of the member `from`.
    pub(super) fn on_lifecycle_notice(&self, from: Member, lifecycle_notice: &str) {
        if let Some(event @ (Event::Started { .. } | Event::Stopped { .. })) =
            parse(lifecycle_notice)
        {
            self.telemetry.profiler.record(Event::Heard { from: from.0, event: event.into() });
        }
    }

    /// Records the notice in the `hello` of a caller without a slot, if it is from a member that is
    /// down.
    pub(super) async fn on_notice_without_slot(&self, hello: &Hello, caller: &ConnectionInfo) {
        let failure = match parse(&hello.lifecycle_notice) {
            Some(Event::FailedToStart { failure }) => Some(failure),
            _ if hello.waits_at.is_some() => None,
            _ => return,
        };
        let view = self.handle.view();
        let is_named = |slot: &MemberSlot| slot.removed_at == 0 && slot.member.name == hello.name;
        let Some(rank) = view.state.members.slots.iter().position(is_named) else { return };
        let (from, slot) = (Member(rank as u8), &view.state.members.slots[rank]);
        // Ignore the notice if the member is connected: a second process of a running member fails
        // to start too, and that means nothing.
        let is_down = !view.connected.contains(from);
        let tls = self.tls.as_ref();
        if !is_down || !may_act_as(&self.handle, &self.flags, tls, caller, from, slot).await {
            return;
        }
        if let Some(end) = hello.waits_at {
            self.waiting_members.on_hello(from.0.into(), end, failure.as_deref());
        }
        if let Some(failure) = failure {
            let event = Event::FailedToStart { failure }.into();
            self.telemetry.profiler.record(Event::Heard { from: from.0, event });
        }
    }

    /// Tells the members that this one is connected to that it ends with this `event`.
    pub async fn announce_shutdown(self: &Arc<Peers>, event: &Event) {
        self.telemetry.meters.set_lifecycle_notice(event);
        let connected = self.handle.view().connected;
        let others = connected.iter().filter(|rank| *rank != self.handle.identity.me());
        let mut calls = JoinSet::new();
        for slot in others.filter_map(|rank| self.slot_of_rank(rank)) {
            calls.spawn(self.clone().send_hello(slot));
        }
        // The notice is best effort, so do not wait for slow members.
        let _ = tokio::time::timeout(SHUTDOWN_NOTICE_TIMEOUT, calls.join_all()).await;
    }

    async fn send_hello(self: Arc<Peers>, slot: MemberSlot) {
        // Only the `Hello` matters.
        let _ = self.connect(&slot, &self.build_hello(&slot, TrafficKind::SideChannel), None).await;
    }
}
