//! `laconic import etcd`: the members' messages from a packet capture.

use std::collections::BTreeMap;
use std::mem::replace;
use std::panic::resume_unwind;
use std::path::{Path, PathBuf};
use std::sync::mpsc::sync_channel;

use clap::Args;
use laconic_import::Unknown;
use laconic_import::etcd::advice::{Probes, Traffic, advise};
use laconic_import::etcd::gaps::{Gaps, nobody};
use laconic_import::etcd::sealed::SealedSurvey;
use laconic_import::etcd::tap::{Overview, Sealed, Sighting, Tap};
use laconic_import::etcd::timers::{LONGEST_WAIT, Timers, USUAL_TIMEOUT};
use laconic_import::etcd::{Members, MembersError, Requests, Survey, Translator, Way, beside};
use laconic_import::import::{Learnt, Tally};
use laconic_import::infer::Timing;
use laconic_raft::Micros;
use laconic_records::archive::LinkCount;
use laconic_sim::directory::begin;
use laconic_util::text_file::shell_word;
use laconic_util::words::counted;
use serde_json::Value;

use super::captures::Captures;
use super::directory::{RunWriter, give_up, program, run_json};
use super::live::Live;
use crate::cli::failure::Failure;
use crate::cli::output::{complain, file_name};

/// Import the messages between etcd members from a packet capture
#[derive(Args)]
#[command(after_help = "\
Capture the peer port (2380) on the machine of the leader, or on all:
  tcpdump -i any -w etcd.pcap 'tcp port 2380'

Examples:
  laconic import etcd etcd.pcap -o run
  laconic import etcd etcd.pcap0 etcd.pcap1 etcd.pcap2 -o run
  laconic import etcd etcd.pcap --members a=10.0.0.1:2380,b=10.0.0.2:2380 -o run
  laconic budget run --format html -o run.html

docs/guides/other-programs.md explains the report for etcd.
Exit status: 0 success, 2 bad input or usage, 4 the environment failed.")]
pub struct EtcdArguments {
    /// Packet captures: pcap or pcapng, optionally gzipped; several are merged
    #[arg(value_name = "CAPTURE", required = true)]
    inputs: Vec<PathBuf>,
    /// The run directory to create
    #[arg(long, short = 'o', value_name = "RUN")]
    pub(super) out: PathBuf,
    /// Names for members, identified by peer address or ID
    #[arg(long, value_name = "NAME=HOST:PORT", value_delimiter = ',', value_parser = name)]
    members: Vec<(String, String)>,
    /// Non-voting members, by address or ID; those added during the capture are detected
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',')]
    learners: Vec<String>,
    /// Replace the run in RUN; other files there are kept
    #[arg(long)]
    pub(super) force: bool,
}

/// Messages per batch between the threads, and the channel's capacity in batches.
const BATCH: usize = 128;
const BATCHES: usize = 64;

/// Reads the captures at `paths` on a separate thread and calls `each` for every message.
fn read(
    paths: &[PathBuf],
    sealed: Sealed,
    mut each: impl FnMut(&Sighting) -> Result<(), Failure>,
) -> Result<(Overview, Vec<String>), Failure> {
    let mut captures = Captures::open(paths)?;
    let (sender, receiver) = sync_channel::<Vec<Sighting>>(BATCHES);
    let listen = move || {
        let mut tap = Tap::new(sealed);
        let mut batch = Vec::with_capacity(BATCH);
        while let Some(packet) = captures.next()? {
            tap.take_in(&packet, &mut batch);
            let is_full = batch.len() >= BATCH;
            if is_full && sender.send(replace(&mut batch, Vec::with_capacity(BATCH))).is_err() {
                // The receiver has stopped and reports its own error.
                break;
            }
        }
        let _ = sender.send(batch);
        Ok((tap.finish(), captures.cut_off))
    };
    std::thread::scope(|scope| {
        let reader = scope.spawn(listen);
        let handed_on = receiver.iter().try_for_each(|batch| batch.iter().try_for_each(&mut each));
        drop(receiver);
        let overview = reader.join().unwrap_or_else(|panic| resume_unwind(panic));
        handed_on.and(overview)
    })
}

/// The first pass looks for members for this long. Every member sends within that time.
const LOOK_US: u64 = 10_000_000;

/// Finds the members. Unless `whole` is set, it stops as soon as it has seen enough.
fn look(paths: &[PathBuf], sealed: &Sealed, whole: bool) -> Result<(Survey, Overview), Failure> {
    let mut captures = Captures::open(paths)?;
    let mut survey = Survey::default();
    let mut found = Vec::new();
    let mut tap = Tap::new(sealed.clone());
    let mut is_enough = false;
    while !is_enough && let Some(packet) = captures.next()? {
        tap.take_in(&packet, &mut found);
        for sighting in found.drain(..) {
            survey.take_in(&sighting);
            let is_late = survey.began_us().is_some_and(|at| sighting.at_us > at + LOOK_US);
            is_enough = !whole && is_late && survey.count() >= 3;
        }
    }
    Ok((survey, tap.finish()))
}

