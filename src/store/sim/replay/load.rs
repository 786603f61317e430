//! The requests of a replay: those that arrive whatever the cluster does, and those of clients that
//! wait for their answers.

use laconic_campaign::random_stream::RandomStream;
use laconic_raft::{Member, MemberSet, Micros};
use laconic_util::percentile::of_unsorted;

/// The requests of a burst are at most this far apart.
const MAX_GAP_IN_BURST: Micros = Micros::from_millis(1);

/// What a client asks for.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Request {
    /// A write.
    Write {
        /// The size of the write.
        bytes: u64,
        /// The members that have a watcher for the written key.
        watchers: MemberSet,
    },
    /// A linearizable read.
    Read,
    /// The renewal of a lease.
    Renewal {
        /// Whether authentication is on, so that the member first makes a linearizable read of the
        /// users.
        has_users: bool,
    },
}

impl Request {
    /// The size of a write; `None` for any other request.
    pub const fn write_bytes(self) -> Option<u64> {
        match self {
            Request::Write { bytes, .. } => Some(bytes),
            Request::Read | Request::Renewal { .. } => None,
        }
    }
}

/// One request.
#[derive(Clone, Copy, Debug)]
pub struct Arrival {
    /// When it arrives, counted from the start.
    pub at: Micros,
    /// The member that receives the request, as an index into
    /// [`Replay::machines`](super::Replay::machines).
    pub member: usize,
    /// What it asks for.
    pub request: Request,
}

/// When a waiting client sends a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Pause {
    /// This long after it has got all its answers.
    AfterAnswers(Micros),
    /// This long after its previous request, whose answer it does not need yet.
    AfterRequest(Micros),
}

/// A client that waits for its answers, and so slows down when the cluster does. After its last
/// request it starts again.
#[derive(Clone, Debug)]
pub struct WaitingClient {
    /// Its requests as they were observed, each with the pause before it.
    pub(super) steps: Vec<(Pause, Arrival)>,
    /// The step with which a replay begins, and when. Copies of a client differ in this.
    pub(super) first: (usize, Micros),
}

impl WaitingClient {
    /// How many requests it has sent in the observed period.
    pub const fn request_count(&self) -> usize {
        self.steps.len()
    }
}

/// All requests of a period.
#[derive(Clone, Debug, Default)]
pub struct Load {
    /// The requests that wait for no answer, in the order of their times.
    pub arrivals: Vec<Arrival>,
    /// The clients that send the other requests.
    pub clients: Vec<WaitingClient>,
    /// The length of the period.
    pub span: Micros,
    /// Waiting clients send only at multiples of this time. Clients in one process wake together,
    /// so those that have once shared a batch tend to share the next one too.
    pub client_tick: Micros,
}

impl Load {
    /// A load whose clients wait for no answer. The `arrivals` are in the order of their times.
    pub const fn independent(arrivals: Vec<Arrival>, span: Micros) -> Load {
        Load { arrivals, clients: Vec::new(), span, client_tick: Micros(0) }
    }

    /// The requests of the clients that wait for their answers.
    pub fn waiting_requests(&self) -> impl Iterator<Item = &Arrival> {
        self.clients.iter().flat_map(|client| &client.steps).map(|(_, arrival)| arrival)
    }

    /// All requests.
    pub fn requests(&self) -> impl Iterator<Item = &Arrival> {
        self.arrivals.iter().chain(self.waiting_requests())
    }

    /// The size of each write.
    pub fn write_sizes(&self) -> impl Iterator<Item = u64> {
        self.requests().filter_map(|arrival| arrival.request.write_bytes())
    }

    /// The share of the requests that follow another one in a burst, without waiting for it.
    pub fn share_in_bursts(&self) -> f64 {
        let gap = self.gap_in_bursts();
        let in_bursts = self.arrivals.windows(2).filter(|pair| pair[1].at <= pair[0].at + gap);
        in_bursts.count() as f64 / self.requests().count().max(1) as f64
    }

    /// How many bytes are written at once, for a usual write: its own, and those of its burst.
    pub fn bytes_at_once(&self) -> u64 {
        let gap = self.gap_in_bursts();
        let bursts = self.arrivals.chunk_by(|one, next| next.at <= one.at + gap);
        let alone = self.waiting_requests().map(std::slice::from_ref);

        let mut sizes = Vec::new();
        for burst in bursts.chain(alone) {
            let writes = || burst.iter().filter_map(|it| it.request.write_bytes());
            sizes.extend(std::iter::repeat_n(writes().sum::<u64>(), writes().count()));
        }
        of_unsorted(&mut sizes, 0.5).unwrap_or(0)
    }

