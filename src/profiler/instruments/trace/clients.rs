//! The clients' requests. Each has a slice from its sending to its answer, with one slice inside
//! for its way to the replica and one for the answer. Arrows lead from clients to replicas and
//! back. A client has one row, and further rows for requests that overlap.
//!
//! An imported run has the same time for both ends of such an arrow. The slice then grows by a
//! microsecond, because an arrow must end after it starts.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;

use laconic_raft::Micros;
use laconic_records::{Address, AnswerKind, ClientRequest, RequestId};
use serde_json::json;

use super::chrome::{Arrow, ChromeFile, LostArrow, Slice, SliceTime, Tip};
use super::rows::{Part, Row};

/// An answer on its way to the client.
#[derive(Debug)]
struct Answer {
    arrow: Arrow,
    sent_at: Micros,
}

/// What replicas recorded of a request.
#[derive(Debug, Default)]
struct Drawn {
    /// The arrow from the client and when a replica received it, once one has.
    asked: Option<(Arrow, Micros)>,
    /// The answer that the client may have read.
    answer: Option<Answer>,
    /// The latency before the slice has grown.
    latency: Option<Micros>,
    /// How much later the sending of its answer is drawn than it was recorded.
    delay: Micros,
}

/// All requests of the clients.
#[derive(Debug)]
pub(super) struct Clients {
    requests: Vec<(ClientRequest, Drawn)>,
    places: BTreeMap<RequestId, usize>,
}

impl Clients {
    /// With all requests of the run.
    pub fn new(requests: Vec<ClientRequest>) -> Clients {
        let places = requests.iter().map(|request| request.request).zip(0..).collect();
        let requests = requests.into_iter().map(|request| {
            let latency = request.answered_at().map(|at| at.since(request.invoked_at()));
            (request, Drawn { latency, ..Drawn::default() })
        });
        Clients { requests: requests.collect(), places }
    }

    fn find(&mut self, request: RequestId) -> Option<&mut (ClientRequest, Drawn)> {
        let place = *self.places.get(&request)?;
        self.requests.get_mut(place)
    }

    /// A replica has received a request: the arrow from the client ends in that slice.
    pub fn on_asked<W: Write>(
        &mut self,
        at: Micros,
        request: RequestId,
        slice: &mut Slice,
        chrome: &mut ChromeFile<W>,
    ) {
        let Some((request, progress)) = self.find(request) else {
            return;
        };
        if progress.asked.is_some() {
            return;
        }
        let arrow = chrome.new_arrow("request", &*request.mid);
        progress.asked = Some((arrow.clone(), at));

        if request.invoked_at() == at {
            request.invoked_at_us = at.0.saturating_sub(1);
        }
        if request.invoked_at() < at {
            slice.tips.push(Tip { arrow, starts: false })
        } else {
            chrome.lose(LostArrow::AgainstTheClock, request.invoked_at(), at, arrow)
        }
    }

    /// Notes that `transit` has delayed the answer to `request`.
    pub fn note_delay(&mut self, request: RequestId, delay: Micros) {
        if let Some((_, progress)) = self.find(request) {
            progress.delay = delay;
        }
    }

    /// A replica answers: an arrow starts in that slice. The client has read the last answer that
    /// was sent before it had one.
    pub fn on_answered<W: Write>(
        &mut self,
        at: Micros,
        request: RequestId,
        outcome: AnswerKind,
        slice: &mut Slice,
        chrome: &mut ChromeFile<W>,
    ) {
        // The clients of a served cluster leave no history, so no answer can count as lost.
        if self.requests.is_empty() {
            return;
        }
        let arrow = chrome.new_arrow("answer", outcome.name());
        slice.tips.push(Tip { arrow: arrow.clone(), starts: true });

        let mut found = self.find(request);
        if let Some((request, Drawn { answer: None, delay, .. })) = &mut found
            && request.answered_at().is_some_and(|by| (by..=by + *delay).contains(&at))
        {
            request.answered_at_us = Some(at.0 + 1);
        }

        let in_time = found.filter(|(request, _)| request.answered_at().is_some_and(|by| at < by));
        match in_time {
            Some((_, progress)) => {
                let answer = Answer { arrow, sent_at: at };
                if let Some(Answer { arrow, sent_at }) = progress.answer.replace(answer) {
                    chrome.lose(LostArrow::Answer, sent_at, at, arrow);
                }
            }
            None => chrome.lose(LostArrow::Answer, at, at, arrow),
        }
    }

    /// Draws all requests. Those without an answer are drawn up to the run's `end`.
    pub fn finish<W: Write>(self, end: Micros, chrome: &mut ChromeFile<W>) {
        let mut changes: BTreeMap<Micros, i64> = BTreeMap::new();
        let mut by_client: BTreeMap<Address, Vec<(ClientRequest, Drawn)>> = BTreeMap::new();
        for (request, progress) in self.requests {
            let begin = request.invoked_at();
            let over = request.answered_at().unwrap_or(end.max(begin)) + Micros(1);
            *changes.entry(begin).or_default() += 1;
            *changes.entry(over).or_default() -= 1;
            by_client.entry(request.client).or_default().push((request, progress));
        }
        for (client, requests) in by_client {
            for (number, of_row) in (1..).zip(into_rows(requests)) {
                let name = match number {
                    1 => format!("client {client}"),
                    _ => format!("client {client} ({number})"),
                };
                let row = chrome.new_row(Part::Details, &name);
                draw_row(of_row, end, row, chrome);
            }
        }
        let mut waiting = 0;
        for (at, change) in changes {
            waiting += change;
            chrome.counter(at, "requests in flight", "requests", waiting.max(0) as u64);
        }
    }
}