/// Prepares to classify TLS messages by length. Returns `Ignored` if it finds no encrypted cluster.
fn unseal(paths: &[PathBuf]) -> Result<Sealed, Failure> {
    let mut captures = Captures::open(paths)?;
    let mut tap = Tap::new(Sealed::Surveyed(SealedSurvey::default()));
    while let Some(packet) = captures.next()? {
        tap.take_in(&packet, &mut Vec::new());
    }
    let Sealed::Surveyed(survey) = tap.sealed() else {
        return Ok(Sealed::Ignored);
    };

    if survey.has_short_messages() {
        let words = "the members speak TLS, and seem to run etcd 3.7 or later. With TLS, only \
                     etcd 3.4 to 3.6 can be imported; capture a cluster with http:// peer URLs";
        return Err(Failure::input_at(&paths[0], words));
    }
    Ok(survey.finish().map_or(Sealed::Ignored, |unsealer| Sealed::Read(Box::new(unsealer))))
}

/// Parses `NAME=HOST:PORT`.
fn name(text: &str) -> Result<(String, String), String> {
    let named = text.split_once('=').filter(|(name, at)| !name.is_empty() && !at.is_empty());
    let (name, at) = named.ok_or("expected NAME=HOST:PORT")?;
    Ok((name.to_owned(), at.to_owned()))
}

/// The members, or the reason why they cannot be identified.
fn members(survey: Survey, overview: &Overview, learners: &[String]) -> Result<Members, String> {
    survey.finish(learners).map_err(|error| match error {
        MembersError::None => nobody(overview),
        _ => error.to_string(),
    })
}

/// Warnings about uncertain results, one sentence each.
fn doubts(members: &Members, overview: &Overview) -> Vec<String> {
    let mut doubts = Vec::new();
    if overview.under_way > 0 {
        doubts.push(format!(
            "{} never acknowledged, and counted as received: the receiver was gone, or the capture \
             ended.",
            counted(overview.under_way, "message was", "messages were")
        ));
    }
    if members.guessed > 0 {
        doubts.push(format!(
            "The receiver of the appends on {} was guessed: members share a machine, and the \
             capture began after they had connected.",
            counted(members.guessed as u64, "connection", "connections")
        ));
    }
    if overview.clock_steps > 0 {
        doubts.push(format!(
            "The clock was set {} while packets were captured, or the machine slept: that time is \
             left out.",
            counted(overview.clock_steps, "time", "times")
        ));
    }
    doubts
}

/// The results of an import, apart from the records.
struct Imported {
    learnt: Learnt,
    live: Option<Live>,
    timers: Timers,
    overview: Overview,
    gaps: Gaps,
    /// As in [`Traffic`].
    writes: (u64, u64),
    probes: Probes,
    /// The messages that are not part of Raft.
    others: Vec<LinkCount>,
}

/// Writes the run's records into `out`. Returns `None` if `members` covers only the start of the
/// capture, and an unknown member or a membership change appears later.
fn write(
    inputs: &[PathBuf],
    out: &Path,
    members: &mut Members,
    sealed: &Sealed,
    is_whole: bool,
) -> Result<Option<Imported>, Failure> {
    begin(out, &Value::Null).map_err(Failure::environment)?;
    let replicas = members.count();
    let mut writer = RunWriter::create(out, replicas, Timing::CAPTURED, false)?.analysed()?;
    let mut timers = Timers::new(replicas);
    let mut translator = Translator::in_term(replicas, members.began_in);
    let mut requests = Requests::new(replicas);
    let mut probes = Probes::default();
    let mut others = BTreeMap::<_, LinkCount>::new();
    let mut is_known = true;
    let mut unplaced = 0;
    let read = read(inputs, sealed.clone(), |sighting| {
        // If a member is unknown, the caller reads the capture again.
        is_known &= is_whole || members.know(sighting);
        let at = Micros(sighting.at_us.saturating_sub(members.began_us));
        let way = members.way(sighting);
        if !is_known {
            return Ok(());
        }
        let (from, to) = match way {
            Way::Between(from, to) => (from, to),
            Way::Beside => {
                let message = beside(at, &sighting.found);
                return requests.pass(message).try_for_each(|line| writer.take_in(line));
            }
            Way::Unknown => {
                unplaced += 1;
                return Ok(());
            }
        };
        timers.take_in(at, from, to, &sighting.found);
        let message = translator.translate(at, from, to, &sighting.found);
        if message.called.as_deref() == Some("MsgReadIndex") {
            probes.on_read(at, from);
        }
        if message.kind.is_none() {
            let link = (from.0, to.0);
            let sum = others.entry(link).or_insert(LinkCount { link, messages: 0, bytes: 0 });
            sum.messages += 1;
            sum.bytes += u64::from(sighting.found.bytes);
        }
        requests.take_in(message, &sighting.found).try_for_each(|line| writer.take_in(line))
    });
    let (overview, cut_off) = read.inspect_err(|_| give_up(out))?;
    let writes = requests.seen;
    requests.finish().try_for_each(|line| writer.take_in(line))?;
    let (learnt, live) = writer.finish()?;
    let gaps = Gaps::of(&overview, unplaced, cut_off);
    let others = others.into_values().collect();
    Ok(is_known.then_some(Imported {
        learnt,
        live,
        timers,
        overview,
        gaps,
        writes,
        probes,
        others,
    }))
}

