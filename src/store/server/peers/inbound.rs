//! The connections on which this member receives.

use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::Duration;

use laconic_common::Url;
use laconic_mvcc::disk::TermBound;
use laconic_mvcc::frame::{Frame, VERSION};
use laconic_mvcc::snapshot::Snapshot;
use laconic_mvcc::state::{MemberSlot, Members, RANKS};
use laconic_raft::Member;
use metrics::counter;
use prost::Message;
use tokio::io::{AsyncReadExt, AsyncWriteExt, BufStream};
use tokio::sync::{oneshot, watch};
use tokio_util::sync::CancellationToken;

use super::blocking::BlockingConnection;
use super::certificate::{is_intruder, may_act_as};
use super::handshake::{
    DialKind, DialledConnection, Hello, HelloResponse, MAGIC, OutgoingConnection, TOO_OLD,
    TrafficKind, read_message, write_message,
};
use super::incoming::{Opener, ReplacementTokens};
use super::outbound::Peers;
use super::snapshot_input::{Activity, SnapshotInput, report_stalls};
use super::stalemate::PeerStatus;
use super::wire::Receiver;
use crate::connections::listen::{
    Connection, ConnectionHandler, ConnectionInfo, HANDSHAKE_TIMEOUT, reject,
};
use crate::member::contact::Links;
use crate::member::events::DriverEvent;
use crate::tasks;
use crate::telemetry::account::name_of;
use crate::telemetry::damage::NO_SPACE_FOR_SNAPSHOT;
use crate::telemetry::metrics::{DiskFigures, Rejection, families};
use crate::telemetry::spans::{Parent, span_below};

fn invalid_data_error(why: impl Into<String>) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, why.into())
}

/// A member's decision about a peer that connects to it.
enum Admission {
    Accepted,
    Removed,
    Refused(String),
}

/// How a connection is used after its handshake.
enum HandshakeOutcome {
    /// The caller has all that it wanted, or is not wanted.
    Done,
    /// The caller will send.
    Receive(Box<Hello>, MemberSlot),
    /// The call is a callback, for which a task of this member waits.
    Send { waiter: oneshot::Sender<OutgoingConnection>, to: MemberSlot },
}

impl Peers {
    /// The handler for each connection on a peer port.
    pub fn service(self: &Arc<Peers>) -> ConnectionHandler {
        let peers = self.clone();
        Arc::new(move |connection, caller| Box::pin(peers.clone().serve(connection, caller)))
    }

    async fn serve(self: Arc<Peers>, connection: Connection, caller: ConnectionInfo) {
        // Other errors only mean that the connection has closed, and the caller reports those.
        if let Err(error) = self.handshake_and_receive(connection, &caller).await
            && error.kind() == ErrorKind::InvalidData
        {
            reject(Rejection::Cluster, caller.address, error);
        }
    }

    async fn handshake_and_receive(
        &self,
        connection: Connection,
        caller: &ConnectionInfo,
    ) -> io::Result<()> {
        let mut stream = BufStream::new(connection);
        let greeted =
            tokio::time::timeout(HANDSHAKE_TIMEOUT, self.answer_hello(&mut stream, caller));
        match greeted.await?? {
            HandshakeOutcome::Done => Ok(()),
            HandshakeOutcome::Send { waiter, to } => {
                // If the waiting task has just connected by itself, this send fails, which closes
                // the callback connection.
                let _ =
                    waiter.send(OutgoingConnection { to, stream, dial_kind: DialKind::Callback });
                Ok(())
            }
            HandshakeOutcome::Receive(hello, slot) => {
                let rank = Member(hello.rank as u8);
                self.on_hello(rank, &slot);
                let requests = hello.offers_callbacks.then(|| self.link(rank).callbacks.on_offer());
                let input = Receiver::new(stream, requests);
                self.receive(input, rank, &slot, hello.traffic(), Opener::Sender).await
            }
        }
    }

    /// Calls the member with this `rank` back whenever it asks for that.
    pub(super) async fn keep_calling_back(self: Arc<Peers>, rank: Member, traffic: TrafficKind) {
        loop {
            self.link(rank).callbacks.until_requested(traffic).await;
            let Some(slot) = self.slot_of_rank(rank) else { continue };
            let Some(input) = self.call_back(slot.clone(), traffic).await else { continue };

            let peers = self.clone();
            tasks::spawn(async move {
                // The error is ignored, because the sending member reports a failed connection.
                let _ = peers.receive(input, rank, &slot, traffic, Opener::ThisMember).await;
            });
        }
    }

