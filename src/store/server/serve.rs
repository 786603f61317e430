//! Starts a member.

use std::io::{self, Write as _};
use std::sync::Arc;
use std::time::Duration;

use laconic_mvcc::Error;
use laconic_mvcc::api::Member;
use laconic_mvcc::command::Write;
use laconic_mvcc::node::Node;
use laconic_raft::{MemberSet, Micros};
use laconic_records::MonotonicClock;
use laconic_store_budget::folder;
use rustix::fs::Mode;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit, umask};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::time::Instant;

use crate::account::Profiler;
use crate::auth::{Passwords, Tokens};
use crate::clients::Site;
use crate::compactor::Retention;
use crate::driver::{Driver, view_of};
use crate::failure::Failure;
use crate::flags::{self, Flags, Invocation, sorted};
use crate::handle::{Event, Handle, View, random};
use crate::listen::Port;
use crate::observe::{self, Instruments};
use crate::peers::Peers;
use crate::tls::Tls;
use crate::workers::Workers;
use crate::{bootstrap, explain, listen, logging, stop};

/// The most connections on the peer ports, and on the metrics ports.
const OTHER_CONNECTIONS: usize = 128;
/// File descriptors that clients may not use, so that the log and the peers always get one.
const RESERVED_FILES: u64 = 2 * OTHER_CONNECTIONS as u64 + 64;
const CONCURRENT_SCANS: usize = 8;
const QUEUED_EVENTS: usize = 1_024;

/// Runs `laconic serve` with these arguments, until a signal or the member's removal.
///
/// # Errors
/// If the member cannot start, or its disk fails.
pub fn serve(arguments: &[String]) -> Result<(), Failure> {
    let (flags, warnings) = match flags::read(arguments)? {
        Invocation::Serve(flags, warnings) => (flags, warnings),
        Invocation::Print(text) => {
            // The reader may have closed the pipe.
            let _ = io::stdout().write_all(text.as_bytes());
            return Ok(());
        }
    };
    // Everything that a member writes is private.
    umask(Mode::RWXG | Mode::RWXO);
    logging::start(&flags)?;
    warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
    let failed = |error| Failure::environment("cannot start threads", error);
    let core = Builder::new_current_thread().enable_all().build().map_err(failed)?;
    let clients =
        Builder::new_multi_thread().thread_name("clients").enable_all().build().map_err(failed)?;
    let result = core.block_on(run(flags.into(), &clients));
    // Let the last answers leave.
    std::thread::sleep(Duration::from_millis(100));
    [core, clients].into_iter().for_each(Runtime::shutdown_background);
    result
}

/// Raises the limit on open files, and returns how many client connections fit into it.
fn client_room(flags: &Flags) -> usize {
    let maximum = getrlimit(Resource::Nofile).maximum;
    let _ = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum });
    let files = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    files
        .saturating_sub(RESERVED_FILES + laconic_wal::max_open_files())
        .max(files / 4)
        .min(flags.max_connections.into()) as usize
}

async fn run(flags: Arc<Flags>, client_threads: &Runtime) -> Result<(), Failure> {
    let (settings, retention, series) =
        (flags.settings()?, Retention::of(&flags)?, observe::install()?);
    let (client_tls, peer_tls) = (Tls::for_clients(&flags)?, Tls::for_peers(&flags)?);
    let (tokens, passwords) = (Tokens::of(&flags)?, Passwords::new(flags.bcrypt_cost));
    let entered = client_threads.enter();
    let open = |flag, urls| listen::open(flag, urls, client_tls.as_ref(), &flags);
    let mut client_ports = open("--listen-client-urls", &flags.listen_client_urls)?;
    client_ports.extend(open("--listen-client-http-urls", &flags.listen_client_http_urls)?);
    let metrics_ports = open("--listen-metrics-urls", &flags.listen_metrics_urls)?;
    drop(entered);
    // Check the peer ports before anything is stored. They stay closed during the bootstrap, or
    // founders that start together would wait for each other.
    let open_peer_ports =
        || listen::open("--listen-peer-urls", &flags.listen_peer_urls, peer_tls.as_ref(), &flags);
    open_peer_ports()?;
    let (identity, mut disk, recovered) = bootstrap::open(&flags, peer_tls.as_deref()).await?;
    let (peer_ports, me, clock) = (open_peer_ports()?, identity.me(), MonotonicClock::start());
    tracing::info!(
        "starting member {} ({:x}) of cluster {:x}; its ID in metrics and records is {me}",
        flags.name,
        identity.member_id,
        identity.cluster_id
    );

    let request_timeout = Duration::from_micros(settings.request_timeout.0);
    let elected_by =
        Instant::now() + 2 * Duration::from_micros(settings.tuning.election_timeout_min_us);
    let node = Node::new(me, settings, random(), clock.now(), recovered);
    let (events, arrived) = mpsc::channel(QUEUED_EVENTS);
    let views = watch::Sender::new(Arc::new(view_of(&node, MemberSet::only(me), false)));
    let (watchers, scans) =
        (Semaphore::new(flags.max_watchers as usize), Arc::new(Semaphore::new(CONCURRENT_SCANS)));
    let profiler = Arc::new(Profiler::new(&flags, clock));
    profiler.learn(&node.state().members);
    let handle = Arc::new(Handle {
        flags,
        identity,
        profiler,
        events,
        views: views.subscribe(),
        rare_changes: Default::default(),
        watch_index: Default::default(),
        shown_ahead: Default::default(),
        request_timeout,
        passwords,
        tokens,
        watchers,
        scans,
        stopping: Default::default(),
    });
    check_peer_urls(&handle);
    let instruments = Instruments::open(&handle, clock, disk.files().beside()?);
    handle.flags.out.iter().chain(&handle.flags.black_box).for_each(|path| folder::restrict(path));
    let (workers, peers) = (Workers::start(disk, &handle)?, Peers::start(handle.clone(), peer_tls));

    let room = Arc::new(Semaphore::new(OTHER_CONNECTIONS));
    for port in peer_ports {
        let peers = peers.clone();
        tokio::spawn(port.accept(room.clone(), |connection, from| peers.serve(connection, from)));
    }
    let site = Site { handle: handle.clone(), series: series.clone(), has_grpc: true, elected_by };
    let drained = serve_clients(site, client_ports, metrics_ports, client_threads);
    client_threads.spawn(async move {
        // Histograms keep each sample until this runs.
        loop {
            tokio::time::sleep(Duration::from_secs(10)).await;
            series.run_upkeep();
        }
    });
    if let Some(retention) = retention {
        tokio::spawn(retention.enforce(handle.clone()));
    }
    client_threads.spawn(explain::keep_saving(handle.clone()));
    tokio::spawn(announce(handle.clone()));
    tokio::spawn(stop::on_signal(handle.clone(), drained));
    tokio::spawn(stop::on_removal(handle.clone()));
    let (writes, reads, key_reads, recent, at_once) = Default::default();
    let (leave_at, awake_at) = (Micros::NEVER, clock.now());
    Driver {
        node,
        clock,
        handle,
        peers,
        workers,
        instruments,
        views,
        writes,
        reads,
        key_reads,
        recent,
        at_once,
        leave_at,
        awake_at,
    }
    .run(arrived)
    .await
}