    /// A gap between requests that is too short to be usual at their rate.
    fn gap_in_bursts(&self) -> Micros {
        let mean_gap = self.span.0 / self.arrivals.len().max(1) as u64;
        MAX_GAP_IN_BURST.min(Micros(mean_gap / 10))
    }

    fn requests_mut(&mut self) -> impl Iterator<Item = &mut Arrival> {
        let steps = self.clients.iter_mut().flat_map(|client| &mut client.steps);
        steps.map(|(_, arrival)| arrival).chain(&mut self.arrivals)
    }

    /// Sends each request to the member that `moved` returns for its present one.
    pub fn move_requests(&mut self, moved: impl Fn(usize) -> usize) {
        self.requests_mut().for_each(|arrival| arrival.member = moved(arrival.member));
    }

    /// Gives the member at this `place` a watcher for every write.
    pub fn watch_all_at(&mut self, place: usize) {
        for arrival in self.requests_mut() {
            if let Request::Write { watchers, .. } = &mut arrival.request {
                watchers.insert(Member(place as u8));
            }
        }
    }

    /// Adds the time that a replay lacks, so that the waiting clients have their observed pace. In
    /// that replay they got `answers_per_second`. The time is negative if the replay was too slow.
    pub fn restore_pace(&mut self, answers_per_second: f64) {
        let replayed_span = self.waiting_requests().count() as f64 / answers_per_second;
        let lacking_us = (self.span.as_seconds() - replayed_span) * 1e6 * self.clients.len() as f64;

        let steps = self.clients.iter_mut().flat_map(|client| &mut client.steps);
        let pauses = Vec::from_iter(steps.filter_map(|(pause, _)| match pause {
            Pause::AfterAnswers(time) => Some(time),
            Pause::AfterRequest(_) => None,
        }));
        let each_us = (lacking_us / pauses.len() as f64) as i64;
        pauses.into_iter().for_each(|time| time.0 = time.0.saturating_add_signed(each_us));
    }

    /// The load of `factor` times as many clients, which behave like the present ones. A waiting
    /// client remains even for a small factor.
    #[must_use]
    pub fn multiplied(&self, factor: f64) -> Load {
        let mut random = RandomStream::new(0, "more clients", 0);

        let count = (self.clients.len() as f64 * factor).round().max(1.0) as usize;
        let mut clients = Vec::from_iter(self.clients.iter().cycle().take(count).cloned());
        for copy in clients.iter_mut().skip(self.clients.len()) {
            let steps = copy.steps.len() as u64;
            copy.first = (random.below(steps) as usize, Micros(random.below(self.span.0 / steps)));
        }

        let parts = (factor as u64).max(1);
        let mut load = self.overlaid(parts, &mut random);
        load.speed_up(factor / parts as f64);
        Load { clients, client_tick: self.client_tick, ..load }
    }

    /// The independent requests, with the period cut into `parts` that happen at the same time.
    /// That gives more bursts, while a faster clock would give denser ones.
    fn overlaid(&self, parts: u64, random: &mut RandomStream) -> Load {
        let span = (self.span.0 / parts).max(1);
        // Without a shift, the periodic requests of two parts could always coincide.
        let shift = |part| if part == 0 { 0 } else { random.below(span) };
        let shifts = Vec::from_iter((0..parts).map(shift));

        let moved = |arrival: &Arrival| {
            let part = (arrival.at.0 / span).min(parts - 1);
            Arrival { at: Micros((arrival.at.0 + shifts[part as usize]) % span), ..*arrival }
        };
        let mut arrivals = Vec::from_iter(self.arrivals.iter().map(moved));
        arrivals.sort_by_key(|arrival| arrival.at);
        Load::independent(arrivals, Micros(span))
    }

    /// Divides the times of the independent requests by `factor`, except within a burst.
    fn speed_up(&mut self, factor: f64) {
        let faster = |time: Micros| Micros((time.0 as f64 / factor) as u64);
        let gap_in_bursts = self.gap_in_bursts();
        self.span = faster(self.span).max(Micros(1));

        let (mut old_at, mut new_at) = (Micros(0), Micros(0));
        for arrival in &mut self.arrivals {
            let gap = arrival.at.since(old_at);
            old_at = arrival.at;
            new_at = if gap <= gap_in_bursts { new_at + gap } else { faster(old_at) };
            arrival.at = new_at.min(self.span);
        }
        self.arrivals.sort_by_key(|arrival| arrival.at);
    }
}
