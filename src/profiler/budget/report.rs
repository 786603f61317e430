//! The result of a run's analysis: the one set of numbers that terminal, Markdown, HTML and JSON
//! show. `laconic budget --format json` prints it with these fields, so this page documents that
//! schema. Times are microseconds on the run's clock, replicas are ranks.

mod rerun;

pub use laconic_model::limits::LimitRow;
use laconic_model::limits::Spent;
pub use laconic_model::run_info::{ChangedSetting, RunVerdict};
use laconic_records::archive::Program;
use serde::{Serialize, Serializer};
use serde_json::Value;

pub use rerun::{Change, FailedCheck, Measured, Recommendation, Spread, Verification, VerifiedRow};

/// Version of the schema. It rises when a field changes its meaning or is removed.
pub const SCHEMA: u32 = 4;

/// The analysis of one run.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct BudgetReport {
    /// Version of the schema.
    pub schema: u32,
    /// Version of the program that analysed.
    pub laconic_version: &'static str,
    /// The run that was analysed.
    pub run: RunSummary,
    /// The three figures of messages, each beside its floor, and where replicas have disks those of
    /// what is stored.
    pub figures: Vec<Figure>,
    /// What the same arrivals would have cost, from the provable least to textbook Raft.
    pub references: Vec<Reference>,
    /// Messages by kind and cause.
    pub table: Vec<TableRow>,
    /// Whether every message is accounted for (design §5, numbered datagrams).
    pub books: Accounting,
    /// Messages and time by phase.
    pub phases: Vec<PhaseRow>,
    /// Messages by their fate.
    pub fates: Vec<FateRow>,
    /// Names of the causes, in the order in which `seconds` counts them.
    pub causes: Vec<&'static str>,
    /// Messages sent in each second of the run, by the cause they are charged to.
    pub seconds: Vec<Vec<u64>>,
    /// How many seconds each row of `seconds` spans: one, in runs of up to a day.
    pub seconds_each: u64,
    /// Messages by sender and receiver.
    pub links: Vec<LinkRow>,
    /// Elections and faults.
    pub events: Vec<EventRow>,
    /// What the replicas' controllers decided, by time.
    pub decisions: Vec<DecisionRow>,
    /// How many decisions the run has beyond these.
    pub decisions_left_out: u64,
    /// Where the time of answered requests went, for each kind of request.
    pub latency: Vec<LatencyRow>,
    /// The timeline of the request at the 99th percentile; none if nothing was answered.
    pub story: Option<RequestStory>,
    /// Messages of a batch against its delay.
    pub trade_off: TradeOff,
    /// What a longer linger would have merged.
    pub linger: Vec<LingerPoint>,
    /// What could be saved, and by which setting.
    pub findings: Vec<Finding>,
    /// Limits that the scenario or the profile states, and what the run spent.
    pub limits: Vec<LimitRow>,
    /// Messages one by one, for the space-time diagram.
    pub space_time: SpaceTime,
    /// What reruns showed about the findings' expectations, if reruns were asked for.
    pub verification: Option<Verification>,
    /// What the same requests cost in the model, if that was asked for.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub model: Option<Model>,
    /// What was learned of the replicas' program, if it is not ours.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub program: Option<Program>,
}

/// The run that was analysed.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct RunSummary {
    /// The scenario's name.
    pub scenario: String,
    /// The seed of its random draws.
    pub seed: u64,
    /// `virtual` or `real`; `imported` for another program's messages; `external` for replicas that
    /// another simulator has started. In the JSON of an external run, each figure that only a
    /// simulator can know is `null`.
    pub engine: String,
    /// `course` or `precise`.
    pub timing: String,
    /// The tuning profile's name.
    pub profile: String,
    /// Number of replicas.
    pub replicas: usize,
    /// How long the run lasted.
    pub duration_us: u64,
    /// Probability that a delivery between replicas was lost.
    pub drops: f64,
    /// All messages between replicas, one for each receiver.
    pub messages: u64,
    /// Length of their datagrams, in bytes.
    pub bytes: u64,
    /// Puts that took effect and were answered.
    pub puts: u64,
    /// Reads that were answered.
    pub reads: u64,
    /// Batches that leaders sent.
    pub batches: u64,
    /// Elections won.
    pub elections: u64,
    /// Time in which no living replica led, the start included.
    pub leaderless_us: u64,
    /// How the run was judged; none if it was killed before that.
    pub verdict: Option<RunVerdict>,
    /// The command line that repeats the run. Scenario and profile files of the user's own are
    /// named without their directory, and a remark says so.
    pub command: String,
    /// Version of the program that ran it.
    pub ran_by: String,
    /// The run's settings that differ from those of the profile `course`.
    #[serde(rename = "knobs")]
    pub settings: Vec<ChangedSetting>,
    /// What could not be read, one line each; empty if the analysis covers the whole run.
    pub problems: Vec<String>,
}

