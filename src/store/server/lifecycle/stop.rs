//! Stops a member without failing a request.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use laconic_common::Failure;
use laconic_history::Event;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{Instant, timeout, timeout_at};

use super::token_file;
use crate::api::context::Api;
use crate::api::evidence::{self, StorageCount};
use crate::member::events::DriverEvent;
use crate::peers::{Peers, exit_reason};
use crate::tasks;
use crate::telemetry::sensors::meters::HistoryRequest;

/// How long the calls in progress may take. It covers an election.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);
const SAVE_TIMEOUT: Duration = Duration::from_secs(1);
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(1);

/// Waits for a signal, and then for `drained`: the end of all client connections.
pub async fn on_signal(api: Arc<Api>, drained: impl Future) {
    let listen = |kind| signal(kind).expect("SIGTERM and SIGINT can always be handled");
    let mut terminate = listen(SignalKind::terminate());
    let mut interrupt = listen(SignalKind::interrupt());
    // With `--supervised`, the member also stops when its standard input closes. The supervisor
    // closes it on purpose, or by dying.
    let orphaned = tasks::blocking(|| io::copy(&mut io::stdin(), &mut io::sink()));
    tokio::select! {
        _ = terminate.recv() => {}
        _ = interrupt.recv() => {}
        _ = orphaned, if api.flags.supervised => {}
    }
    tracing::info!("stopping");
    // Only the leader counts the storage by prefix, because one count is enough and it takes long.
    let storage = if api.node.is_leader() { StorageCount::Include } else { StorageCount::Skip };
    // Transfer leadership first. The term must not rise while this member's clients reconnect, or
    // Patroni would discard what it has just read.
    transfer_leadership(&api).await;
    api.stopping.cancel();
    tokio::select! {
        () = finish_calls(&api, drained) => {}
        // A further SIGINT means that the operator does not want to wait for the calls in progress.
        _ = interrupt.recv() => {}
    }
    // Transfer leadership again, in case this member was elected while its calls finished.
    transfer_leadership(&api).await;
    // Neither the budget nor the tokens are worth delaying the exit for.
    let saved =
        async { tokio::join!(evidence::save(&api, storage), token_file::save(api.clone())) };
    let _ = timeout(SAVE_TIMEOUT, saved).await;
    api.node.inbox.send(DriverEvent::Stop(Ok(()))).await;
}

/// Waits for the calls in progress, and for the clean-up of the Lock calls that have not won.
async fn finish_calls(api: &Api, drained: impl Future) {
    let deadline = Instant::now() + DRAIN_TIMEOUT;
    if timeout_at(deadline, drained).await.is_err() {
        tracing::warn!("closing the client connections that are still open");
    }
    if timeout_at(deadline, api.lock_candidates.closed()).await.is_err() {
        tracing::warn!("the keys of some waiting locks may stay until their leases end");
    }
}

/// Tells the history and the other members that this one ends, with this `failure` or without one.
pub async fn announce_shutdown(api: &Api, peers: &Arc<Peers>, failure: Option<&Failure>) {
    let failure = failure.map(|failure| exit_reason(&api.flags, failure)).unwrap_or_default();
    let event = Event::Stopped { failure };
    let saved = api.meters.ask(|done| HistoryRequest::Stop { event: event.clone(), done });
    // The history is not worth delaying the exit for.
    let (_, ()) = tokio::join!(timeout(SAVE_TIMEOUT, saved), peers.announce_shutdown(&event));
}

/// Sends the clients of a removed member elsewhere before it exits.
pub async fn on_removal(api: Arc<Api>) {
    let mut views = api.node.subscribe_to_views();
    let id = api.node.identity.member_id;
    // Wait until the member list lacks this member. The member must be ready first, because a new
    // member's state may not list it until it has caught up.
    let _ = views.wait_for(|view| view.is_ready && view.state.members.find(id).is_err()).await;
    api.stopping.cancel();
}

/// Transfers leadership before the exit, which spares the other members' clients the wait for an
/// election.
async fn transfer_leadership(api: &Api) {
    let connected = api.node.view().connected;
    if !api.node.is_leader() || connected.len() == 1 {
        return;
    }
    api.node.post_to_node(move |node, now| node.hand_over(now, connected)).await;
    let replaced = api.node.wait_for_view(|view| {
        let is_alone = view.connected.len() == 1;
        is_alone || view.leader.is_some_and(|leader| leader != api.node.identity.me())
    });
    if timeout(TRANSFER_TIMEOUT, replaced).await.is_err() {
        tracing::warn!("no successor has taken over, so the others must elect one");
    }
}