    /// Opens the connection for a callback. Returns `None` if that fails, or the other member no
    /// longer waits for it.
    async fn call_back(&self, mut slot: MemberSlot, traffic: TrafficKind) -> Option<Receiver> {
        // A member that takes frames only with TLS must not take them from a plaintext URL.
        if self.flags.listen_peer_urls.iter().all(|url| url.is_tls) {
            slot.member.peer_urls.retain(|url| url.parse().is_ok_and(|url: Url| url.is_tls));
        }

        let hello = Hello { is_callback: true, ..self.build_hello(&slot, traffic) };
        let DialledConnection { stream, hello_response, .. } =
            self.connect(&slot, &hello, None).await.ok()?;
        hello_response.takes_callback.then(|| Receiver::new(stream, None))
    }

    /// Passes what the member in `slot` sends to the node, until the connection is closed.
    async fn receive(
        &self,
        input: Receiver,
        from: Member,
        slot: &MemberSlot,
        traffic: TrafficKind,
        opener: Opener,
    ) -> io::Result<()> {
        let incoming = &self.link(from).incoming;
        let has_frames = traffic == TrafficKind::Frames;
        // Count the new connection before the previous one is closed, so that the node never sees
        // this peer as disconnected.
        if has_frames {
            incoming.on_opened(&self.handle, from).await;
        }

        let ReplacementTokens { this_connection, previous_connection } =
            if has_frames { incoming.replace(opener) } else { ReplacementTokens::default() };
        let ended = tokio::select! {
            ended = self.receive_frames(input, from, slot, previous_connection) => ended,
            () = self.until_removed(from, slot) => Ok(()),
            () = this_connection.cancelled() => Ok(()),
        };

        if has_frames {
            incoming.on_ended(&self.handle, from).await;
        }
        ended
    }

