//! Starts a member.

use std::io::{self, Write as _};
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use laconic_common::Failure;
use laconic_common::failure::CLOSED_FOR_MIGRATION_MESSAGE;
use laconic_common::url::sorted;
use laconic_history::{Event, directory};
use laconic_mvcc::Error;
use laconic_mvcc::api::MemberInfo;
use laconic_mvcc::command::Write;
use laconic_mvcc::node::{Node, Settings};
use laconic_mvcc::state::{Members, State};
use laconic_records::MonotonicClock;
use laconic_util::supervision::Notice;
use laconic_util::text_file::printable;
use rustix::fs::Mode;
use rustix::process::umask;
use tokio::runtime::{Builder, Runtime};
use tokio::time::Instant;

use super::bootstrap::{self, OpenedMember};
use super::open_files::{self, OTHER_CONNECTIONS};
use super::{data_directory, marker, preflight, rebuild, stop, token_file};
use crate::api::context::Api;
use crate::api::dispatch::{ClientService, PortKind};
use crate::api::evidence;
use crate::connections::limit::ConnectionLimit;
use crate::connections::listen::{self, Port};
use crate::driver::compactor::Retention;
use crate::driver::waiting::WaitingClients;
use crate::driver::{Dependencies, Driver, Exit};
use crate::flags::{self, Flags, Invocation};
use crate::history::{self, LoadedHistory, Sources};
use crate::member::events::DriverEvent;
use crate::member::handle::NodeHandle;
use crate::member::identity::{Identity, random};
use crate::member::view::View;
use crate::peers::{Peers, UnappliedLog, report_failed_start};
use crate::security::auth::Tokens;
use crate::security::tls::Tls;
use crate::telemetry::{Telemetry, logging, metrics};
use crate::{supervisor, tasks};

/// Runs `laconic serve` with these arguments, until a signal or the member's removal.
///
/// # Errors
/// If the member cannot start, or its disk fails.
pub fn serve(arguments: &[String]) -> Result<(), Failure> {
    let exit = match start(arguments) {
        Ok(Exit::Restart) => Err(start_again()),
        exit => exit,
    };
    // Check the raw arguments, because the supervisor must also learn of flags that cannot be
    // parsed.
    if arguments.iter().any(|argument| argument == "--supervised") {
        match &exit {
            Ok(Exit::Stopped | Exit::Restart) => {}
            Ok(Exit::Removed) | Err(Failure::Removed(_)) => Notice::Removed.send(),
            Err(failure) => Notice::Failed(failure.to_string()).send(),
        }
    }
    exit.map(|_| ())
}

/// Replaces this process with a new run of its command, so that it needs no supervisor. It returns
/// only if that fails.
fn start_again() -> Failure {
    let error = match std::env::current_exe() {
        Ok(program) => Command::new(program).args(std::env::args_os().skip(1)).exec(),
        Err(error) => error,
    };
    Failure::environment("the member must start again, but cannot do so by itself", error)
}

fn start(arguments: &[String]) -> Result<Exit, Failure> {
    let (flags, warnings) = match flags::read(arguments, &flags::environment())? {
        Invocation::Serve { flags, warnings } => (flags, warnings),
        Invocation::Print(text) => {
            // The reader may have closed the pipe.
            let _ = io::stdout().write_all(text.as_bytes());
            return Ok(Exit::Stopped);
        }
    };
    if flags.check {
        return check(&flags, &warnings).map(|()| Exit::Stopped);
    }
    // Everything that a member writes is private.
    umask(Mode::RWXG | Mode::RWXO);
    open_files::raise_limit();
    metrics::install_recorder();
    let span_outputs = logging::start(&flags)?;
    for warning in warnings {
        tracing::warn!("{warning}");
    }
    // The driver and the peers have this thread to themselves, so no client can delay a heartbeat.
    let core = Builder::new_current_thread().enable_all().build().map_err(cannot_start_threads)?;
    let clients = client_threads().map_err(cannot_start_threads)?;
    let result = core.block_on(run(flags.into(), &clients));
    drop(span_outputs);
    // Let the last answers and spans leave.
    std::thread::sleep(Duration::from_millis(100));
    // A thread may be stuck on a stalled disk, so none is waited for.
    core.shutdown_background();
    clients.shutdown_background();
    result
}