/// Writes the run except `run.json`. Returns the content for that file, and the analysis.
pub fn import(arguments: &EtcdArguments) -> Result<(Value, Option<Live>), Failure> {
    let EtcdArguments { inputs, out, members: names, learners, .. } = arguments;
    let shown = inputs[0].display();
    let wrong = |reason: String| Failure::input(format!("{shown}: {reason}"));
    let is_pipe = |input: &&PathBuf| {
        std::fs::metadata(input).is_ok_and(|found| !found.is_file()) || *input == Path::new("-")
    };
    if let Some(pipe) = inputs.iter().find(is_pipe) {
        let words = "a capture is read twice, so save it to a regular file first";
        return Err(Failure::input_at(pipe, words));
    }
    let (mut survey, mut overview) = look(inputs, &Sealed::Ignored, false)?;
    let mut sealed = Sealed::Ignored;
    if survey.count() == 0 && overview.encrypted.is_some() {
        sealed = unseal(inputs)?;
        (survey, overview) = look(inputs, &sealed, true)?;
    }
    let mut members = self::members(survey, &overview, learners).map_err(wrong)?;
    members.rename(names).map_err(|error| wrong(error.to_string()))?;
    let mut imported = write(inputs, out, &mut members, &sealed, false)?;
    if imported.is_none() {
        // A member came later.
        let (survey, overview) = look(inputs, &sealed, true)?;
        members = self::members(survey, &overview, learners).map_err(wrong)?;
        members.rename(names).map_err(|error| wrong(error.to_string()))?;
        imported = write(inputs, out, &mut members, &sealed, true)?;
    }
    let Some(imported) = imported else {
        return Err(wrong("the membership changes in a way that cannot be followed".to_owned()));
    };
    let json = describe(inputs, &members, &imported)?;
    Ok((json, imported.live))
}

/// The content of `run.json`: what was learned, and what to do about it.
fn describe(inputs: &[PathBuf], members: &Members, imported: &Imported) -> Result<Value, Failure> {
    let Imported { learnt, timers, overview, gaps, writes, .. } = imported;
    let is_probed = imported.probes.are_most_reads();
    let mut doubts = doubts(members, overview);
    doubts.extend(is_probed.then(|| Probes::DOUBT.to_owned()));
    let shown = inputs[0].display();
    gaps.told.iter().chain(&doubts).for_each(|doubt| complain(format!("{shown}: {doubt}")));
    let replicas = members.count();
    let files: Vec<String> = inputs.iter().map(|path| shell_word(&file_name(path))).collect();
    let mut program = program(learnt, format!("laconic import etcd {} -o RUN", files.join(" ")));
    program.names = members.names().to_vec();
    program.doubts = doubts;
    program.others_by_link.clone_from(&imported.others);
    let Tally { others, counted: messages, .. } = &learnt.tally;
    let traffic = Traffic { others, messages: *messages, writes: *writes, is_probed };
    program.symptoms.retain_mut(|symptom| gaps.allow(symptom.disease) && advise(symptom, traffic));
    for example in program.symptoms.iter_mut().flat_map(|symptom| &mut symptom.example) {
        *example = members.named(example);
    }
    let advice = timers.advice(learnt.pace.election_timeout(), learnt.tally.ended_at);
    program.symptoms.extend(advice.filter(|symptom| gaps.allow(symptom.disease)));
    program.missing.clone_from(&gaps.told);
    if overview.is_estimated {
        program.unknown.extend([Unknown::Terms, Unknown::Entries, Unknown::Batches, Unknown::Puts]);
    }
    let mut json = run_json(&file_name(&inputs[0]), replicas, learnt, &program)?;
    if let Some(interval) = timers.interval() {
        // etcd sends heartbeats unconditionally, so their spacing is the configured interval.
        json["tuning"]["heartbeat_interval_us"] = interval.0.into();
    }
    if learnt.pace.election_timeout().is_none() {
        // No election was seen, so assume etcd's default.
        let timeout = USUAL_TIMEOUT.0;
        json["tuning"]["election_timeout_min_us"] = timeout.into();
        json["tuning"]["election_timeout_max_us"] = (timeout * LONGEST_WAIT).into();
    }
    Ok(json)
}