/// The other members call the stored URLs, so a change of the flags alone cuts this one off.
fn check_peer_urls(handle: &Handle) {
    let (view, id) = (handle.view(), handle.identity.member_id);
    let found = view.state.members.find(id).or_else(|_| handle.identity.known.find(id));
    let Ok((_, Member { peer_urls: stored, .. })) = found else { return };
    if let Some(given) = handle.flags.moved_peer_urls(stored) {
        tracing::warn!(
            "the flags give the peer URLs {given}, but the other members call {}: change the flags \
             back, or run `etcdctl member update {id:x} --peer-urls={given}`",
            stored.join(",")
        );
    }
}

/// Accepts clients until the member stops. The result waits until their connections have ended.
fn serve_clients(
    site: Site,
    client_ports: Vec<Port>,
    metrics_ports: Vec<Port>,
    threads: &Runtime,
) -> impl Future<Output = ()> + use<> {
    let max = client_room(&site.handle.flags);
    let room = Arc::new(Semaphore::new(max));
    for port in client_ports {
        let (site, stopping) = (site.clone(), site.handle.stopping.clone());
        let accept = port.accept(room.clone(), |connection, caller| site.serve(connection, caller));
        threads.spawn(stopping.run_until_cancelled_owned(accept));
    }
    let each = OTHER_CONNECTIONS / metrics_ports.len().max(1);
    for port in metrics_ports {
        let site = Site { has_grpc: false, ..site.clone() };
        threads
            .spawn(port.accept_newest(each, |connection, caller| site.serve(connection, caller)));
    }
    async move { drop(room.acquire_many(max as u32).await) }
}

/// Publishes this member's name and URLs. Once that is applied, it has caught up and may serve.
async fn announce(handle: Arc<Handle>) {
    let Flags { name, advertise_client_urls: advertised, listen_client_urls, supervised, .. } =
        &*handle.flags;
    let client_urls = sorted(if advertised.is_empty() { listen_client_urls } else { advertised });
    let member = Member {
        id: handle.identity.member_id,
        name: name.clone(),
        client_urls,
        ..Member::default()
    };
    while let Err(error) = handle.write(Write::UpdateMember(member.clone())).await {
        if error == Error::MemberNotFound {
            // It is being removed.
            return;
        }
        tracing::info!("waiting for a quorum and for the log");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    // The operator may stop another member next, so a new one must already count for the quorum.
    let has_joined = |view: &View| {
        view.configured.voters.contains(handle.identity.me()) || view.is_learner(member.id)
    };
    while handle.until(has_joined).await == Err(Error::Timeout) {
        tracing::info!("waiting to become a voter");
    }
    handle.send(Event::Ready).await;
    tracing::info!("ready to serve client requests at {}", sorted(listen_client_urls).join(","));
    if let Err(error) = sd_notify::notify(&[sd_notify::NotifyState::Ready]) {
        tracing::warn!("cannot notify systemd: {error}");
    }
    if *supervised {
        let _ = writeln!(io::stdout(), "ready");
    }
}
