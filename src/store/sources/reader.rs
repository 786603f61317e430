//! Reads all sources, and sorts their lines by origin.

use std::collections::BTreeMap;
use std::io;

use laconic_history::{Evidence, Period, unix_now};
use laconic_raft::Micros;
use laconic_util::text_file::printable;

use crate::files::{LogSource, Search, TextFile};
use crate::lines::{decode, each_line, unwrap};
use crate::logs::{Members, Origin, Stream, add_histories, names};
use crate::metrics::Metrics;
use crate::pages::{PageLines, add_page};
use crate::registry::Registry;

/// With more records in all, the largest stream is made coarser. That bounds the memory.
const MAX_RECORDS: usize = 60_000;
const LINES_PER_CHECK: u64 = 4_096;
/// The most origins in one text.
const MAX_STREAMS: usize = 1_000;
const MAX_PROBLEMS: usize = 20;

struct Reader {
    members: Members,
    streams: Vec<Stream>,
    pages: Vec<(Origin, Metrics)>,
    lines: u64,
}

/// The name in a heading of `kubectl cluster-info dump`, `minikube logs` or `tail`.
fn name_in_heading(line: &str) -> Option<String> {
    if let Some(rest) = line.strip_prefix("==== START logs for container ") {
        let (container, pod) = rest.strip_suffix(" ====")?.split_once(" of pod ")?;
        return Some(format!("{}/{container}", pod.rsplit('/').next()?));
    }
    if line.starts_with("==== END logs for ") {
        return Some(String::new());
    }
    let name = line.strip_suffix(" <==")?.split_once("==> ")?.1;
    name.split(" [").next().map(str::to_owned)
}

impl Reader {
    /// Keeps the memory of the finished streams and of the `open` ones within the bound.
    fn downsample(&mut self, open: &mut BTreeMap<Vec<String>, Stream>) {
        let mut all = Vec::from_iter(self.streams.iter_mut().chain(open.values_mut()));
        all.sort_by_key(|stream| stream.records());
        let mut records: usize = all.iter().map(|stream| stream.records()).sum();
        while records > MAX_RECORDS
            && let Some(largest) = all.pop()
        {
            records -= largest.records();
            largest.downsample();
            records += largest.records();
        }
    }

    fn read(&mut self, TextFile { path, is_named_by_user, content }: TextFile) -> io::Result<()> {
        let origin =
            |labels: &Vec<String>| Origin { path: path.to_owned(), labels: labels.clone() };
        let mut open = BTreeMap::<Vec<String>, Stream>::new();
        let mut pages = PageLines::default();
        let mut section = String::new();
        let mut has_too_many = false;

        let result = each_line(content, &mut |text| {
            if let Some(name) = name_in_heading(text) {
                section = name;
                return;
            }
            if pages.take(text) {
                return;
            }

            let text = unwrap(text);
            let decoded = decode(&text);
            // Keep the lines of systemd and the kernel that mention etcd, because they report when
            // it was killed.
            let is_of_etcd = |name| matches!(name, "systemd" | "kernel") && text.contains("etcd");
            let names = [&section[..]]
                .into_iter()
                .chain(decoded.prefix.names())
                .filter(|it| !it.is_empty());
            let labels =
                Vec::from_iter(names.map(|it| if is_of_etcd(it) { "etcd" } else { it }.to_owned()));

            if open.len() >= MAX_STREAMS && !open.contains_key(&labels) {
                open.retain(|_, stream| stream.is_of_etcd);
                if open.len() >= MAX_STREAMS {
                    has_too_many = true;
                    return;
                }
            }
            let stream = open.entry(labels).or_insert_with_key(|it| Stream::new(origin(it)));
            stream.add(decoded, &mut self.members);

            self.lines += 1;
            if self.lines.is_multiple_of(LINES_PER_CHECK) {
                self.downsample(&mut open);
            }
        });

        // Any Go program can panic, so a bare panic counts as etcd's only if its origin says so.
        let is_excerpt = is_named_by_user && !open.values().any(|stream| stream.is_of_etcd);
        // Settings and other programs have etcd's name too, so the name alone is weak evidence.
        let has_log = open.values().any(|stream| stream.has_etcd_line);
        let counts = |it: &Stream| {
            let is_named_log = it.is_of_etcd && (it.has_fault || (!has_log && it.end().is_some()));
            let is_bare_fault = it.has_fault && (is_excerpt || it.origin.names_etcd());
            it.has_etcd_line || is_named_log || is_bare_fault
        };
        self.streams.extend(open.into_values().filter(counts));
        self.pages.extend(pages.into_pages().map(|page| (origin(&Vec::new()), page)));
        if has_too_many {
            return Err(io::Error::other("only the lines with its first 1,000 prefixes were read"));
        }
        result
    }

    /// Reads `source`, and returns a line for each problem with it.
    fn search(&mut self, source: LogSource) -> Vec<String> {
        let (path, cause) = match &source {
            LogSource::File(path, _) => (
                path,
                "not a file of `laconic doctor --out`, a snapshot, or a log or metrics of etcd",
            ),
            LogSource::Directory(path) => (
                path,
                "has no history, and no log of etcd: it is no data directory, or an earlier \
                 version has written it",
            ),
        };
        let refusal = printable(&format!("{}: {cause}", path.display()));

        let before = self.streams.len() + self.pages.len();
        let mut problems = Search::run(source, &mut |text| self.read(text));
        if problems.is_empty() && self.streams.len() + self.pages.len() == before {
            problems.push(refusal);
        }
        if problems.len() > MAX_PROBLEMS {
            let more = problems.drain(MAX_PROBLEMS..).count();
            problems.push(format!("and {more} more"));
        }
        problems
    }
}

/// Adds the logs and the pages of metrics in `sources` to `evidence`.
///
/// # Errors
/// If none is of etcd and there is no other evidence, or if they are of another cluster.
pub fn add_logs(evidence: &mut Evidence, sources: Vec<LogSource>) -> Result<(), String> {
    let members = Members::new(Registry::of(evidence));
    let mut reader = Reader { members, streams: Vec::new(), pages: Vec::new(), lines: 0 };
    let problems = Vec::from_iter(sources.into_iter().flat_map(|source| reader.search(source)));

    // Date the lines without a timestamp at the end of the dated ones. That is a better guess than
    // the current time.
    if let Some(end) = reader.streams.iter().filter_map(Stream::end).max() {
        reader.streams.iter_mut().for_each(|stream| stream.assume_time(end));
    }
    if !reader.streams.is_empty() {
        add_histories(evidence, reader.streams, reader.members)?;
    }

    // A metrics page has no time of its own.
    let end = if evidence.members.is_empty() { unix_now() } else { evidence.period().until };
    let moment = Period::new(end.since(Micros::from_seconds(1)), end);
    let (origins, pages): (Vec<_>, Vec<_>) = reader.pages.into_iter().unzip();
    let names = names(&origins);
    for (name, page) in names.iter().zip(&pages) {
        let is_telling = pages.len() > 1 && names.iter().filter(|it| *it == name).count() == 1;
        let id = page.member_id().filter(|_| !is_telling);
        add_page(evidence, id.map_or(name.clone(), |id| format!("{id:x}")), page, moment);
    }

    if evidence.members.is_empty() {
        return Err(problems.join("; "));
    }
    evidence.members.sort_by_key(|member| member.state.rank);
    evidence.problems.extend(problems);
    Ok(())
}
