//! Gets the evidence about a cluster: from its members, their directories, or a saved file. `etcd`
//! has the sources of etcd.

use std::fs::{self, File};
use std::io::BufReader;
use std::path::{Path, PathBuf};
use std::time::Duration;

use laconic_admin::Remote;
use laconic_doctor::Diagnosis;
use laconic_history::{
    CompressedSlice, Evidence, MemberHistory, Period, directory, file, unix_now,
};
use laconic_raft::Micros;
use laconic_server::for_admin::{files_in, has_store};
use laconic_sources::{Cluster, Input, LogSource, Purpose, find_outage};

use super::endpoints::{NoCluster, Running, credentials, find_either};
use super::etcd::{Files, prometheus, sample};
use crate::cli::endpoints::{Endpoints, PrometheusFlags};
use crate::cli::failure::Failure;
use crate::cli::period::{Moment, PeriodFlags};

/// How far back a running cluster is looked at by default.
pub const DEFAULT_AGE: Micros = Micros::from_seconds(3_600);

/// How far back Prometheus is asked by default.
const DEFAULT_HISTORY: Micros = Micros::from_seconds(30 * 86_400);

/// Where the evidence comes from.
pub enum Source {
    Running(Box<Remote>),
    Stored(Box<Evidence>),
    /// A running etcd remembers nothing, so it must be sampled.
    Etcd(Box<Cluster>),
}

/// What the doctor or the budget is to read.
pub struct Reading<'a> {
    pub paths: &'a [PathBuf],
    pub endpoints: &'a Endpoints,
    pub metrics_urls: &'a [String],
    pub prometheus: &'a PrometheusFlags,
    pub past: PeriodFlags,
    /// For how long a running etcd is sampled, and what for.
    pub length: Duration,
    pub purpose: Purpose,
    pub takes_snapshot: bool,
}

/// What the given paths hold.
#[derive(Default)]
struct Inputs {
    /// The evidence of Laconic, or in saved files.
    stored: Vec<(PathBuf, Evidence)>,
    etcd: Files,
}

impl Inputs {
    fn of(paths: &[PathBuf]) -> Result<Inputs, Failure> {
        let mut inputs = Inputs::default();
        for path in paths {
            // A member that has moved from etcd may still have etcd's database in its directory.
            let input = if has_store(path) { Input::Other } else { Input::of(path)? };
            match input {
                Input::Snapshot(file) => inputs.etcd.snapshots.push(file),
                Input::Log(log) => inputs.etcd.logs.push(log),
                Input::Saved(content) => {
                    let saved =
                        Evidence::decode(content).map_err(|it| Failure::input_at(path, it))?;
                    inputs.stored.push((path.clone(), saved));
                }
                Input::Other if path.is_dir() && !is_of_laconic(path) => {
                    inputs.etcd.logs.push(LogSource::Directory(path.clone()));
                }
                Input::Other => inputs.stored.push((path.clone(), stored_at(path)?)),
            }
        }
        let is_of_etcd = |(_, evidence): &(PathBuf, Evidence)| evidence.etcd.is_some();
        let has_etcd = !inputs.etcd.is_empty() || inputs.stored.iter().any(is_of_etcd);
        match inputs.stored.first().filter(|_| has_etcd && paths.len() > 1) {
            Some((path, _)) => {
                Err(Failure::input_at(path, "cannot be read together with files of etcd"))
            }
            None => Ok(inputs),
        }
    }

    fn into_evidence(self) -> Result<Evidence, Failure> {
        if self.etcd.is_empty() {
            return joined(self.stored);
        }
        let snapshot = self.etcd.read_snapshot()?;
        self.etcd.add_to(Evidence::default(), snapshot)
    }
}

fn is_of_laconic(path: &Path) -> bool {
    has_store(path) || directory::find(path).is_some() || !data_directories(path).is_empty()
}

/// Says what a silent port can mean: etcd serves no call until it has had a majority once.
fn explain_silence(NoCluster { mut failure, has_silent_endpoint }: NoCluster) -> Failure {
    if has_silent_endpoint {
        failure.message += "; an etcd that takes connections but stays silent may be waiting for \
                            a majority, so give the doctor its --metrics-urls and its log";
    }
    failure
}

fn micros(length: Duration) -> Micros {
    Micros(length.as_micros().try_into().unwrap_or(u64::MAX))
}

/// The period that `flags` ask for. Times ago count from `now`. By default it has this `length`.
fn period(flags: PeriodFlags, now: Micros, length: Micros) -> Result<Period, Failure> {
    let time = |moment| match moment {
        Moment::Ago(ago) => now.since(micros(ago)),
        Moment::At(at) => micros(at),
    };
    let until = flags.until.map(time);
    let from = flags.since.map_or(until.unwrap_or(now).since(length), time);
    let period = Period::new(from, until.unwrap_or(Micros::NEVER));
    if period.from >= period.until {
        return Err(Failure::input("--since must be earlier than --until"));
    }
    Ok(period)
}