/// When `request` ends. Without an answer it never does.
fn open_until(request: &ClientRequest) -> Micros {
    request.answered_at().unwrap_or(Micros::NEVER).max(request.invoked_at())
}

/// Puts each of a client's `requests` on the first row that is free.
/// Viewers cannot show slices that overlap partly on one row.
fn into_rows(mut requests: Vec<(ClientRequest, Drawn)>) -> Vec<Vec<(ClientRequest, Drawn)>> {
    requests.sort_by_key(|(request, _)| (request.invoked_at(), open_until(request)));

    let mut rows: Vec<Vec<_>> = Vec::new();
    let mut busy: BTreeSet<(Micros, usize)> = BTreeSet::new();
    let mut free = BTreeSet::new();
    for (request, progress) in requests {
        // A client follows a redirect in the microsecond of that answer, which is no overlap.
        while let Some(&(until, row)) = busy.first()
            && until <= request.invoked_at()
        {
            busy.pop_first();
            free.insert(row);
        }

        let row = free.pop_first().unwrap_or(rows.len());
        if row == rows.len() {
            rows.push(Vec::new());
        }
        busy.insert((open_until(&request), row));
        rows[row].push((request, progress));
    }
    rows
}

/// A moment of a client: it sends a request, or reads an answer.
#[derive(Clone, Copy, Debug)]
struct Moment {
    at: Micros,
    is_answer: bool,
    /// The place of the request in the list.
    request: usize,
    /// Begin of the part of its microsecond that it takes, in nanoseconds. Moments of one
    /// microsecond share it.
    begin: u64,
    width: u64,
}

/// The moments of one row's `requests`, in order.
fn moments(requests: &[(ClientRequest, Drawn)]) -> Vec<Moment> {
    let moment = |at, is_answer, request| Moment { at, is_answer, request, begin: 0, width: 0 };
    let mut moments = Vec::new();
    for (place, (request, _)) in requests.iter().enumerate() {
        moments.push(moment(request.invoked_at(), false, place));
        if request.answered_at().is_some() {
            moments.push(moment(open_until(request), true, place));
        }
    }

    for together in moments.chunk_by_mut(|one, other| one.at == other.at) {
        let share = (1_000 / together.len() as u64).max(1);
        for (order, moment) in (0u64..).zip(together) {
            moment.begin = moment.at.0 * 1_000 + order * share;
            moment.width = (share * 3 / 4).max(1);
        }
    }
    moments
}

/// Draws requests that do not overlap, each as a slice. Inside is one slice for the way to the
/// replica, and one where the answer arrives.
fn draw_row<W: Write>(
    mut requests: Vec<(ClientRequest, Drawn)>,
    end: Micros,
    row: Row,
    chrome: &mut ChromeFile<W>,
) {
    let moments = moments(&requests);
    let last = moments.last().map_or(0, |moment| moment.begin + moment.width);
    let end_ns = last.max(end.0.saturating_add(1).saturating_mul(1_000));
    for (order, moment) in moments.iter().enumerate() {
        let (request, progress) = &mut requests[moment.request];
        if moment.is_answer {
            let answer = request.answer.map_or("unanswered", AnswerKind::name);
            let tip =
                progress.answer.take().map(|answer| Tip { arrow: answer.arrow, starts: false });
            let span = SliceTime { begin: moment.begin, width: moment.width };
            draw_stage(answer, request, span, tip, row, chrome);
            continue;
        }

        // A request without an answer is the last one of its row.
        let answer = moments.get(order + 1);
        let until = answer.map_or(end_ns, |answer| answer.begin + answer.width);
        let next = answer.map_or(end_ns, |answer| answer.begin);
        draw_request(request, progress, *moment, until, next, row, chrome);
    }
}

/// Draws the slice of a request that is sent at the moment `sending`, until `until`. Inside is its
/// way to the replica, at most up to the row's `next` moment.
fn draw_request<W: Write>(
    request: &ClientRequest,
    progress: &mut Drawn,
    sending: Moment,
    until: u64,
    next: u64,
    row: Row,
    chrome: &mut ChromeFile<W>,
) {
    let (arrow, received_at) = progress.asked.take().unwrap_or_else(|| {
        let arrow = chrome.new_arrow("request", &*request.mid);
        chrome.lose(LostArrow::Request, sending.at, sending.at, arrow.clone());
        (arrow, sending.at)
    });
    let answer = request.answer.map_or("unanswered", AnswerKind::name);
    let latency = progress.latency.map(|latency| latency.0);
    let details = json!({
        "key": &*request.key, "mid": &*request.mid, "request": format!("{:016x}", request.request),
        "answer": answer, "latency_us": latency,
    });
    let name = format!("{} {answer}", request.operation.name());
    let begin = sending.begin;
    let whole = SliceTime { begin, width: until.saturating_sub(begin) };
    let slice = Slice { category: "request", name, details, tips: Vec::new() };
    chrome.slice(row, whole, &slice);
    let over = received_at.max(sending.at + Micros(1)).0 * 1_000;
    let width = over.min(next).saturating_sub(begin);
    let tip = Some(Tip { arrow, starts: true });
    draw_stage("on its way", request, SliceTime { begin, width }, tip, row, chrome);
}

/// A slice within a request's slice. Viewers show arrows from the slice in which they start, so the
/// way to the replica has a slice, and the answer has one.
fn draw_stage<W: Write>(
    name: &str,
    request: &ClientRequest,
    span: SliceTime,
    tip: Option<Tip>,
    row: Row,
    chrome: &mut ChromeFile<W>,
) {
    let details = json!({"mid": &*request.mid});
    let tips = tip.into_iter().collect();
    let slice = Slice { category: "request", name: name.to_owned(), details, tips };
    chrome.slice(row, span, &slice);
}
