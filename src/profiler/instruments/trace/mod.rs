//! The cluster trace: a run as one Chrome trace file for Perfetto (ui.perfetto.dev) or
//! chrome://tracing, a fold over its records and the history of its clients.
//!
//! The upper rows are an overview: the leader, the elections, each replica's role, the batches, and
//! the messages in flight by type and cause. Their slices last as long as what they show.
//!
//! The lower rows have the details. A replica's slice there is a *handling*: what one datagram or
//! one wake-up made it do. An arrow is a message to one receiver. The arrow of a lost message ends
//! on a row that says how it was lost. So a request can be followed: from its client's slice
//! (`request`) to the leader's, where its entry waits for a batch (`batch`), through the followers
//! (`message`), back to the handling that commits it, and to the client (`answer`). If the answers
//! to a later batch were faster, `wait` leads from the request to the handling that commits it. For
//! a put that was held, `wait` leads to where it came into the log, and on from there. Where
//! replicas have disks, `sync` leads from a handling over its sync to what left only then.
//!
//! - `chrome`: the events of the format, slices on tracks, and where lost messages end;
//! - `rows`: the order and the labels of the rows;
//! - `nanos`: how times are written;
//! - `leadership`, `batches`, `traffic`: the rows of the overview; `periods` joins what overlaps;
//! - `handling`: which records make one handling;
//! - `messages`: messages from their sending to their end;
//! - `arrows`: how many messages ended in each way;
//! - `clients`: requests and answers;
//! - `replica`: a replica's tracks and counters, and what waits within it;
//! - `disk`: syncs, and what leaves only after them;
//! - `partition`: the periods of partitions; `faults`: those of pauses and other faults;
//! - `spans`: what replicas have timed within themselves, on tracks of their own.
//!
//! Perfetto has rules, and drops what breaks them, silently or with an error count: slices on one
//! track nest; both ends of an arrow are within slices; IDs are unique in the file; no arrow ends
//! before it starts, and none ends in a slice that began before the one it starts in (Perfetto
//! would turn it round). Records say when a handling began, not how long it took. So a slice is
//! drawn up to the next one of its track, at most 10 µs wide, and handlings of one microsecond
//! share it, in order.
//!
//! Times can be compared because the sources of a run share a clock: the virtual one, or the
//! machine's monotonic clock. A run on several machines would need measured clock offsets (accurate
//! to half a round trip at best). An arrow that seems to end before it begins ends on the row
//! for clock skew. This also happens in virtual runs with drifting clocks.

mod arrows;
mod batches;
mod chrome;
mod clients;
mod disk;
mod faults;
mod handling;
mod leadership;
mod messages;
mod nanos;
mod partition;
mod periods;
mod replica;
mod rows;
mod spans;
#[cfg(test)]
mod tests;
mod traffic;
mod transit;

use std::collections::BTreeMap;
use std::io::{self, Write};

use laconic_model::faults::AppliedFault;
use laconic_raft::{Member, Micros};
use laconic_records::{ClientRequest, Fact, Record, SIMULATOR};

use batches::Batches;
use chrome::ChromeFile;
use clients::Clients;
use handling::{Handling, Handlings};
use leadership::Leadership;
use messages::Messages;
use partition::Partition;
use replica::ReplicaTracks;
use rows::name_of;

pub use arrows::Arrows;
pub use chrome::Window;
pub use spans::{BadSpans, ClosedSpan, SpanFile};

/// What a trace shows in place of the numbers in records.
#[derive(Clone, Debug, Default)]
pub struct Labels {
    /// The name of each replica, by rank.
    pub names: Vec<String>,
    /// Whether they are members of a store. Its records know only at which member a client is.
    pub is_store: bool,
    /// The Unix time at which the records' time is 0. Without one, the trace starts at 0.
    pub origin: Option<Micros>,
    /// The faults that have left no record, such as pauses.
    pub faults: Vec<AppliedFault>,
}

impl Labels {
    /// Calls each replica by its name, or else by its ID. Only the members of a store have names.
    pub fn new(mut names: BTreeMap<u8, String>, replicas: u8) -> Labels {
        let is_store = !names.is_empty();
        let name = |rank| names.remove(&rank).unwrap_or_else(|| Member(rank).to_string());
        Labels { names: (0..replicas).map(name).collect(), is_store, ..Labels::default() }
    }
}

/// Draws a run into `out`. It needs the `records` on the run's clock, in time order and then of
/// source, the simulator last; the clients' requests, in any order; and the replicas' spans, if
/// any. Only what is in `window` is drawn. The returned arrows are those of the whole run.
///
/// # Errors
/// If `out` cannot be written.
pub fn draw(
    records: impl IntoIterator<Item = Record>,
    labels: Labels,
    requests: Vec<ClientRequest>,
    spans: Vec<SpanFile>,
    window: Window,
    out: impl Write,
) -> io::Result<Arrows> {
    let mut drawing = Drawing::new(&labels, requests, window, out);
    for (at, record) in transit::with_transit(records.into_iter()) {
        if let Fact::Answered { request, .. } = record.fact {
            drawing.clients.note_delay(request, at.since(record.at));
        }
        drawing.take_in(&Record { at, ..record });
    }

    faults::draw(&labels.faults, drawing.end, &mut drawing.chrome);
    for file in spans {
        let name = name_of(&labels.names, Member(file.rank()));
        file.draw(&name, &mut drawing.chrome);
    }
    drawing.finish()
}

