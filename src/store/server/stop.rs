//! Stops a member without failing a request.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::signal::unix::{SignalKind, signal};
use tokio::time::timeout;

use crate::explain;
use crate::handle::{Event, Handle};

/// How long the calls in progress may take. It covers an election.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);
const SAVE_TIMEOUT: Duration = Duration::from_secs(1);
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(1);

/// Waits for a signal, and then for `drained`: the end of all client connections.
pub async fn on_signal(handle: Arc<Handle>, drained: impl Future) -> io::Result<()> {
    let (mut terminate, mut interrupt) =
        (signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?);
    let orphaned =
        async { tokio::task::spawn_blocking(|| io::copy(&mut io::stdin(), &mut io::sink())).await };
    tokio::select! {
        _ = terminate.recv() => {}
        _ = interrupt.recv() => {}
        _ = orphaned, if handle.flags.supervised => {}
    }
    tracing::info!("stopping");
    handle.stopping.cancel();
    tokio::select! {
        waited = timeout(DRAIN_TIMEOUT, drained) => if waited.is_err() {
            tracing::warn!("closing the client connections that are still open");
        },
        // The operator does not want to wait.
        _ = interrupt.recv() => {}
    }
    let is_leader = handle.is_leader();
    transfer_leadership(&handle).await;
    let _ = timeout(SAVE_TIMEOUT, explain::save(&handle, is_leader)).await;
    handle.send(Event::Stop(Ok(()))).await;
    Ok(())
}

/// Sends the clients of a removed member elsewhere before it exits.
pub async fn on_removal(handle: Arc<Handle>) {
    let (mut views, id) = (handle.views.clone(), handle.identity.member_id);
    let _ = views.wait_for(|view| view.is_ready && view.state.members.find(id).is_err()).await;
    handle.stopping.cancel();
}

/// Spares the other members' clients the wait for an election.
async fn transfer_leadership(handle: &Handle) {
    let (connected, me) = (handle.view().connected, handle.identity.me());
    if handle.is_leader() && connected.len() > 1 {
        handle.send(Event::call(move |node, now| node.hand_over(now, connected))).await;
        let replaced = handle.until(|view| {
            view.connected.len() == 1 || view.leader.is_some_and(|leader| leader != me)
        });
        let _ = timeout(TRANSFER_TIMEOUT, replaced).await;
    }
}
