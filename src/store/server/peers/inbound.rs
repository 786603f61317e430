//! The connections on which this member receives.

use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::Duration;

use laconic_mvcc::frame::{Body, VERSION};
use laconic_mvcc::snapshot::Snapshot;
use laconic_mvcc::state::{Members, RANKS, Slot};
use laconic_raft::Member;
use prost::Message;
use tokio::io::{AsyncReadExt, AsyncWriteExt, BufStream};
use tokio_util::sync::CancellationToken;

use super::blocking::Blocking;
use super::certificate::may_act_as;
use super::handshake::{Hello, MAGIC, TOO_OLD, Welcome, read_message, write_message};
use super::outbound::Peers;
use super::wire::Receiver;
use crate::handle::Event;
use crate::listen::{Caller, Connection, HANDSHAKE_TIMEOUT, reject};

fn invalid(why: impl Into<String>) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, why.into())
}

impl Peers {
    /// Serves a connection on a peer port.
    pub async fn serve(self: Arc<Peers>, connection: Connection, caller: Caller) {
        let mut stream = BufStream::new(connection);
        let served = async {
            match tokio::time::timeout(HANDSHAKE_TIMEOUT, self.greet(&mut stream, &caller))
                .await??
            {
                Some(Hello { slot: Some(slot), rank, version, is_for_snapshot, .. }) => {
                    let rank = Member(rank as u8);
                    let is_main = version > 1 && !is_for_snapshot;
                    let replaced =
                        if is_main { self.replace_inbound(rank) } else { CancellationToken::new() };
                    tokio::select! {
                        ended = self.receive(Receiver::new(stream, version), rank, &slot) => ended,
                        () = self.until_removed(rank, &slot) => Ok(()),
                        () = replaced.cancelled() => Ok(()),
                    }
                }
                _ => Ok(()),
            }
        };
        if let Err(error) = served.await
            && error.kind() == ErrorKind::InvalidData
        {
            reject("cluster", caller.address, error);
        }
    }

    /// Ends the connection of a removed member that sends nothing.
    async fn until_removed(&self, rank: Member, slot: &Slot) {
        while !self.handle.view().is_removed(rank, slot.since) {
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    }

    /// Answers the `Hello`. Returns it, unless the caller was removed.
    async fn greet(
        &self,
        stream: &mut BufStream<Connection>,
        caller: &Caller,
    ) -> io::Result<Option<Hello>> {
        let mut magic = [0; MAGIC.len()];
        stream.read_exact(&mut magic).await?;
        if magic != *MAGIC {
            return Err(invalid("it is not a Laconic member, and this is the peer port"));
        }
        let hello = Hello::decode(&*read_message(stream).await?)?;
        let (identity, view, rank) =
            (&self.handle.identity, self.handle.view(), Member(hello.rank as u8));
        let (cluster_id, origin, version) =
            (identity.cluster_id, identity.origin, hello.version.min(VERSION));
        let mut welcome = Welcome { cluster_id, origin, version, ..Welcome::default() };
        let conflict = origin.conflict(hello.origin);
        match &hello.slot {
            None => {
                (welcome.initial, welcome.members) =
                    (identity.initial.clone(), Members::clone(&view.state.members))
            }
            Some(_) if hello.cluster_id != identity.cluster_id => {
                welcome.refusal = format!(
                    "a member of cluster {:x} called one of cluster {:x}",
                    hello.cluster_id, identity.cluster_id
                );
            }
            Some(_)
                if hello.to != identity.member_id
                    || hello.rank as usize >= RANKS
                    || rank == identity.me() =>
            {
                welcome.refusal = format!(
                    "a call for member {:x} reached member {:x}",
                    hello.to, identity.member_id
                );
            }
            // The members that `--force-new-cluster` has left out must not take this for a removal.
            // They may have writes that the operator still wants.
            Some(_) if conflict.is_some() => welcome.refusal.extend(conflict),
            Some(slot) if view.is_removed(rank, slot.since) => welcome.is_removed = true,
            Some(_) if version < 2 && view.state.auth.is_used() => welcome.refusal = TOO_OLD.into(),
            Some(slot) => {
                if !may_act_as(&self.handle, self.tls.as_ref(), caller, (rank, slot)).await {
                    welcome.refusal = format!(
                        "the certificate is not valid for a known peer URL of member {:x}",
                        slot.member.id
                    );
                }
            }
        }
        write_message(stream, &welcome.encode_to_vec()).await?;
        stream.flush().await?;
        if !welcome.refusal.is_empty() {
            return Err(invalid(welcome.refusal));
        }
        Ok((!welcome.is_removed).then_some(hello))
    }

    async fn receive(&self, mut input: Receiver, from: Member, slot: &Slot) -> io::Result<()> {
        self.on_hello(from, slot);
        let id = format!("{:x}", slot.member.id);
        let received = metrics::counter!("etcd_network_peer_received_bytes_total", "From" => id);
        // A removed member learns of its removal when it connects again.
        while !self.handle.view().is_removed(from, slot.since) {
            let on_bytes = || {
                // If the driver's queue is full, the next notice will do.
                let notice = Event::call(move |node, now| node.on_bytes(now, from));
                let _ = self.handle.events.try_send(notice);
            };
            let (frame, bytes) = input.next(on_bytes).await?;
            received.increment(bytes as u64);
            if frame.body == Body::Snapshot {
                let (mut input, vault) = (Blocking(input.stream), self.handle.vault());
                let decode = move || {
                    Snapshot::decode(&mut input, vault.as_ref()).map(|snapshot| (snapshot, input.0))
                };
                let (snapshot, mut stream) =
                    tokio::task::spawn_blocking(decode).await?.map_err(io::Error::other)?;
                tracing::info!(index = snapshot.state.index, "received a snapshot");
                self.handle
                    .send(Event::call(move |node, now| {
                        node.receive(now, from, frame, Some(snapshot))
                    }))
                    .await;
                stream.write_u8(0).await?;
                return stream.shutdown().await;
            }
            self.handle
                .send(Event::call(move |node, now| node.receive(now, from, frame, None)))
                .await;
        }
        Ok(())
    }
}
