//! Keeps calling one member, and times its answers. No kind of call has more than one in progress.

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use laconic_common::Url;
use laconic_common::client::connection::{Access, Connection, Error, Origin, Silence, code_of};
use laconic_history::{
    ErrorKind, Etcd, Failures, MemberHistory, Operation, Processor, Slice, SlowRequests, Wait,
};
use laconic_mvcc::api::{Bytes, RangeRequest, RangeResponse, StatusResponse};
use laconic_raft::Micros;
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval, sleep, timeout};
use tonic::Code;

use super::cluster::with_timeout;

const HEALTH_CHECK: &str = "/grpc.health.v1.Health/Check";
const CHECK_PAUSE: Duration = Duration::from_millis(100);
const READ_PAUSE: Duration = Duration::from_millis(500);
/// The reads that show a member's round trip, if none may be made during the sample.
const FIRST_READS: usize = 3;
const STATUS_PAUSE: Duration = Duration::from_secs(1);
const CONNECT_PAUSE: Duration = Duration::from_secs(1);
/// The timeout of a call. etcdctl waits this long too.
const CALL_TIMEOUT: Duration = Duration::from_secs(5);
/// After this time without an answer, the connection may be dead.
const CHECK_TIMEOUT: Duration = Duration::from_secs(30);
/// A member that has been silent for this long counts as missing.
const LONGEST_SILENCE_US: u64 = 3_000_000;
/// The steps in which a wait is measured.
const TICK: Duration = Duration::from_millis(20);
/// An answer that is later than usual by less than this does not count as a pause.
const SHORTEST_PAUSE_US: u64 = 30_000;

/// What a sample is for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// It times reads throughout, which causes a few messages.
    Diagnosis,
    /// It causes no message between the members.
    Costs,
    /// It also watches all writes, and so receives their values.
    CostsByWriter,
}

/// The results of the calls to one member.
#[derive(Default)]
pub struct ProbeResults {
    connection: Option<Connection>,
    token: Option<String>,
    /// Why the last health check or connection failed, if it did.
    failure: Option<String>,
    /// The time of the fastest health check, which is taken as the network's round trip.
    min_round_trip_us: Option<u64>,
    /// For how long the health check and the read in progress have waited.
    check_age_us: u64,
    read_age_us: u64,
    /// Whether the member refuses the read, so that it cannot be timed.
    pub refuses_reads: bool,
    /// Whether all reads have been made.
    has_finished_reads: bool,
    /// The last Status.
    pub status: Option<StatusResponse>,
    recent: RecentResults,
}

/// The results of the calls since the last slice.
#[derive(Default)]
pub struct RecentResults {
    /// Whether the member has answered at all.
    pub has_answered: bool,
    /// Whether the member's connection has failed.
    pub has_failed: bool,
    /// The reads that have ended.
    pub reads: u64,
    /// Each Status, with the number of the second in which it was asked for.
    pub statuses: Vec<(u64, StatusResponse)>,
    /// The pauses, the slow reads and the failed ones.
    pub slice: Slice,
}

impl ProbeResults {
    /// Why the member counts as missing now, if it does.
    pub fn absence(&self) -> Option<String> {
        let is_silent = self.check_age_us >= LONGEST_SILENCE_US || self.min_round_trip_us.is_none();
        self.failure.clone().or(is_silent.then(|| Silence.to_string()))
    }

    /// The open connection.
    pub fn connection(&self) -> Option<Connection> {
        self.connection.clone()
    }

    /// Whether the member is still being asked for reads.
    pub const fn is_reading(&self) -> bool {
        !self.has_finished_reads && self.failure.is_none()
    }

    /// Forgets the results so far. If no more reads follow, their times stay.
    pub fn forget(&mut self) {
        let latencies = self.take().slice.latencies;
        if self.has_finished_reads {
            self.recent.slice.latencies = latencies;
        }
    }