/// A published figure: messages per commit, messages per read, idle messages per second.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Figure {
    /// `messages_per_commit`, `messages_per_read` or `idle_messages_per_second`; where replicas
    /// have disks also `syncs_per_commit` and `stored_bytes_per_commit`.
    pub name: &'static str,
    /// The figure's name for people.
    pub title: &'static str,
    /// The measured value; none if there is too little data.
    pub value: Option<f64>,
    /// The theoretical minimum for the failure detection that the run's settings select; none if
    /// `value` is none.
    pub floor: Option<f64>,
    /// The theoretical minimum if only f idle watchers detect a failure; none if `value` is none.
    pub watched_floor: Option<f64>,
    /// `value` over `floor`; none where the floor is 0.
    pub ratio: Option<f64>,
    /// What the floor assumes, in words.
    pub floor_means: String,
    /// By how much the value exceeds the floor, split by the causes that the messages are charged
    /// to, largest first, in the figure's own unit.
    pub excess: Vec<CauseShare>,
}

/// A share of a figure.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct CauseShare {
    /// The cause's name.
    pub cause: &'static str,
    /// The cause's share, in the figure's unit.
    pub value: f64,
}

/// What the same arrivals would have cost with another plan or protocol.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Reference {
    /// `floor_wait`, `floor_simulator` or `textbook`.
    pub name: &'static str,
    /// The reference's name for people.
    pub title: String,
    /// Messages in the whole run.
    pub messages: f64,
    /// Messages for each committed put; none without puts.
    pub per_put: Option<f64>,
    /// The run's messages divided by these; none if these are 0.
    pub ratio: Option<f64>,
    /// What the number assumes, as a sentence.
    pub premise: String,
}

/// Messages of one kind and cause.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct TableRow {
    /// The messages' kind.
    pub kind: &'static str,
    /// Why they were sent, as records have it: `replicate`, `relay`, `ack{of: replicate}`.
    pub why: String,
    /// The same in people's words: `yes to replicate`.
    pub words: String,
    /// How they serve the cause: `own`, `relay`, `ack` or `reject`.
    pub form: &'static str,
    /// The cause that they are charged to. An answer is charged to the cause of what it answers.
    pub cause: &'static str,
    /// Number of messages.
    pub count: u64,
    /// Length of their datagrams, in bytes.
    pub bytes: u64,
    /// Their share of all messages, 0 to 1.
    pub share: f64,
    /// Messages for each committed put; none without puts.
    pub per_put: Option<f64>,
}

/// The balance: sent = counted + unread + lost.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Accounting {
    /// Messages that the replicas sent, by their own records.
    pub sent: u64,
    /// Messages that the simulator counted itself, from the datagrams that it read.
    pub counted: u64,
    /// Messages that lay unread in the simulator's sockets when they were closed.
    pub unread: u64,
    /// Messages that the kernel lost on the way to the simulator.
    pub lost: u64,
    /// Where the numbers do not balance, one line each.
    pub faults: Vec<String>,
}

/// Messages and time of one phase.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct PhaseRow {
    /// `start`, `steady`, `election`, `partitioned` or `recovering`.
    pub phase: &'static str,
    /// How long the phase lasted in all.
    pub duration_us: u64,
    /// Messages sent in the phase.
    pub messages: u64,
    /// These messages by cause, in the order of `causes`.
    pub by_cause: Vec<u64>,
}

/// Messages with the same fate.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct FateRow {
    /// `delivered`, `stale`, `duplicate`, `implausible`, `dropped`, `cut_off`, `dead`, `blocked`,
    /// `unread_by_receiver`, `unread_by_simulator` or `lost_in_socket`.
    pub fate: &'static str,
    /// Number of messages.
    pub count: u64,
    /// Length of their datagrams, in bytes.
    pub bytes: u64,
    /// These messages by cause, in the order of `causes`.
    pub by_cause: Vec<u64>,
}

