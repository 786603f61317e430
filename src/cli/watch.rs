//! `laconic watch`: live message counts of another program's cluster.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use laconic_import::etcd::capture::{Capture, CaptureError};
use laconic_import::etcd::gaps::nobody;
use laconic_import::etcd::live::Live;
use laconic_import::etcd::tap::Tap;
use laconic_instruments::metrics::{SeenHandle, SeenMetrics};
use laconic_instruments::scrape::Endpoint;
use laconic_raft::{Cause, Event, Member, Term};
use laconic_records::{ClientRequest, Fact, OperationKind, Record, Sink};
use laconic_util::http::open;
use laconic_util::text_file;
use laconic_util::times::Unit;

use super::failure::{ExitStatus, Failure};
use super::output::print;

/// Unencrypted members send a readable message within this time, in microseconds.
const ENCRYPTED_US: u64 = 500_000;

/// Capture the packets between etcd's members, and count their messages live
#[derive(Args)]
pub struct WatchArguments {
    #[command(subcommand)]
    program: ProgramArguments,
}

#[derive(Subcommand)]
enum ProgramArguments {
    Etcd(EtcdArguments),
}

/// Watch the messages between etcd members in a live packet capture
#[derive(Args)]
#[command(after_help = "\
Example:
  tcpdump -i any -U -w - 'tcp port 2380' | laconic watch etcd --metrics 9100
  curl http://127.0.0.1:9100/metrics

Each line shows the traffic since the previous line.
Exit status: 0 end of input, 2 bad input, 4 the environment failed.")]
struct EtcdArguments {
    /// A capture file, or - for standard input
    #[arg(value_name = "CAPTURE", default_value = "-")]
    input: PathBuf,
    /// Serve /metrics for Prometheus at this address: PORT on 127.0.0.1, or IP:PORT
    #[arg(long, value_name = "ADDRESS")]
    metrics: Option<String>,
    /// Seconds between output lines
    #[arg(long, value_name = "SECONDS", default_value_t = 5)]
    #[arg(value_parser = Unit::Seconds.flag(1..=86_400))]
    every: u64,
}

/// Totals since the start.
#[derive(Clone, Copy, Debug, Default)]
struct Counts {
    /// Messages, in the order of [`Cause::ALL`].
    sent: [u64; Cause::ALL.len()],
    /// Writes and rounds of reads that were answered.
    writes: u64,
    reads: u64,
    leader: Option<(Member, Term)>,
}

/// Counts and metrics computed from the records.
#[derive(Default)]
struct Watched {
    names: Vec<String>,
    counts: Counts,
    metrics: SeenMetrics,
}

impl Sink for Watched {
    fn record(&mut self, record: &Record) {
        self.metrics.record(record);
        match record.fact {
            Fact::Sent { why, .. } => self.counts.sent[why.cause() as usize] += 1,
            Fact::State(Event::BecameLeader { term, .. }) => {
                self.counts.leader = Some((record.source, term));
            }
            _ => {}
        }
    }
}

impl Watched {
    fn know(&mut self, names: &[String]) {
        self.names = names.to_vec();
        self.metrics.know(names);
    }

    fn on_request(&mut self, request: &ClientRequest) {
        if request.answer.is_none() {
            return;
        }
        self.metrics.on_answered(request.operation);
        match request.operation {
            OperationKind::Put => self.counts.writes += 1,
            OperationKind::Get => self.counts.reads += 1,
        }
    }

