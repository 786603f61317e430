//! Reads all sources, and sorts their lines by origin.

use std::collections::BTreeMap;
use std::io::{self, Read};
use std::path::Path;

use laconic_history::Evidence;
use laconic_util::text_file::{open_text, printable};

use crate::files::{LogSource, Search, TextFile};
use crate::input::{Input, contains};
use crate::lines::{decode, each_line, unwrap};
use crate::logs::{Members, Origin, Stream, add_histories};
use crate::pages::add_pages;
use crate::registry::Registry;
use crate::samples::{Page, Samples};
use crate::series::add_series;

/// With more records in all, the largest stream is made coarser. That bounds the memory.
const MAX_RECORDS: usize = 60_000;
const LINES_PER_CHECK: u64 = 4_096;
/// The most origins in one text.
const MAX_STREAMS: usize = 1_000;
const MAX_PROBLEMS: usize = 20;
/// A text of etcd shows that within this many bytes.
const TELLING_BYTES: u64 = 1 << 20;

#[derive(Default)]
struct Reader {
    members: Members,
    streams: Vec<Stream>,
    samples: Samples,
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

/// Whether a text with this `start` is an answer of Prometheus's query API.
fn is_answer(start: &[u8]) -> bool {
    let start = start.trim_ascii_start();
    start.starts_with(b"{") && contains(&start[..start.len().min(200)], "\"resultType\"")
}

impl Reader {
    /// How much of etcd the reader has found.
    fn found(&self) -> u64 {
        self.streams.len() as u64 + self.samples.of_server
    }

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
        if is_answer(content.fill_buf()?) {
            return self.samples.read_answers(content);
        }
        let origin =
            |labels: &Vec<String>| Origin { path: path.to_owned(), labels: labels.clone() };
        let mut open = BTreeMap::<Vec<String>, Stream>::new();
        let file = origin(&Vec::new());
        let mut section = String::new();
        let mut has_too_many = false;

        let result = each_line(content, &mut |text| {
            if let Some(name) = name_in_heading(text) {
                section = name;
                return;
            }
            if self.samples.take_line(&file, text) {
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

        let before = self.found();
        let mut problems = Search::run(source, &mut |text| self.read(text));
        if problems.is_empty() && self.found() == before {
            problems.push(refusal);
        }
        if problems.len() > MAX_PROBLEMS {
            let more = problems.drain(MAX_PROBLEMS..).count();
            problems.push(format!("and {more} more"));
        }
        problems
    }
}

/// Whether the file or the directory at `path` has a snapshot, a log or metrics of etcd. A pipe
/// is taken to have one, because it can be read only once.
pub fn has_text_of_etcd(path: &Path) -> bool {
    if !path.is_file() && !path.is_dir() {
        return path == Path::new("-") || path.exists();
    }
    let source = match (Input::of(path), open_text(path)) {
        (Ok(Input::Snapshot(_)), _) => return true,
        _ if path.is_dir() => LogSource::Directory(path.to_owned()),
        (_, Ok(text)) => LogSource::File(path.to_owned(), text),
        (_, Err(_)) => return false,
    };

    let (mut reader, mut has_answer) = (Reader::default(), false);
    Search::run(source, &mut |text| {
        has_answer |= is_answer(text.content.fill_buf()?);
        if has_answer || reader.found() > 0 {
            return Ok(());
        }
        reader.read(TextFile { content: &mut text.content.take(TELLING_BYTES), ..text })
    });
    has_answer || reader.found() > 0
}

/// Adds the logs and the pages of metrics in `sources` to `evidence`.
///
/// # Errors
/// If none is of etcd and there is no other evidence, or if they are of another cluster.
pub fn add_logs(evidence: &mut Evidence, sources: Vec<LogSource>) -> Result<(), String> {
    let members = Members::new(Registry::of(evidence));
    let mut reader = Reader { members, ..Reader::default() };
    let problems = Vec::from_iter(sources.into_iter().flat_map(|source| reader.search(source)));

    // Date the lines without a timestamp at the end of the dated ones. That is a better guess than
    // the current time.
    if let Some(end) = reader.streams.iter().filter_map(Stream::end).max() {
        reader.streams.iter_mut().for_each(|stream| stream.assume_time(end));
    }
    if !reader.streams.is_empty() {
        add_histories(evidence, reader.streams, reader.members)?;
    }

    reader.samples.check_one_cluster()?;
    let Samples { pages, mut histories, .. } = reader.samples;
    let mut single = Vec::new();
    for ((target, origin), pages) in pages {
        single.extend(pages.into_iter().map(|page| (target.clone(), origin.clone(), page)));
    }
    if histories.values().any(|pages| pages.len() > 1) {
        add_series(evidence, std::mem::take(&mut histories), None)?;
    }
    for (target, pages) in histories {
        let pages = pages.into_iter().map(|(at, metrics)| Page { at: Some(at), metrics });
        single.extend(pages.map(|page| (target.clone(), Origin::default(), page)));
    }
    add_pages(evidence, single);

    if evidence.members.is_empty() {
        return Err(problems.join("; "));
    }
    evidence.members.sort_by_key(|member| member.state.rank);
    evidence.problems.extend(problems);
    Ok(())
}