impl Source {
    /// The running cluster at `endpoints`, unless there are `paths`.
    pub fn open(
        endpoints: &Endpoints,
        metrics_urls: &[String],
        paths: &[PathBuf],
    ) -> Result<Source, Failure> {
        if !endpoints.is_chosen(!paths.is_empty())? {
            return Ok(Source::Stored(stored(paths)?.into()));
        }
        Ok(match find_either(endpoints, metrics_urls)? {
            Running::Laconic(remote) => Source::Running(remote),
            Running::Etcd(cluster) => Source::Etcd(cluster),
        })
    }

    /// Like [`Source::open`], but it samples etcd at once, and adds etcd's files among the paths.
    fn open_whole(reading: &Reading) -> Result<Source, Failure> {
        let Reading { endpoints, paths, .. } = *reading;
        let inputs = Inputs::of(paths)?;
        let has_prometheus = reading.prometheus.prometheus.is_some();
        if let Some((path, _)) = inputs.stored.first().filter(|_| has_prometheus) {
            return Err(Failure::input_at(path, "cannot be read together with --prometheus"));
        }
        let is_live = if inputs.etcd.is_empty() && !has_prometheus {
            endpoints.is_chosen(!paths.is_empty())?
        } else {
            endpoints.is_typed()
                || reading.takes_snapshot
                || reading.purpose == Purpose::CostsByWriter
        };
        if reading.takes_snapshot && !(is_live && inputs.etcd.snapshots.is_empty()) {
            return Err(Failure::input(
                "--take-snapshot needs a running etcd, and no other snapshot",
            ));
        }
        if !is_live {
            return Ok(Source::Stored(inputs.into_evidence()?.into()));
        }

        let has_more = has_prometheus || !paths.is_empty();
        let evidence = match find_either(endpoints, reading.metrics_urls) {
            Ok(Running::Laconic(remote)) if !has_more => return Ok(Source::Running(remote)),
            Ok(Running::Laconic(_)) => {
                return Err(Failure::input(
                    "--endpoints is Laconic, so give it without files and --prometheus",
                ));
            }
            Ok(Running::Etcd(cluster)) => sample_with_files(*cluster, reading, inputs.etcd)?,
            // The other sources still give an answer.
            Err(NoCluster { failure, .. }) if has_more => {
                let mut evidence = inputs.into_evidence()?;
                evidence.problems.push(failure.message);
                if has_prometheus {
                    evidence.etcd.get_or_insert_default().has_failed_sample = true;
                }
                evidence
            }
            // Without a leader, members cannot check a login. They report the outage to anyone.
            Err(failure) => {
                let Ok(access) = credentials(endpoints) else { return Err(failure.into()) };
                let urls = &endpoints.endpoints;
                let of_etcd = || find_outage(urls, reading.metrics_urls, &access);
                Remote::find_outage(urls, &access)
                    .or_else(of_etcd)
                    .ok_or_else(|| explain_silence(failure))?
            }
        };
        Ok(Source::Stored(evidence.into()))
    }

    /// The evidence about the period that `flags` ask for, and that period.
    pub fn load(&self, flags: PeriodFlags) -> Result<(Evidence, Period), Failure> {
        match self {
            Source::Running(remote) => {
                let period = period(flags, unix_now(), DEFAULT_AGE)?;
                let evidence = fetch(remote, period, remote.storage_counter())?;
                Ok((Evidence { asked: Some(period), ..evidence }, period))
            }
            Source::Stored(evidence) => {
                let given = period(flags, evidence.period().until, Micros::NEVER)?;
                let saved = evidence.asked.filter(|_| given == Period::ALWAYS);
                Ok((Evidence::clone(evidence), saved.unwrap_or(given)))
            }
            Source::Etcd(_) => Err(Failure::input("etcd remembers no past, so use --for")),
        }
    }
}

impl Reading<'_> {
    /// The evidence of all sources about the period that was asked for, and that period.
    pub fn load(&self) -> Result<(Evidence, Period), Failure> {
        let Some(prometheus) = prometheus(self.prometheus)? else {
            return Source::open_whole(self)?.load(self.past);
        };
        let period = period(self.past, unix_now(), DEFAULT_HISTORY)?;
        let past = Period::new(period.from, period.until.min(unix_now()));
        if past.from >= past.until {
            return Err(Failure::input("--since must be in the past"));
        }

        // The history comes first, so that a mistake in its flags does not waste a whole sample.
        let series = prometheus.read(past)?;
        let (mut evidence, _) = Source::open_whole(self)?.load(PeriodFlags::default())?;
        series.add_to(&mut evidence)?;
        Ok((Evidence { asked: Some(period), ..evidence }, period))
    }
}