    /// One line about the traffic in the `seconds` since `before`.
    fn line(&self, before: &Counts, seconds: f64) -> String {
        let now = &self.counts;
        let spent = |of: fn(Cause) -> bool| {
            let causes = Cause::ALL.into_iter().filter(|cause| of(*cause));
            causes.map(|cause| now.sent[cause as usize] - before.sent[cause as usize]).sum::<u64>()
        };
        let each = |messages: u64, requests: u64| match requests {
            0 => String::new(),
            _ => format!(" ({:.1} messages each)", messages as f64 / requests as f64),
        };
        let is_beat = |cause| matches!(cause, Cause::Heartbeat | Cause::Probe);
        let writes = now.writes - before.writes;
        let reads = now.reads - before.reads;
        let mut line = format!("{:.1} messages per second", spent(|_| true) as f64 / seconds);
        let _ = write!(line, ", {:.1} of them heartbeats", spent(is_beat) as f64 / seconds);
        let for_writes =
            spent(|cause| !matches!(cause, Cause::Heartbeat | Cause::Probe | Cause::Confirm));
        let _ = write!(line, "; {writes} writes{}", each(for_writes, writes));
        let for_reads = spent(|cause| cause == Cause::Confirm);
        let _ = write!(line, ", {reads} rounds of reads{}", each(for_reads, reads));
        if let Some((leader, term)) = now.leader {
            let name = self.names.get(leader.rank()).map_or("", String::as_str);
            let _ = write!(line, "; {name} leads in term {term}");
        }
        line + "\n"
    }
}

/// Serves the metrics at `address` as long as the process lives.
fn serve(address: &str, metrics: SeenHandle) -> Result<(), Failure> {
    let is_port = address.bytes().all(|byte| byte.is_ascii_digit());
    let full = if is_port { format!("127.0.0.1:{address}") } else { address.to_owned() };
    let started = open(&full).and_then(|(listener, bound)| {
        Endpoint(metrics).start(listener)?;
        Ok(bound)
    });
    let bound = started.map_err(|error| Failure::environment(format!("{full}: {error}")))?;
    print(&format!("Metrics: http://{bound}/metrics\n"))
}

/// Watches until the packets are over.
pub fn run(arguments: &WatchArguments) -> Result<ExitStatus, Failure> {
    let ProgramArguments::Etcd(EtcdArguments { input, metrics, every }) = &arguments.program;
    let is_pipe = input == Path::new("-");
    let name = if is_pipe { "standard input".to_owned() } else { input.display().to_string() };
    let wrong = |reason: String| Failure::input(format!("{name}: {reason}"));
    let mut watched = Watched::default();
    if let Some(address) = metrics {
        serve(address, watched.metrics.handle())?;
    }
    let reader = text_file::open(input).map_err(|error| wrong(error.to_string()))?;
    let mut capture = Capture::open(reader).map_err(|error| wrong(error.to_string()))?;
    let mut tap = Tap::default();
    let mut live = Live::default();
    let mut sightings = Vec::new();
    let mut before = Counts::default();
    let mut told_us = None;
    let mut began_us = None;
    let mut is_heard = false;
    loop {
        let packet = match capture.next_packet() {
            Ok(Some(packet)) => packet,
            // The capturing process may be stopped in the middle of a packet.
            Ok(None) | Err(CaptureError::Truncated(_)) => break,
            Err(error) => return Err(wrong(error.to_string())),
        };
        tap.take_in(&packet, &mut sightings);
        let now_us = tap.now_us();
        is_heard |= !sightings.is_empty();
        if !is_heard
            && tap.overview().encrypted.is_some()
            && now_us >= *began_us.get_or_insert(now_us) + ENCRYPTED_US
        {
            return Err(wrong(nobody(tap.overview())));
        }
        for sighting in sightings.drain(..) {
            let requests = live.take_in(sighting, &mut watched, |watched, members| {
                watched.know(members.names());
            });
            let requests = requests.map_err(|error| wrong(error.to_string()))?;
            requests.iter().for_each(|request| watched.on_request(request));
        }
        let since_us = *told_us.get_or_insert(now_us);
        if now_us >= since_us + every * 1_000_000 && live.members().is_some() {
            print(&watched.line(&before, (now_us - since_us) as f64 / 1e6))?;
            before = watched.counts;
            told_us = Some(now_us);
        }
    }
    if live.members().is_some() {
        Ok(ExitStatus::Good)
    } else if is_heard {
        Err(wrong("holds no cluster of etcd with three members or more".to_owned()))
    } else {
        Err(wrong(nobody(tap.overview())))
    }
}
