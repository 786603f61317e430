//! Reserves memory for a call's next response, before that response is loaded.

use std::future::poll_fn;
use std::sync::{Arc, Mutex};
use std::task::Poll;
use std::time::Duration;

use laconic_mvcc::Error;

use super::ledger::ResponseLedger;
use super::permit::{
    COMMON_POOL, MemoryPermit, MemoryPool, PoolGates, UNCOUNTED_RESPONSE_BYTES, pools_for,
};
use super::reader::{ClientReader, Transport};
use super::response_buffer::{CallKind, Payload, ResponseBuffer};
use crate::api::admission::current_flow;
use crate::tasks::locked;

/// The pause before a stream asks a full queue again.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

tokio::task_local! {
    static CURRENT: Arc<Reservation>;
}

/// Accounts for the responses that the client of one connection has not read yet.
pub struct ConnectionBacklog {
    ledger: Arc<ResponseLedger>,
    gates: PoolGates,
    reader: Arc<ClientReader>,
}

impl ConnectionBacklog {
    pub fn new(answers: Arc<ResponseLedger>, transport: Transport) -> Arc<ConnectionBacklog> {
        let reader = Arc::new(ClientReader::new(transport));
        Arc::new(ConnectionBacklog { ledger: answers, gates: PoolGates::for_connection(), reader })
    }

    fn try_take(&self, bytes: u64) -> Option<MemoryPermit> {
        pools_for(bytes).find_map(|pool| {
            let in_connection = self.gates.of(pool).try_admit(bytes)?;
            let in_member = self.ledger.gates.of(pool).try_admit(bytes)?;
            Some(MemoryPermit::new(pool, bytes, in_member, in_connection))
        })
    }

    /// Counts memory that is in use already, even if all pools are full.
    fn take_now(&self, bytes: u64) -> MemoryPermit {
        let in_member = self.ledger.gates.of(COMMON_POOL).force_admit(bytes);
        let ticket = self.gates.of(COMMON_POOL).force_admit(bytes);
        MemoryPermit::new(COMMON_POOL, bytes, in_member, ticket)
    }

    async fn take_from(&self, pool: MemoryPool, bytes: u64) -> Result<MemoryPermit, Error> {
        let mut in_connection = self.gates.of(pool).admit_or_queue(bytes, current_flow);
        in_connection.wait().await?;

        let _waiter = self.ledger.waiters.add((pool, self.reader.clone()));
        let mut in_member = self.ledger.gates.of(pool).admit_or_queue(bytes, current_flow);
        in_member.wait().await?;
        Ok(MemoryPermit::new(pool, bytes, in_member, in_connection))
    }

    /// Waits for all pools that are open to this many `bytes`, and takes the first that has enough
    /// free memory.
    async fn take(&self, bytes: u64) -> Result<MemoryPermit, Error> {
        let waits = pools_for(bytes).map(|pool| Box::pin(self.take_from(pool, bytes)));
        let mut waits = Vec::from_iter(waits);
        let first = poll_fn(|context| {
            let mut polls = waits.iter_mut().map(|wait| wait.as_mut().poll(context));
            polls.find(Poll::is_ready).unwrap_or(Poll::Pending)
        });

        tokio::select! {
            biased;
            permit = first => permit,
            never = self.ledger.evict_stalled() => never,
        }
    }
}

/// The form in which a call's answers wait for their client.
#[derive(Clone, Copy)]
pub enum Encoding {
    Protobuf,
    Json,
}

/// The memory reservation for the next response of one call. A thread that loads the response keeps
/// a reference, so a client that leaves frees no memory that is still in use.
pub struct Reservation {
    backlog: Arc<ConnectionBacklog>,
    kind: CallKind,
    encoding: Encoding,
    permit: Mutex<Option<MemoryPermit>>,
}

impl Reservation {
    /// A reservation that has no permit yet.
    pub fn new(
        backlog: Arc<ConnectionBacklog>,
        kind: CallKind,
        encoding: Encoding,
    ) -> Arc<Reservation> {
        Arc::new(Reservation { backlog, kind, encoding, permit: Mutex::new(None) })
    }

    /// Runs the `handler` of this reservation's call.
    pub fn scope<F: Future>(self: Arc<Self>, handler: F) -> impl Future<Output = F::Output> {
        CURRENT.scope(self, handler)
    }

    /// The reservation of the call that this task serves. The member's own writes have none.
    pub fn current() -> Option<Arc<Reservation>> {
        CURRENT.try_with(Arc::clone).ok()
    }

    /// A new buffer for this call's answers.
    pub fn open_buffer(&self) -> Arc<ResponseBuffer> {
        let with_permit = self.backlog.ledger.buffers_with_permit.clone();
        ResponseBuffer::new(self.backlog.reader.clone(), self.kind, with_permit)
    }

    /// The memory of an answer that has this many `bytes` before it is encoded.
    const fn memory_of(&self, bytes: u64) -> u64 {
        match self.encoding {
            Encoding::Protobuf => bytes,
            // JSON has keys and values in base64, which makes them a third larger.
            Encoding::Json => bytes + bytes / 3,
        }
    }

    /// Gets a permit for an answer of this many `bytes`, unless that would mean waiting.
    pub fn try_reserve(&self, bytes: u64) -> bool {
        let needed = self.memory_of(bytes);
        if needed < UNCOUNTED_RESPONSE_BYTES as u64 {
            return true;
        }

        // A response that has grown a little while it waited keeps its permit, so that it need not
        // queue again.
        let mut permit = locked(&self.permit);
        if permit.as_ref().is_some_and(|permit| needed <= permit.bytes() + permit.bytes() / 8) {
            return true;
        }

        let Some(larger) = self.backlog.try_take(needed) else { return false };
        *permit = Some(larger);
        true
    }

    /// Waits until there is memory for an answer of this many `bytes`. That can take as long as
    /// other clients take to read, so the caller must hold nothing that other calls need.
    pub async fn reserve(&self, bytes: u64) -> Result<(), Error> {
        if self.try_reserve(bytes) {
            return Ok(());
        }
        // The box keeps this rare path from enlarging the future of every call.
        Box::pin(self.wait_for(self.memory_of(bytes))).await
    }

    async fn wait_for(&self, needed: u64) -> Result<(), Error> {
        self.release();
        let permit = loop {
            match self.backlog.take(needed).await {
                // A full queue must not end a stream.
                Err(_) if self.kind == CallKind::Stream => tokio::time::sleep(RETRY_PAUSE).await,
                taken => break taken?,
            }
        };
        *locked(&self.permit) = Some(permit);
        Ok(())
    }

    /// Gives back memory that is not needed after all.
    pub fn release(&self) {
        *locked(&self.permit) = None;
    }

    /// Passes an answer to `buffer`, with a permit of exactly its size. This never waits: the
    /// answer to a write can be larger than it was when it was measured, and it cannot be built
    /// again.
    pub fn send(&self, payloads: Vec<Payload>, buffer: &Arc<ResponseBuffer>) {
        let reserved = locked(&self.permit).take();
        let bytes: usize = payloads.iter().map(Payload::bytes).sum();
        if bytes < UNCOUNTED_RESPONSE_BYTES {
            return buffer.push(payloads, None);
        }

        let mut permit = reserved.unwrap_or_else(|| self.backlog.take_now(bytes as u64));
        permit.resize(bytes as u64);
        buffer.push(payloads, Some(permit));
    }
}