    /// Returns the results since the last call of this function. A call to the member that has not
    /// ended counts with its age.
    pub fn take(&mut self) -> RecentResults {
        // A silent member gets no slice, so its results wait for the slice that covers this time.
        if !self.recent.has_answered && !self.recent.has_failed {
            return RecentResults::default();
        }
        let mut recent = std::mem::take(&mut self.recent);
        let network_us = self.min_round_trip_us.unwrap_or(0);
        let longest = &mut recent.slice.processor.longest_pause_us;
        *longest =
            (*longest).max(self.check_age_us.saturating_sub(network_us + TICK.as_micros() as u64));
        recent.slice.standing.longest_wait_us = self.read_age_us.saturating_sub(network_us);
        recent.slice.standing.waiting = (self.read_age_us > 0).into();
        recent
    }

    fn on_failure(&mut self, error: &Error) {
        self.connection = None;
        self.failure = Some(error.to_string());
        self.recent.has_failed = true;
    }

    fn on_check(&mut self, took_us: u64) {
        let fastest_us = self.min_round_trip_us.map_or(took_us, |fastest| fastest.min(took_us));
        self.min_round_trip_us = Some(fastest_us);
        self.failure = None;
        self.recent.has_answered = true;
        let pause = took_us - fastest_us;
        if pause >= SHORTEST_PAUSE_US {
            let paused =
                Processor { paused_us: pause, longest_pause_us: pause, ..Processor::default() };
            self.recent.slice.processor.merge(&paused);
        }
    }

    fn on_read(&mut self, took_us: u64, error: Option<Error>) {
        self.recent.reads += 1;
        let slice = &mut self.recent.slice;
        let took_us = took_us.saturating_sub(self.min_round_trip_us.unwrap_or(0));
        slice.latencies.add(Micros(took_us));
        if took_us > MemberHistory::DEFAULT_LATENCY_GOAL.0 {
            let count = error.is_none().into();
            SlowRequests { wait: Wait::Leader, count, longest_us: took_us }.add_to(&mut slice.slow);
        }
        let Some(error) = error else { return };
        let text = error.to_string();
        let kind = match code_of(&error) {
            None | Some(Code::DeadlineExceeded) => ErrorKind::TimedOut,
            Some(Code::DataLoss) => ErrorKind::Corrupt,
            Some(Code::Unavailable) if Origin::of(&error) == Origin::Etcd => ErrorKind::Unavailable,
            Some(Code::PermissionDenied | Code::InvalidArgument | Code::FailedPrecondition) => {
                self.refuses_reads = true;
                return;
            }
            // Other errors are ignored here. The health check reports a broken connection, and
            // Status an old token.
            Some(_) => return,
        };
        let (who, operation) = (Etcd::OWN_CLIENT.to_owned(), Operation::Range);
        Failures { kind, text, who, operation, count: 1, ..Failures::default() }
            .add_to(&mut slice.errors);
    }
}

/// The calls to one member. They end when this is dropped.
pub struct Probes {
    results: Shared,
    _tasks: JoinSet<()>,
}

#[derive(Clone, Default)]
struct Shared(Arc<Mutex<ProbeResults>>);