/// Carries out `--check`.
fn check(flags: &Flags, warnings: &[String]) -> Result<(), Failure> {
    let mut problems = preflight::problems(flags);
    problems.extend(preflight::file_problems(flags).iter().map(Failure::to_string));
    // The reader may have closed the pipe.
    let print = |line: &str| drop(writeln!(io::stdout(), "{}", printable(line)));
    warnings.iter().for_each(|warning| print(warning));
    if !problems.is_empty() {
        return Err(Failure::Input(problems.join("; ")));
    }
    print("The settings are valid.");
    Ok(())
}

/// The threads that serve clients. They take half of the CPUs, and leave the rest to the core, the
/// log and the kernel. More would mostly wake each other. tokio's own variable still counts.
fn client_threads() -> io::Result<Runtime> {
    let mut builder = Builder::new_multi_thread();
    if std::env::var_os("TOKIO_WORKER_THREADS").is_none() {
        let cpus = std::thread::available_parallelism().map_or(1, usize::from);
        builder.worker_threads(cpus.div_ceil(2));
    }
    builder.thread_name("clients").enable_all().build()
}

fn cannot_start_threads(error: io::Error) -> Failure {
    Failure::environment("cannot start threads", error)
}

/// The settings, ports and files that a member needs to start.
struct StartupResources {
    settings: Settings,
    retention: Option<Retention>,
    /// The TLS settings for clients, and for peers.
    tls: [Option<Arc<Tls>>; 2],
    tokens: Tokens,
    client_ports: ClientPorts,
    peer_ports: Vec<Port>,
    stored: OpenedMember,
}

async fn prepare(flags: &Flags, client_threads: &Runtime) -> Result<StartupResources, Failure> {
    // Everything that can be wrong with the flags is found before anything is stored.
    let settings = flags.settings()?;
    let retention = Retention::of(flags)?;
    let client_tls = Tls::for_clients(flags)?;
    let peer_tls = Tls::for_peers(flags)?;
    let tokens = Tokens::of(flags)?;
    let client_ports = ClientPorts::open(flags, client_tls.as_ref(), client_threads)?;
    let open_peer_ports =
        || listen::open("--listen-peer-urls", &flags.listen_peer_urls, peer_tls.as_ref(), flags);
    // The peer ports stay closed during the bootstrap, or founders that start together would wait
    // for each other.
    drop(open_peer_ports()?);
    let stored = bootstrap::open(flags, peer_tls.as_deref()).await?;
    marker::set(flags);
    let peer_ports = open_peer_ports()?;
    let tls = [client_tls, peer_tls];
    Ok(StartupResources { settings, retention, tls, tokens, client_ports, peer_ports, stored })
}