/// Messages from one replica to another.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct LinkRow {
    /// The sender's rank.
    pub from: u8,
    /// The receiver's rank.
    pub to: u8,
    /// Messages that the sender recorded.
    pub sent: u64,
    /// Length of their datagrams, in bytes.
    pub bytes: u64,
    /// Messages that the simulator routed.
    pub counted: u64,
    /// Messages that lay unread in the simulator's socket at its close.
    pub unread: u64,
    /// Messages that the kernel lost on the way to the simulator.
    pub lost: u64,
    /// Messages that the receiver recorded.
    pub received: u64,
}

/// Something that happened to the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct EventRow {
    /// When it happened.
    pub at_us: u64,
    /// `leader`, `stepped_down`, `killed`, `ended`, `partitioned`, `healed` or `retuned`. A
    /// scenario's `network.faults` add `paused` and `fault`.
    pub kind: &'static str,
    /// The replica, if it is about one.
    pub member: Option<u8>,
    /// What happened, in words.
    pub text: String,
}

/// A setting that a replica's controller changed.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct DecisionRow {
    /// When it was turned.
    pub at_us: u64,
    /// The replica.
    pub member: u8,
    /// Whether the replica led at some time of the run.
    pub led: bool,
    /// The setting's name, as in a profile.
    #[serde(rename = "knob")]
    pub setting: &'static str,
    /// The setting's value before, as in a profile.
    pub before: Value,
    /// The setting's value from then on.
    pub after: Value,
    /// What the decision follows: `always`, `arrivals`, `loss` or `round_trip`.
    pub reason: &'static str,
    /// What was measured of that, as records have it.
    pub measured: u64,
    /// Both in words.
    pub because: String,
}

/// Where the time of requests of one kind went.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct LatencyRow {
    /// `all`, `put`, `get`, or `sent on`: a request answered `redirect` or `fail`.
    pub kind: &'static str,
    /// Requests answered.
    pub count: u64,
    /// The whole latency, from the client's sending until it reads the answer. In an external run,
    /// it is the time from a replica's receipt to its answer.
    pub total: Distribution,
    /// The stages of the latency, in order. Their means add up to that of `total`.
    pub stages: Vec<StageRow>,
}

/// One stage of a latency.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct StageRow {
    /// `request`, `queued`, `batched`, `hop 1` and so on, `quorum wait`, `applied`, `answered`;
    /// where replicas have disks, `synced` before `applied`.
    pub stage: String,
    /// The stage's time over all requests of the kind; 0 for requests that skip the stage.
    pub time: Distribution,
}

/// A distribution of times, in microseconds.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Distribution {
    /// Mean.
    pub mean_us: f64,
    /// Median.
    pub p50_us: u64,
    /// 90th percentile.
    pub p90_us: u64,
    /// 99th percentile.
    pub p99_us: u64,
    /// Largest.
    pub max_us: u64,
}

/// A request's way through the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct RequestStory {
    /// The request's name in the records.
    pub request: String,
    /// Time from the client's sending until it reads the answer.
    pub latency_us: u64,
    /// Name and duration of each stage. They add up to the latency.
    pub stages: Vec<(String, i64)>,
    /// The story in sentences.
    pub lines: Vec<String>,
}

/// Messages of a batch against one-way delays until its commit, counted as hops.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct TradeOff {
    /// f: how many others make a quorum together with the leader.
    pub others_needed: u64,
    /// The floor: `[d, f + ceil(f / (d - 1))]` for d from 2 to f + 1.
    pub floor: Vec<(u64, u64)>,
    /// The median one-way delay of the run; 0 if unknown.
    pub one_way_us: u64,
    /// Batches: `[hops, messages, batches]`. The hops are those of the longest way on which the f
    /// others acknowledged the batch before its commit. The messages are those sent for the batch
    /// and those on these ways. A message that served several batches counts for each, so no point
    /// is below the floor.
    pub points: Vec<(u64, u64, u64)>,
}

/// What a linger would have done to the batches.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct LingerPoint {
    /// The linger, in microseconds.
    pub linger_us: u64,
    /// Batches that the same arrivals would have made.
    pub batches: u64,
    /// Messages saved.
    pub messages_saved: f64,
    /// Mean wait added to a put.
    pub added_wait_us: f64,
}

/// The result of a check. A report lists its findings in this order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum FindingVerdict {
    /// There is something to save, or to repair.
    Found,
    /// There is nothing to save.
    #[default]
    Nothing,
    /// The run is too short or too quiet to tell.
    TooLittle,
}