    /// Ends the connection of a removed member that sends nothing.
    async fn until_removed(&self, rank: Member, slot: &MemberSlot) {
        while !self.handle.view().is_removed(rank, slot.first_incarnation) {
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    }

    /// Answers the `Hello`.
    async fn answer_hello(
        &self,
        stream: &mut BufStream<Connection>,
        caller: &ConnectionInfo,
    ) -> io::Result<HandshakeOutcome> {
        let mut magic = [0; MAGIC.len()];
        stream.read_exact(&mut magic).await?;
        if magic != *MAGIC {
            return Err(invalid_data_error(
                "it is not a Laconic member, and this is the peer port",
            ));
        }
        let hello = Hello::decode(&*read_message(stream).await?)?;
        let identity = &self.handle.identity;
        let mut hello_response = HelloResponse {
            cluster_id: identity.cluster_id,
            member_id: identity.member_id,
            origin: identity.origin,
            version: hello.version.min(VERSION),
            ..HelloResponse::default()
        };
        let mut greeted = HandshakeOutcome::Done;
        if let Some(slot) = hello.slot.clone() {
            match self.admit(&hello, &slot, caller).await {
                Admission::Accepted => greeted = self.on_admitted(hello, slot),
                Admission::Removed => hello_response.is_removed = true,
                Admission::Refused(reason) => hello_response.refusal = reason,
            }
        } else {
            self.on_notice_without_slot(&hello, caller).await;
            hello_response.initial = identity.initial_members.clone();
            hello_response.members = Members::clone(&self.handle.view().state.members);
            let rank = Member(hello.rank as u8);
            let known = self.handle.with_node(move |node, _| TermBound::of(node.raft(), rank));
            hello_response.term_bound = known.await.ok();
            if hello.waits_at.is_some() {
                hello_response.peer_status = self.peer_status().await;
            }
        }

        hello_response.takes_callback = matches!(greeted, HandshakeOutcome::Send { .. });
        write_message(stream, &hello_response.encode_to_vec()).await?;
        stream.flush().await?;
        if !hello_response.refusal.is_empty() {
            return Err(invalid_data_error(hello_response.refusal));
        }
        Ok(greeted)
    }

    fn on_admitted(&self, hello: Hello, slot: MemberSlot) -> HandshakeOutcome {
        let rank = Member(hello.rank as u8);
        self.on_lifecycle_notice(rank, &hello.lifecycle_notice);
        if !hello.is_callback {
            return HandshakeOutcome::Receive(Box::new(hello), slot);
        }

        // Frames that are queued for this rank are not meant for an earlier member that had the
        // rank.
        let Some(to) = self
            .slot_of_rank(rank)
            .filter(|known| known.first_incarnation == slot.first_incarnation)
        else {
            return HandshakeOutcome::Done;
        };
        match self.link(rank).callbacks.take_waiter(hello.traffic()) {
            Some(waiter) => HandshakeOutcome::Send { waiter, to },
            None => HandshakeOutcome::Done,
        }
    }

    async fn peer_status(&self) -> Option<PeerStatus> {
        let end = self.handle.with_node(|node, _| node.raft().log().last()).await.ok()?;
        let has_leader = self.handle.view().leader.is_some();
        Some(PeerStatus { end: end.into(), has_leader, waiting: self.waiting_members.log_ends() })
    }

    /// Decides on a caller that claims to be the member in `slot`.
    async fn admit(&self, hello: &Hello, slot: &MemberSlot, caller: &ConnectionInfo) -> Admission {
        let identity = &self.handle.identity;
        // Founders that were restored from different snapshots also have different cluster IDs.
        // They get the more helpful error about their origin below, and not the one about the ID.
        let conflict = identity.origin.conflict_with(hello.origin);
        let has_other_origin = hello.to == identity.member_id && conflict.is_some();
        if hello.cluster_id != identity.cluster_id && !has_other_origin {
            return Admission::Refused(format!(
                "a member of cluster {:x} called one of cluster {:x}",
                hello.cluster_id, identity.cluster_id
            ));
        }
        let is_other_rank = (hello.rank as usize) < RANKS && hello.rank != identity.rank;
        if hello.to != identity.member_id || !is_other_rank {
            return Admission::Refused(format!(
                "a call for member {:x} reached member {:x}",
                hello.to, identity.member_id
            ));
        }
        // The members that `--force-new-cluster` has left out must not take this for a removal.
        // They may have writes that the operator still wants.
        if let Some(conflict) = conflict {
            return Admission::Refused(conflict.to_owned());
        }
        let rank = Member(hello.rank as u8);
        if self.handle.view().is_removed(rank, slot.first_incarnation) {
            return Admission::Removed;
        }
        if hello.version < VERSION {
            return Admission::Refused(TOO_OLD.to_owned());
        }
        if is_intruder(&self.handle, &self.flags, caller).await {
            return Admission::Refused("this cluster has no other member".to_owned());
        }
        if !may_act_as(&self.handle, &self.flags, self.tls.as_ref(), caller, rank, slot).await {
            return Admission::Refused(format!(
                "the certificate is not valid for a known peer URL of member {:x}",
                slot.member.id
            ));
        }
        Admission::Accepted
    }

    /// Receives frames and passes them to the node. The first frame closes the `predecessor` of
    /// this connection.
    async fn receive_frames(
        &self,
        mut input: Receiver,
        from: Member,
        slot: &MemberSlot,
        predecessor: CancellationToken,
    ) -> io::Result<()> {
        let mut predecessor = Some(predecessor);
        let id = format!("{:x}", slot.member.id);
        let received = counter!(families::PEER_BYTES_RECEIVED.name, "From" => id.clone());
        // A removed member learns of its removal when it connects again.
        while !self.handle.view().is_removed(from, slot.first_incarnation) {
            let on_heard = || self.liveness(from).on_heard(self.telemetry.profiler.clock.now());
            let on_bytes = || {
                on_heard();
                // If the driver's queue is full, drop this progress notice, because another will
                // follow.
                self.handle
                    .inbox
                    .try_send(DriverEvent::call(move |node, now| node.on_partial_frame(now, from)));
            };
            let (frame, bytes) = input.next(on_bytes).await?;
            if let Some(predecessor) = predecessor.take() {
                predecessor.cancel();
            }

            on_heard();
            received.increment(bytes as u64);
            self.meter(from).on_received(bytes);
            if frame.body.has_snapshot() {
                return self.receive_snapshot(input.into_stream(), from, frame).await;
            }
            self.handle.inbox.send(DriverEvent::Frame(from, Box::new(frame))).await;
        }
        Ok(())
    }

    /// Reads the snapshot that follows `frame`. It is the last thing on its connection.
    async fn receive_snapshot(
        &self,
        stream: BufStream<Connection>,
        from: Member,
        frame: Frame,
    ) -> io::Result<()> {
        let peer = name_of(&self.handle.view().state.members, from);
        let _span = span_below!(Parent::Root, "receive_snapshot", %peer);

        let values = self.handle.value_files();
        let (activity, watched) = watch::channel(Activity::Storing);
        let decoding = tasks::blocking(move || {
            let mut input = SnapshotInput { connection: BlockingConnection(stream), activity };
            let snapshot = Snapshot::decode(&mut input, values.as_ref())?;
            io::Result::Ok((snapshot, input.connection.0))
        });
        let decoded = tokio::select! {
            decoded = decoding => decoded.ok_or(ErrorKind::Interrupted)?,
            never = report_stalls(watched, &self.handle) => match never {},
        };

        let lacks_room = decoded.as_ref().is_err_and(|it| it.kind() == ErrorKind::StorageFull);
        if DiskFigures::set_lacks_room_for_snapshot(lacks_room) && lacks_room {
            tracing::error!("{NO_SPACE_FOR_SNAPSHOT}");
        }

        // Change the error's kind, so that a damaged snapshot is not reported as a connection from
        // outside the cluster.
        let (snapshot, mut stream) = decoded.map_err(io::Error::other)?;
        tracing::info!(peer, index = snapshot.state.index, "received a snapshot");
        self.handle
            .post_to_node(move |node, now| node.receive(now, from, frame, Some(snapshot)))
            .await;

        // The sender waits for this byte before it reports the snapshot as sent.
        stream.write_u8(0).await?;
        stream.shutdown().await
    }
}