/// Starts the parts of a member, and runs it until it stops.
async fn run(flags: Arc<Flags>, client_threads: &Runtime) -> Result<Exit, Failure> {
    let prepared = prepare(&flags, client_threads).await;
    if let Err(failure) = &prepared {
        report_failed_start(&flags, failure).await;
    }
    let StartupResources { settings, retention, tls, tokens, client_ports, peer_ports, stored } =
        prepared?;
    let OpenedMember { lock: _lock, identity, disk, recovered } = stored;
    let [client_tls, peer_tls] = tls;

    let me = identity.me();
    log_start(&identity, &flags);
    warn_of_refusals(&recovered.state, &flags);
    data_directory::warn_if_reserve_is_empty(&flags.subdirectory());
    open_files::warn_if_quota_does_not_fit(&flags);
    let clock = MonotonicClock::start();
    let request_timeout = Duration::from_micros(settings.request_timeout.0);
    let election_timeout = Duration::from_micros(settings.tuning.election_timeout_min_us);
    let elected_by = Instant::now() + 2 * election_timeout;
    let loss_after = recovered.loss.is_some().then(|| recovered.raft_state.log.last_index());
    let repairs = Vec::from_iter(recovered.repairs.iter().map(ToString::to_string));
    let node = Node::new(me, settings, random(), clock.now(), recovered);
    let (handle, channels) = NodeHandle::new(identity, &node, request_timeout);
    let (telemetry, history_requests) = Telemetry::new(&flags, &node, clock);
    let api = Api::new(handle.clone(), flags.clone(), &telemetry, tokens);
    let logged = UnappliedLog::of(&node).members();
    check_peer_urls(&handle.identity, &flags, &logged);
    let past = LoadedHistory::load(&handle, &flags, &telemetry, &node);
    let peers =
        Peers::start(handle.clone(), flags.clone(), telemetry.clone(), peer_tls.clone(), &logged);
    let dependencies = Dependencies {
        handle: handle.clone(),
        flags: flags.clone(),
        telemetry: telemetry.clone(),
        subscribers: api.subscribers.clone(),
        peers: peers.clone(),
        waiting_clients: WaitingClients::new(client_threads),
    };
    let driver = Driver::new(node, disk, channels, dependencies)?;
    for path in flags.out.iter().chain(&flags.black_box) {
        directory::restrict(path);
    }

    let max_connections = open_files::max_client_connections(&flags);
    let tls = client_tls.into_iter().chain(peer_tls).collect();
    let sources = Sources {
        handle: handle.clone(),
        flags: flags.clone(),
        telemetry: telemetry.clone(),
        peers: peers.clone(),
        tls,
        max_connections: max_connections as u64,
        max_compaction_delay: retention.map(Retention::longest_delay),
        loaded_history: past,
    };
    if flags.no_instruments {
        drop(history_requests);
    } else {
        history::start(sources, history_requests).map_err(cannot_start_threads)?;
    }
    for repair in repairs {
        telemetry.profiler.record(Event::Damage { words: repair });
    }

    let room = ConnectionLimit::new(OTHER_CONNECTIONS);
    for port in peer_ports {
        tasks::spawn(port.accept(room.clone(), peers.service()));
    }
    token_file::start(api.clone());
    let drained = client_ports.serve(&api, max_connections, elected_by, client_threads);
    tasks::spawn_on(client_threads, evidence::save_periodically(api.clone()));
    if let Some(retention) = retention {
        tasks::spawn(retention.compact_periodically(handle.clone()));
    }
    if let Some(readable) = loss_after {
        tasks::spawn(rebuild::report_recovery(handle.clone(), readable));
    }
    tasks::spawn(publish_member(handle, flags));
    tasks::spawn(stop::on_signal(api.clone(), drained));
    tasks::spawn(stop::on_removal(api.clone()));
    let exit = driver.run().await;
    stop::announce_shutdown(&api, &peers, exit.as_ref().err()).await;
    exit
}

fn log_start(identity: &Identity, flags: &Flags) {
    let me = identity.me();
    tracing::info!(
        "starting member {} ({:x}) of cluster {:x}; its ID in metrics and records is {me}",
        flags.name,
        identity.member_id,
        identity.cluster_id
    );
}

/// Warns if the member refuses every put although it is ready.
fn warn_of_refusals(state: &State, flags: &Flags) {
    if state.alarms.is_closed() {
        tracing::warn!("{CLOSED_FOR_MIGRATION_MESSAGE}");
    }
    if state.size() > flags.quota() {
        tracing::warn!(
            "the store has {} bytes, which exceeds the quota of {}: raise --quota-backend-bytes, \
             or puts are refused",
            state.size(),
            flags.quota()
        );
    }
}