/// The result of one check in words and numbers.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Finding {
    /// Its name, as in `needless_heartbeats`.
    pub name: &'static str,
    /// The finding's name for people.
    pub title: &'static str,
    /// The result.
    pub verdict: FindingVerdict,
    /// The result in whole sentences.
    pub summary: String,
    /// The numbers that it depends on.
    pub numbers: Vec<Number>,
    /// The suggested changes: the main setting, and others that must change with it.
    pub changes: Vec<Change>,
    /// Advice for a finding that saves something other than messages.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub advice: Option<String>,
    /// Messages that this change alone is expected to save in this run; 0 if nothing can be saved.
    /// It is an estimate unless there is `measured`, and `numbers` then has `reruns`.
    pub expected_saving: f64,
    /// Whether the run would then send fewer messages than the course's simulator demands, and so
    /// fail.
    pub too_quiet: bool,
    /// What reruns have shown of the change, if they have confirmed it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub measured: Option<Measured>,
}

/// A number behind a finding.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Number {
    /// The number's name.
    pub name: &'static str,
    /// The number's value.
    pub value: f64,
    /// The number's unit.
    pub unit: &'static str,
    /// The value with its unit, in words.
    pub text: String,
}

/// Messages one by one, for the space-time diagram.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct SpaceTime {
    /// The sorts of messages: `[kind, purpose in words, form]`, where the form is `own`, `relay`,
    /// `ack` or `reject`.
    pub sorts: Vec<(&'static str, String, &'static str)>,
    /// The messages, by time of sending.
    pub messages: Vec<MessageRow>,
    /// Answers that clients got: `[at_us, replica, ok]`.
    pub answers: Vec<(u64, u8, bool)>,
    /// How many messages the run has beyond these.
    pub left_out: u64,
}

/// A message from its sending to its end. In JSON it is `[sent_at_us, from, to, ended_at_us, lost,
/// cause, sort, fate, term, first, entries, before]`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MessageRow {
    /// When it was sent.
    pub sent_at_us: u64,
    /// The sender's rank.
    pub from: u8,
    /// The receiver's rank.
    pub to: u8,
    /// When the receiver got it or, if `lost`, when it was last seen.
    pub ended_at_us: u64,
    /// Whether the receiver did not get it; in JSON 1 or 0.
    pub lost: bool,
    /// Its place in `causes`.
    pub cause: u8,
    /// Its place in `sorts`.
    pub sort: u16,
    /// Its place in `fates`.
    pub fate: u8,
    /// The term it names.
    pub term: u64,
    /// First index carried; for an answer, the last index of what it answers.
    pub first: u64,
    /// Number of entries carried.
    pub entries: u32,
    /// The place in `messages` of the message that it answers or passes on; in JSON -1 if there is
    /// none, or if it is left out.
    pub before: Option<u32>,
}

impl Serialize for MessageRow {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let before = self.before.map_or(-1, i64::from);
        let MessageRow { sent_at_us, from, to, ended_at_us, cause, sort, fate, .. } = *self;
        let MessageRow { term, first, entries, .. } = *self;
        let lost = u8::from(self.lost);
        (sent_at_us, from, to, ended_at_us, lost, cause, sort, fate, term, first, entries, before)
            .serialize(serializer)
    }
}

/// The cost of a run's requests on Laconic replicas that imitate its program, in virtual time.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Model {
    /// How long each message was under way, in microseconds.
    pub one_way_us: u64,
    /// Messages by cause, with their answers.
    pub rows: Vec<ModelRow>,
}

/// The messages of one cause.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct ModelRow {
    /// The cause's name.
    pub cause: &'static str,
    /// How many the run has.
    pub seen: u64,
    /// How many the model has.
    pub predicted: u64,
}

/// What a run with these `figures`, this `latency` and this time without a leader has spent.
pub fn spent(figures: &[Figure], latency: &[LatencyRow], leaderless_us: u64) -> Spent {
    let overall = latency.first().map(|row| row.total);
    let figure = |name| figures.iter().find(|figure| figure.name == name)?.value;
    Spent {
        messages_per_commit: figure("messages_per_commit"),
        messages_per_read: figure("messages_per_read"),
        idle_messages_per_second: figure("idle_messages_per_second"),
        p50_latency_us: overall.map(|total| total.p50_us as f64),
        p99_latency_us: overall.map(|total| total.p99_us as f64),
        leaderless_us: Some(leaderless_us as f64),
    }
}

impl BudgetReport {
    /// The proven minimum of messages, at the run's latency and election timeout.
    pub fn minimum(&self) -> Option<f64> {
        self.references.iter().find(|it| it.name == "floor_wait").map(|it| it.messages)
    }
}