/// A trace while it is drawn.
struct Drawing<W: Write> {
    chrome: ChromeFile<W>,
    names: Vec<String>,
    /// The names of a store's members, by rank. Its clients are called after them.
    hosts: Vec<String>,
    /// Whether a simulator has recorded anything so far. Only it sees crashes and losses.
    has_simulator: bool,
    leadership: Leadership,
    batches: Batches,
    handlings: Handlings,
    replicas: Vec<ReplicaTracks>,
    clients: Clients,
    messages: Messages,
    partition: Partition,
    end: Micros,
}

impl<W: Write> Drawing<W> {
    fn new(labels: &Labels, requests: Vec<ClientRequest>, window: Window, out: W) -> Drawing<W> {
        let names = &labels.names;
        let noun = if labels.is_store { "member" } else { "replica" };
        let plural = if names.len() == 1 { "" } else { "s" };
        let title = format!("{} {noun}{plural}", names.len());
        let mut chrome = ChromeFile::begin(out, &title, window, labels.origin.unwrap_or_default());
        // Rows are shown in the order in which they are made.
        let leadership = Leadership::begin(names, &mut chrome);
        let replicas = names.iter().map(|name| ReplicaTracks::begin(name, &mut chrome)).collect();
        let batches = Batches::begin(&mut chrome);
        Drawing {
            names: names.clone(),
            hosts: if labels.is_store { names.clone() } else { Vec::new() },
            has_simulator: false,
            leadership,
            batches,
            replicas,
            handlings: Handlings::default(),
            messages: Messages::new(names.len() as u8),
            clients: Clients::new(requests),
            partition: Partition::default(),
            chrome,
            end: Micros(0),
        }
    }

    fn take_in(&mut self, record: &Record) {
        self.end = self.end.max(record.at);
        self.has_simulator |= record.source == SIMULATOR;
        self.leadership.on_record(record, &mut self.chrome);
        self.batches.on_record(record);
        let over = match record.source {
            SIMULATOR => self.handlings.finish(),
            _ => self.handlings.take_in(record),
        };
        if let Some(handling) = over {
            self.on_handling(&handling);
        }
        if record.source == SIMULATOR {
            self.on_simulators(record);
        }
    }

    /// Draws a complete handling: its slice, and all arrows that start or end in it.
    fn on_handling(&mut self, handling: &Handling) {
        let Drawing { chrome, replicas, clients, messages, hosts, .. } = self;
        let Some(replica) = replicas.get_mut(handling.source.rank()) else {
            return;
        };
        if handling.is_acknowledgement()
            && let Some(slice) = replica.latest()
        {
            // The acknowledgement belongs to the append that it answers, so arrows lead on from
            // there.
            handling.complete(slice, hosts);
            handling.records.iter().for_each(|record| messages.on_sent(record, slice, chrome));
            return;
        }
        let mut slice = handling.slice(hosts);
        for record in &handling.records {
            match record.fact {
                Fact::Sent { .. } => messages.on_sent(record, &mut slice, chrome),
                Fact::Received { .. } => messages.on_end(record, Some(&mut slice), chrome),
                Fact::Stored { .. } => replica.on_stored(record, &mut slice, messages, chrome),
                Fact::Asked { request, .. } => {
                    clients.on_asked(record.at, request, &mut slice, chrome);
                }
                Fact::Answered { request, outcome, .. } => {
                    clients.on_answered(record.at, request, outcome, &mut slice, chrome);
                }
                _ => {}
            }
        }
        replica.on_handling(handling, slice, chrome);
    }

    fn on_simulators(&mut self, record: &Record) {
        let Drawing { chrome, replicas, messages, .. } = self;
        match record.fact {
            Fact::Routed { .. } => messages.on_end(record, None, chrome),
            Fact::Killed { member, by_itself } => {
                messages.on_killed(record.at, member);
                if let Some(replica) = replicas.get_mut(member.rank()) {
                    replica.on_killed(record.at, by_itself, chrome);
                }
            }
            Fact::Partitioned { majority } => {
                self.partition.on_partitioned(record.at, majority, chrome);
            }
            _ => {}
        }
    }

    fn finish(mut self) -> io::Result<Arrows> {
        if let Some(handling) = self.handlings.finish() {
            self.on_handling(&handling);
        }
        let Drawing { mut chrome, has_simulator, end, .. } = self;
        self.leadership.finish(end, &mut chrome);
        self.batches.finish(&mut chrome);
        self.partition.finish(end, &mut chrome);
        let (arrows, traffic) = self.messages.finish(end, has_simulator, &mut chrome);
        traffic.draw(&self.names, &mut chrome);
        for replica in self.replicas {
            replica.finish(end, has_simulator, &mut chrome);
        }
        self.clients.finish(end, &mut chrome);
        chrome.finish(&arrows)?;
        Ok(arrows)
    }
}