/// Warns if the flags give other peer URLs than the stored ones. The other members call the stored
/// URLs, so a change of the flags alone cuts this member off.
fn check_peer_urls(identity: &Identity, flags: &Flags, logged: &Members) {
    let id = identity.member_id;
    let found = logged.find(id).or_else(|_| identity.known_members.find(id));
    let Ok((_, MemberInfo { peer_urls: stored, .. })) = found else { return };
    if let Some(given) = flags.moved_peer_urls(stored) {
        tracing::warn!(
            "the flags give the peer URLs {given}, but the other members call {}: change the flags \
             back, or run `etcdctl member update {id:x} --peer-urls={given}`",
            stored.join(",")
        );
    }
}

/// The ports that the clients' threads serve.
struct ClientPorts {
    clients: Vec<Port>,
    metrics: Vec<Port>,
}

impl ClientPorts {
    fn open(flags: &Flags, tls: Option<&Arc<Tls>>, threads: &Runtime) -> Result<Self, Failure> {
        // A socket belongs to the runtime in which it is opened.
        let _entered = threads.enter();
        let open = |flag, urls| listen::open(flag, urls, tls, flags);
        let mut clients = open("--listen-client-urls", &flags.listen_client_urls)?;
        clients.extend(open("--listen-client-http-urls", &flags.listen_client_http_urls)?);
        let metrics = open("--listen-metrics-urls", &flags.listen_metrics_urls)?;
        Ok(ClientPorts { clients, metrics })
    }

    /// Accepts up to `max` clients until the member stops. The result waits until their connections
    /// have ended.
    fn serve(
        self,
        api: &Arc<Api>,
        max: usize,
        elected_by: Instant,
        threads: &Runtime,
    ) -> impl Future<Output = ()> + use<> {
        let service = |kind, idle| ClientService::for_port(api.clone(), kind, idle, elected_by);
        let own = api.node.clone();
        tasks::spawn_on(threads, async move { own.inbox.wake_for_clients().await });
        let room = ConnectionLimit::new(max);
        for port in self.clients {
            let accept = port.accept(room.clone(), service(PortKind::Clients, room.idle.clone()));
            let stopping = api.stopping.clone();
            tasks::spawn_on(threads, async move {
                // Stop accepting as soon as the member stops. The shutdown takes all connection
                // permits, so a further connection would be reported as exceeding the limit.
                tokio::select! {
                    biased;
                    () = stopping.cancelled() => {}
                    () = accept => {}
                }
            });
        }
        let each = OTHER_CONNECTIONS / self.metrics.len().max(1);
        for port in self.metrics {
            // A full metrics port closes its oldest connection, idle or not, so it needs no shared
            // list of idle connections.
            let service = service(PortKind::Metrics, Arc::default());
            tasks::spawn_on(threads, port.accept_newest(each, service));
        }
        async move { room.until_empty().await }
    }
}

/// Publishes this member's name and URLs through the log. Once that entry is applied, the member
/// has caught up and may serve.
async fn publish_member(handle: Arc<NodeHandle>, flags: Arc<Flags>) {
    let Flags { name, advertise_client_urls: advertised, listen_client_urls, .. } = &*flags;
    let client_urls = sorted(if advertised.is_empty() { listen_client_urls } else { advertised });
    let id = handle.identity.member_id;
    let member = MemberInfo { id, name: name.clone(), client_urls, ..MemberInfo::default() };
    while let Err(error) = handle.write(Write::UpdateMember(member.clone())).await {
        if matches!(error, Error::MemberNotFound | Error::Stopped) {
            // The member is being removed, or is about to exit.
            return;
        }
        // With this error, the member has already logged why it accepts no entries (rule R81).
        if error != Error::Corrupt {
            tracing::info!("waiting for a quorum and for the log");
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    // The operator may stop another member next, so a new one must already count for the quorum.
    let has_joined = |view: &View| {
        view.configuration.voters.contains(handle.identity.me()) || view.is_learner(member.id)
    };
    while handle.wait_for_view(has_joined).await == Err(Error::Timeout) {
        tracing::info!("waiting to become a voter");
    }
    handle.inbox.send(DriverEvent::Ready).await;
    tracing::info!("ready to serve client requests at {}", sorted(listen_client_urls).join(","));
    supervisor::report_ready(&flags);
}