impl Shared {
    fn lock(&self) -> MutexGuard<'_, ProbeResults> {
        self.0.lock().expect("no holder of the lock panics")
    }

    /// Waits for `call`, and keeps its `age` current. A time in which this process did not run
    /// is left out, so that a busy machine here does not look like a slow member.
    async fn time<T>(
        &self,
        age: fn(&mut ProbeResults) -> &mut u64,
        call: impl Future<Output = T>,
    ) -> (u64, T) {
        let mut call = std::pin::pin!(call);
        let mut waited = Duration::ZERO;
        loop {
            let began = Instant::now();
            let answer = timeout(TICK, &mut call).await;
            waited += began.elapsed().min(TICK + TICK / 4);
            let waited_us = waited.as_micros() as u64;
            *age(&mut self.lock()) = if answer.is_ok() { 0 } else { waited_us };
            if let Ok(answer) = answer {
                return (waited_us, answer);
            }
        }
    }

    async fn keep_checking(self, access: Access, url: Url) {
        loop {
            let (open, token) = {
                let findings = self.lock();
                (findings.connection(), findings.token.clone())
            };
            let check = async {
                let connection = match open {
                    Some(connection) => connection,
                    None => {
                        let connection =
                            with_timeout(CALL_TIMEOUT, access.connect(&url, token)).await?;
                        self.lock().token = connection.token();
                        self.lock().connection = Some(connection.clone());
                        connection
                    }
                };
                let call = with_timeout(CHECK_TIMEOUT, connection.call::<()>(HEALTH_CHECK, &()));
                match self.time(|it| &mut it.check_age_us, call).await {
                    (_, Err(error)) if !is_answer(&error) => Err(error),
                    (took_us, _) => Ok(took_us),
                }
            };
            match check.await {
                Ok(took_us) => self.lock().on_check(took_us),
                Err(error) => {
                    self.lock().on_failure(&error);
                    sleep(CONNECT_PAUSE).await;
                }
            }
            sleep(CHECK_PAUSE).await;
        }
    }

    async fn keep_reading(self, purpose: Purpose) {
        let key = Bytes::from_static(b"health");
        let request = RangeRequest { key, count_only: true, ..RangeRequest::default() };
        let (mut left, pause) = match purpose {
            Purpose::Diagnosis => (usize::MAX, READ_PAUSE),
            Purpose::Costs | Purpose::CostsByWriter => (FIRST_READS, Duration::ZERO),
        };
        while left > 0 && !self.lock().refuses_reads {
            let open = self.lock().connection();
            let Some(connection) = open else {
                sleep(TICK).await;
                continue;
            };
            let call =
                with_timeout(CALL_TIMEOUT, connection.call::<RangeResponse>("KV/Range", &request));
            let (took_us, answer) = self.time(|it| &mut it.read_age_us, call).await;
            self.lock().on_read(took_us, answer.err());
            left -= 1;
            sleep(pause).await;
        }
        self.lock().has_finished_reads = true;
    }

    /// Keeps calling Status, at the same moments as for all other members, counted from `start`.
    async fn keep_asking_status(self, id: u64, start: Instant) {
        let mut seconds = interval(STATUS_PAUSE);
        seconds.set_missed_tick_behavior(MissedTickBehavior::Skip);
        seconds.reset_at((start + 10 * TICK).into());
        loop {
            seconds.tick().await;
            let second = start.elapsed().as_secs();
            let open = self.lock().connection();
            let Some(connection) = open else { continue };
            let call = connection.call::<StatusResponse>("Maintenance/Status", &());
            let answer = with_timeout(CALL_TIMEOUT, call).await;
            let mut findings = self.lock();
            match answer {
                Ok(status)
                    if status.header.as_ref().is_some_and(|header| header.member_id == id) =>
                {
                    findings.recent.statuses.push((second, status.clone()));
                    findings.status = Some(status);
                }
                Ok(_) => findings.on_failure(&"its client URL leads to another member".into()),
                Err(error) if code_of(&error) == Some(Code::Unauthenticated) => {
                    findings.token = None;
                    findings.connection = None;
                }
                Err(_) => {}
            }
        }
    }
}

/// Whether the member itself has sent `error`, as a learner does.
fn is_answer(error: &Error) -> bool {
    code_of(error) == Some(Code::Unimplemented) || Origin::of(error) == Origin::Etcd
}

/// Which member to call, and how.
pub struct Target {
    pub id: u64,
    pub url: Url,
    pub is_learner: bool,
    pub token: Option<String>,
}

impl Probes {
    /// Starts the calls on the current runtime.
    pub fn start(access: &Access, target: Target, start: Instant, purpose: Purpose) -> Probes {
        let results = Shared::default();
        results.lock().token = target.token;
        results.lock().refuses_reads = target.is_learner;
        let mut tasks = JoinSet::new();
        tasks.spawn(results.clone().keep_checking(access.clone(), target.url));
        tasks.spawn(results.clone().keep_reading(purpose));
        tasks.spawn(results.clone().keep_asking_status(target.id, start));
        Probes { results, _tasks: tasks }
    }

    pub fn results(&self) -> MutexGuard<'_, ProbeResults> {
        self.results.lock()
    }
}