fn sample_with_files(
    cluster: Cluster,
    reading: &Reading,
    files: Files,
) -> Result<Evidence, Failure> {
    let mut snapshot = files.read_snapshot()?;
    let mut problems = Vec::new();
    // It comes first, so that its cost is not among the samples.
    if reading.takes_snapshot {
        let taken = cluster.take_snapshot();
        snapshot = taken.map_err(|it| problems.push(format!("--take-snapshot: {it}"))).ok();
    }
    let mut evidence = sample(cluster, reading.length, reading.purpose)?;
    evidence.problems.extend(problems);
    files.add_to(evidence, snapshot)
}

/// The evidence for a diagnosis of `period`. The member `counter` counts what fills the quota.
pub fn fetch(remote: &Remote, period: Period, counter: Option<u8>) -> Result<Evidence, Failure> {
    let evidence = remote.evidence(period.from.since(Diagnosis::LEAD_TIME), counter);
    if evidence.members.is_empty() {
        return Err(Failure::environment(evidence.problems.join("; ")));
    }
    Ok(evidence)
}

/// The directories with a history in `path`, which is a data directory, or has some directly inside
/// it.
pub fn data_directories(path: &Path) -> Vec<PathBuf> {
    let with_history =
        |directory: &Path| Some(files_in(directory)).filter(|it| it.join(file::NAME).is_file());
    if has_store(path) {
        return Vec::from_iter(with_history(path));
    }
    let inner = fs::read_dir(path).into_iter().flatten().flatten().map(|entry| entry.path());
    let mut all = Vec::from_iter(inner.chain([path.to_owned()]).filter_map(|it| with_history(&it)));
    all.sort();
    all.dedup();
    all
}

fn add_data_directory(evidence: &mut Evidence, directory: &Path) -> Result<(), Failure> {
    let path = directory.join(file::NAME);
    let stored = file::read(directory).map_err(|error| Failure::input_at(&path, error))?;
    let Some(state) = stored.state else {
        evidence.problems.push(format!("{}: it is damaged, or no history", path.display()));
        return Ok(());
    };
    if stored.intact_bytes.is_none() {
        evidence.problems.push(format!("{}: a part of it is damaged", path.display()));
    }
    let slices = stored.slices.iter().map(CompressedSlice::unpack).collect();
    evidence.members.push(MemberHistory { slices, ..state });
    Ok(())
}

fn saved(path: &Path) -> Result<Evidence, Failure> {
    let file = File::open(path).map_err(|error| Failure::input_at(path, error))?;
    Evidence::decode(BufReader::new(file)).map_err(|cause| Failure::input_at(path, cause))
}

fn stored_at(path: &Path) -> Result<Evidence, Failure> {
    let is_history = path.is_file() && path.file_name().is_some_and(|name| name == file::NAME);
    let path = if is_history { path.parent().unwrap_or(path) } else { path };
    if !is_history && !path.is_dir() {
        return saved(path);
    }
    let observations = directory::find(path);
    if let Some(file) = observations.as_deref().and_then(directory::find_evidence) {
        return saved(&file);
    }
    let mut evidence = Evidence::default();
    for directory in data_directories(path) {
        add_data_directory(&mut evidence, &directory)?;
    }
    if let Some(observations) = observations {
        let (all, problems) = directory::load(&observations);
        evidence.add_observations(&all);
        evidence.problems.extend(problems);
    }
    if evidence.members.is_empty() {
        let unreadable = fs::read_dir(path).err().map(|error| error.to_string());
        let none = "has no history: it is no data directory, or an earlier version has written it";
        let damage = evidence.problems.first().map(Failure::input);
        return Err(damage.unwrap_or(Failure::input_at(path, unreadable.unwrap_or(none.into()))));
    }
    Ok(evidence)
}

/// The evidence in these files and directories, which must be of one cluster.
pub fn stored(paths: &[PathBuf]) -> Result<Evidence, Failure> {
    Inputs::of(paths)?.into_evidence()
}

fn joined(parts: Vec<(PathBuf, Evidence)>) -> Result<Evidence, Failure> {
    let is_alone = parts.len() == 1;
    let mut all = Evidence::default();
    for (path, one) in parts {
        for member in one.members {
            let is_foreign = |other: &MemberHistory| other.state.cluster != member.state.cluster;
            if one.etcd.is_none() && all.members.iter().any(is_foreign) {
                return Err(Failure::input_at(&path, "its members are from several clusters"));
            }
            if all.member(member.state.rank).is_none() {
                all.members.push(member);
            }
        }
        all.problems.extend(one.problems);
        all.absent.extend(one.absent);
        all.foreign.extend(one.foreign);
        all.dead_endpoints.extend(one.dead_endpoints);
        all.asked = one.asked.filter(|_| is_alone);
        all.is_live = one.is_live && is_alone;
        all.etcd = one.etcd;
    }
    all.members.sort_by_key(|member| member.state.rank);
    Ok(all)
}
