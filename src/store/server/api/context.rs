//! The state that all client calls share.

use std::sync::Arc;
use std::time::Duration;

use laconic_history::ResourceKind;
use laconic_mvcc::Error;
use laconic_mvcc::api::ResponseHeader;
use laconic_mvcc::state::State;
use tokio::sync::{Semaphore, SemaphorePermit, watch};
use tokio_util::sync::CancellationToken;

use super::admission::Admission;
use super::answers::ResponseLedger;
use crate::flags::Flags;
use crate::member::handle::NodeHandle;
use crate::member::identity::Identity;
use crate::member::subscribers::Subscribers;
use crate::security::auth::{Passwords, Tokens};
use crate::telemetry::Telemetry;
use crate::telemetry::account::{self, Profiler, ScanWait};
use crate::telemetry::sensors::client_resources::ResourceGuard;
use crate::telemetry::sensors::meters::Meters;

/// How long a stopping member lets an open-ended call run. Many are short, such as a Lock call for
/// a free lock.
const OPEN_ENDED_CALL_GRACE_PERIOD: Duration = Duration::from_millis(500);

/// The state that all client calls share. The public fields are immutable or have their own locks.
pub struct Api {
    pub node: Arc<NodeHandle>,
    pub flags: Arc<Flags>,
    pub profiler: Arc<Profiler>,
    pub meters: Arc<Meters>,
    pub subscribers: Arc<Subscribers>,
    pub admission: Admission,
    pub response_ledger: Arc<ResponseLedger>,
    pub passwords: Passwords,
    pub tokens: Tokens,
    /// Cancelled when this member stops taking clients.
    pub stopping: CancellationToken,
    /// Each call that may have to remove its key from a lock's queue holds a receiver of this
    /// channel, so that a shutdown can wait for those calls.
    pub lock_candidates: watch::Sender<()>,
    /// Permits for watchers.
    watcher_permits: Semaphore,
}

impl Api {
    pub fn new(
        node: Arc<NodeHandle>,
        flags: Arc<Flags>,
        telemetry: &Telemetry,
        tokens: Tokens,
    ) -> Arc<Api> {
        let subscribers = Arc::<Subscribers>::default();
        let profiler = telemetry.profiler.clone();
        Arc::new(Api {
            admission: Admission::new(node.clone(), subscribers.clone(), profiler),
            response_ledger: ResponseLedger::new(),
            node,
            profiler: telemetry.profiler.clone(),
            meters: telemetry.meters.clone(),
            subscribers,
            passwords: Passwords::new(flags.bcrypt_cost),
            tokens,
            stopping: CancellationToken::new(),
            lock_candidates: watch::Sender::new(()),
            watcher_permits: Semaphore::new(flags.max_watchers as usize),
            flags,
        })
    }

    /// Waits until this member is stopping, and the calls that could run for ever must end.
    pub async fn until_open_calls_end(&self) {
        self.stopping.cancelled().await;
        tokio::time::sleep(OPEN_ENDED_CALL_GRACE_PERIOD).await;
    }

    /// Starts to count the resources of this `resource_kind` that the current call's client holds.
    pub fn resource_guard(&self, resource_kind: ResourceKind) -> ResourceGuard {
        self.meters.client_resources.open(resource_kind, account::client())
    }

    /// Takes a permit for one more watcher. Returns `None` at `--max-watchers`.
    pub fn reserve_watcher(&self) -> Option<SemaphorePermit<'_>> {
        self.watcher_permits.try_acquire().ok()
    }

    pub fn watcher_count(&self) -> usize {
        self.flags.max_watchers as usize - self.watcher_permits.available_permits()
    }

    /// Runs a read that may take long on a thread of its own.
    pub async fn scan<T: Send + 'static>(
        &self,
        read: impl FnOnce(&State) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let mut ticket = self.admission.scan();
        let was_queued = ticket.must_wait();
        let asked_at = self.profiler.clock.now();
        ticket.wait().await?;
        let wait = ScanWait { asked_at, admitted_at: self.profiler.clock.now(), was_queued };
        let view = self.node.view();
        let account = account::current();
        let scan = move || {
            // The thread keeps the admission ticket, so a client that disconnects cannot start more
            // threads.
            let _ticket = ticket;
            match account {
                Some(account) => account.run_scan(wait, || read(&view.state)),
                None => read(&view.state),
            }
        };
        tokio::task::spawn_blocking(scan).await.map_err(|_| Error::Stopped)?
    }

    /// The header of a response at `revision`.
    pub fn header_at(&self, revision: i64) -> Option<ResponseHeader> {
        let Identity { cluster_id, member_id, .. } = self.node.identity;
        Some(ResponseHeader { cluster_id, member_id, revision, raft_term: self.node.term() })
    }

    /// The header of a response at the current revision.
    pub fn header(&self) -> Option<ResponseHeader> {
        self.header_at(self.node.view().state.keys.revision())
    }

    /// Completes a header that has only its revision.
    pub fn complete_header(&self, header: &mut Option<ResponseHeader>) {
        *header = self.header_at(header.take().unwrap_or_default().revision);
    }
}
