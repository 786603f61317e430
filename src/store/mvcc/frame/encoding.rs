//! A frame as one protobuf message. Members of different versions talk to each other, so field
//! numbers must never change.

use std::sync::Arc;

use laconic_raft::message::{
    Append, AppendReply, Hint, Position, PreVote, PreVoteReply, Refusal, Repeated, Route, Vote,
    VoteReply,
};
use laconic_raft::{Cause, Entry, Kind, Member, MemberSet, Message as RaftMessage, Micros};
use prost::Message;
use prost::bytes::{Buf, Bytes};

use super::body::{Body, Frame, ReadIndexRequest, ReadIndexResponse};
use super::extension::{DiskCounters, FrameExtension, TracedWrite, TransferReason};
use super::repair::{FetchRequest, FetchResponse};
use super::survey::{SurveyReport, SurveyStep};
use crate::state::RANKS;
use crate::topics::Topics;

/// The values of [`FrameFields::kind`] that follow those of the core's messages.
const FORWARD: u32 = 16;
const READ_INDEX_REQUEST: u32 = 17;
const READ_INDEX_RESPONSE: u32 = 18;
const SNAPSHOT: u32 = 19;
const ALIVE: u32 = 20;
const FETCH_REQUEST: u32 = 21;
const FETCH_RESPONSE: u32 = 22;
const STATE_REQUEST: u32 = 23;
const STATE: u32 = 24;
const PAUSED: u32 = 25;
const WATCHED_TOPICS: u32 = 26;
/// The following kinds are sent only to members that have sent [`FrameExtension::sync_us`].
const PING: u32 = 27;
const PONG: u32 = 28;
const REPORT: u32 = 29;
/// This kind is sent only to members that have sent a [`SurveyReport`].
const TEST_BANDWIDTH: u32 = 30;

/// The fields of all kinds of frames. Those that a kind does not use are zero, and take no bytes.
#[derive(Clone, PartialEq, Message)]
struct FrameFields {
    #[prost(uint64, tag = "1")]
    number: u64,
    #[prost(uint64, tag = "2")]
    term: u64,
    #[prost(uint32, tag = "3")]
    kind: u32,
    #[prost(uint32, tag = "4")]
    cause: u32,
    #[prost(uint64, tag = "5")]
    round: u64,
    /// The entry before an append, the last one of a candidate, or the last acknowledged one.
    #[prost(uint64, tag = "6")]
    index: u64,
    /// The term of the entry at `index`, or of the election that a pre-vote's answer is about.
    #[prost(uint64, tag = "7")]
    other_term: u64,
    #[prost(uint64, tag = "8")]
    commit: u64,
    /// Whether an append wants an answer, a vote is granted, or a report is of a regression.
    #[prost(bool, tag = "9")]
    flag: bool,
    #[prost(uint32, optional, tag = "10")]
    leader: Option<u32>,
    /// The members that have accepted an append, as bits by rank.
    #[prost(uint32, tag = "11")]
    accepted_by: u32,
    #[prost(uint32, repeated, tag = "12")]
    route: Vec<u32>,
    #[prost(uint64, tag = "13")]
    promise_us: u64,
    #[prost(uint64, repeated, tag = "14")]
    terms: Vec<u64>,
    #[prost(bytes = "bytes", repeated, tag = "15")]
    commands: Vec<Bytes>,
    #[prost(uint64, tag = "16")]
    election_timeout_us: u64,
    #[prost(uint64, tag = "17")]
    inquiries: u64,
    #[prost(uint64, tag = "18")]
    loss_ppm: u64,
    #[prost(uint64, tag = "19")]
    round_trip_us: u64,
    #[prost(uint64, tag = "20")]
    question: u64,
    /// The refused index, and the hint's term, first index and last index.
    #[prost(uint64, repeated, tag = "21")]
    refusal: Vec<u64>,
    /// The round, last index and members of a repeated acknowledgement.
    #[prost(uint64, repeated, tag = "22")]
    repeated_ack: Vec<u64>,
    #[prost(message, optional, tag = "23")]
    read_index_request: Option<ReadIndexRequest>,
    #[prost(message, optional, tag = "24")]
    read_index_response: Option<ReadIndexResponse>,
    #[prost(message, optional, tag = "40")]
    fetch_request: Option<FetchRequest>,
    #[prost(message, optional, tag = "41")]
    fetch_response: Option<FetchResponse>,
    #[prost(bytes = "vec", tag = "42")]
    topics: Vec<u8>,
    #[prost(message, optional, tag = "43")]
    disk_counters: Option<DiskCounters>,
    #[prost(message, repeated, tag = "44")]
    traced_writes: Vec<TracedWrite>,
    #[prost(uint64, tag = "45")]
    gap_us: u64,
    #[prost(bool, tag = "46")]
    has_no_lease: bool,
    #[prost(uint64, optional, tag = "47")]
    early_commit_index: Option<u64>,
    #[prost(uint64, optional, tag = "48")]
    sync_us: Option<u64>,
    #[prost(message, optional, tag = "49")]
    transfer_reason: Option<TransferReason>,
    #[prost(bool, tag = "50")]
    has_lost_majority: bool,
    #[prost(message, optional, boxed, tag = "51")]
    report: Option<Box<SurveyReport>>,
    #[prost(bytes = "bytes", tag = "52")]
    padding: Bytes,
}

fn member(rank: u32) -> Option<Member> {
    (rank < RANKS as u32).then_some(Member(rank as u8))
}

fn members(bits: u64) -> Option<MemberSet> {
    (bits < 1 << RANKS).then_some(MemberSet(bits as u32))
}

/// A command's bytes, without a copy.
fn command_as_bytes(command: &Arc<[u8]>) -> Bytes {
    Bytes::from_owner(command.clone())
}

impl FrameFields {
    fn of(frame: &Frame) -> FrameFields {
        let FrameExtension {
            disk_counters,
            traced_writes,
            batch_gap_us: gap_us,
            has_no_lease,
            early_commit_index,
            sync_us,
            transfer_reason,
            has_lost_majority,
        } = frame.extension.clone();
        let head = FrameFields {
            number: frame.number,
            term: frame.term,
            disk_counters,
            traced_writes,
            gap_us,
            has_no_lease,
            early_commit_index,
            sync_us,
            transfer_reason,
            has_lost_majority,
            ..FrameFields::default()
        };
        match &frame.body {
            Body::Raft(message) => {
                let kind = message.kind() as u32;
                let cause = message.why().cause() as u32;
                FrameFields { kind, cause, ..head }.with(message)
            }
            Body::Forward(commands) => {
                let commands = commands.iter().map(command_as_bytes).collect();
                FrameFields { kind: FORWARD, commands, ..head }
            }
            Body::ReadIndexRequest(ask) => {
                FrameFields { kind: READ_INDEX_REQUEST, read_index_request: Some(*ask), ..head }
            }
            Body::ReadIndexResponse(answer) => FrameFields {
                kind: READ_INDEX_RESPONSE,
                read_index_response: Some(*answer),
                ..head
            },
            Body::Snapshot => FrameFields { kind: SNAPSHOT, ..head },
            Body::Alive => FrameFields { kind: ALIVE, ..head },
            Body::FetchRequest(fetch) => {
                FrameFields { kind: FETCH_REQUEST, fetch_request: Some(fetch.clone()), ..head }
            }
            Body::FetchResponse(copies) => {
                FrameFields { kind: FETCH_RESPONSE, fetch_response: Some(copies.clone()), ..head }
            }
            Body::StateRequest(index) => FrameFields { kind: STATE_REQUEST, index: *index, ..head },
            Body::StateResponse => FrameFields { kind: STATE, ..head },
            Body::Paused(length) => FrameFields { kind: PAUSED, round_trip_us: length.0, ..head },
            Body::WatchedTopics(topics) => {
                FrameFields { kind: WATCHED_TOPICS, topics: topics.encode(), ..head }
            }
            Body::Survey(number, step) => FrameFields { round: *number, ..head }.with_step(step),
        }
    }

    fn with_step(self, step: &SurveyStep) -> FrameFields {
        match *step {
            SurveyStep::Ping { padding } => {
                FrameFields { kind: PING, padding: vec![0; padding as usize].into(), ..self }
            }
            SurveyStep::Pong(sync) => FrameFields { kind: PONG, round_trip_us: sync.0, ..self },
            SurveyStep::TestBandwidth { padding } => {
                FrameFields { kind: TEST_BANDWIDTH, index: padding, ..self }
            }
            SurveyStep::Report(ref report) => {
                FrameFields { report: Some(Box::new(report.clone())), ..self.of_report() }
            }
            SurveyStep::LatencyRegression => FrameFields { flag: true, ..self.of_report() },
        }
    }

    /// Makes this frame a report. A leader of version 0.5 reads a report as the sender's commit
    /// latency, and ignores the clients. So the frame states a latency for which that leader never
    /// transfers leadership.
    fn of_report(self) -> FrameFields {
        FrameFields { kind: REPORT, round_trip_us: Micros::NEVER.0, ..self }
    }

    fn step(&mut self) -> SurveyStep {
        match self.kind {
            PING => SurveyStep::Ping { padding: self.padding.len() as u64 },
            PONG => SurveyStep::Pong(Micros(self.round_trip_us)),
            TEST_BANDWIDTH => SurveyStep::TestBandwidth { padding: self.index },
            _ if self.flag => SurveyStep::LatencyRegression,
            _ => SurveyStep::Report(*self.report.take().unwrap_or_default()),
        }
    }

    fn with(self, message: &RaftMessage) -> FrameFields {
        match *message {
            RaftMessage::Append(ref append) => FrameFields {
                round: append.round,
                index: append.previous.index,
                other_term: append.previous.term,
                commit: append.commit,
                flag: append.wants_answer,
                leader: Some(append.leader.0.into()),
                accepted_by: append.accepted.0,
                route: append.route.iter().map(|hop| hop.0.into()).collect(),
                promise_us: append.promise.0,
                terms: append.entries.iter().map(|entry| entry.term).collect(),
                commands: append
                    .entries
                    .iter()
                    .map(|entry| command_as_bytes(&entry.command))
                    .collect(),
                election_timeout_us: append.election_timeout.0,
                inquiries: append.inquiries,
                loss_ppm: append.loss_ppm,
                round_trip_us: append.round_trip.0,
                question: append.question,
                ..self
            },
            RaftMessage::AppendReply(reply) => FrameFields {
                round: reply.round,
                index: reply.through,
                accepted_by: reply.members.0,
                refusal: reply.refusal.map_or(Vec::new(), |Refusal { refused, hint }| {
                    vec![refused, hint.term, hint.first, hint.last]
                }),
                repeated_ack: reply.repeated.map_or(Vec::new(), |earlier| {
                    vec![earlier.round, earlier.through, earlier.members.0.into()]
                }),
                ..self
            },
            RaftMessage::PreVote(PreVote { last, question, .. }) => {
                FrameFields { index: last.index, other_term: last.term, question, ..self }
            }
            RaftMessage::PreVoteReply(PreVoteReply { campaign_term, granted, leader, .. }) => {
                let leader = leader.map(|leader| leader.0.into());
                FrameFields { other_term: campaign_term, flag: granted, leader, ..self }
            }
            RaftMessage::Vote(Vote { last, .. }) => {
                FrameFields { index: last.index, other_term: last.term, ..self }
            }
            RaftMessage::VoteReply(reply) => {
                FrameFields { flag: reply.granted, commit: reply.heard_commit, ..self }
            }
        }
    }

    fn into_frame(mut self) -> Option<Frame> {
        let commands = std::mem::take(&mut self.commands).into_iter().map(|it| Arc::from(&*it));
        let body = match self.kind {
            FORWARD => Body::Forward(commands.collect()),
            READ_INDEX_REQUEST => Body::ReadIndexRequest(self.read_index_request?),
            READ_INDEX_RESPONSE => Body::ReadIndexResponse(self.read_index_response?),
            SNAPSHOT => Body::Snapshot,
            ALIVE => Body::Alive,
            FETCH_REQUEST => Body::FetchRequest(self.fetch_request?),
            FETCH_RESPONSE => Body::FetchResponse(self.fetch_response?),
            STATE_REQUEST => Body::StateRequest(self.index),
            STATE => Body::StateResponse,
            PAUSED => Body::Paused(Micros(self.round_trip_us)),
            WATCHED_TOPICS => Body::WatchedTopics(Topics::decode(&self.topics)?.into()),
            PING | PONG | REPORT | TEST_BANDWIDTH => Body::Survey(self.round, self.step()),
            _ if commands.len() != self.terms.len() => return None,
            _ => {
                let entries = self.terms.iter().zip(commands);
                let entries = entries.map(|(&term, command)| Entry { term, command });
                Body::Raft(self.message(entries.collect())?)
            }
        };
        let extension = FrameExtension {
            disk_counters: self.disk_counters,
            traced_writes: self.traced_writes,
            batch_gap_us: self.gap_us,
            has_no_lease: self.has_no_lease,
            early_commit_index: self.early_commit_index,
            sync_us: self.sync_us,
            transfer_reason: self.transfer_reason,
            has_lost_majority: self.has_lost_majority,
        };
        Some(Frame { number: self.number, term: self.term, body, extension })
    }

    fn message(&self, entries: Arc<[Entry]>) -> Option<RaftMessage> {
        let FrameFields { term, round, question, flag, .. } = *self;
        let cause = *Cause::ALL.get(self.cause as usize)?;
        let accepted = self.accepted_by.into();
        let last = Position { term: self.other_term, index: self.index };
        Some(match Kind::ALL.get(self.kind as usize)? {
            Kind::Append => {
                let hops: Option<Vec<Member>> = self.route.iter().copied().map(member).collect();
                RaftMessage::Append(Append {
                    term,
                    leader: member(self.leader?)?,
                    round,
                    cause,
                    previous: last,
                    commit: self.commit,
                    entries,
                    promise: Micros(self.promise_us),
                    election_timeout: Micros(self.election_timeout_us),
                    inquiries: self.inquiries,
                    loss_ppm: self.loss_ppm,
                    round_trip: Micros(self.round_trip_us),
                    question,
                    wants_answer: flag,
                    route: Route::through(&hops?)?,
                    accepted: members(accepted)?,
                })
            }
            Kind::AppendReply => RaftMessage::AppendReply(AppendReply {
                term,
                round,
                cause,
                through: self.index,
                members: members(accepted)?,
                refusal: match self.refusal[..] {
                    [] => None,
                    [refused, term, first, last] => {
                        Some(Refusal { refused, hint: Hint { term, first, last } })
                    }
                    _ => return None,
                },
                repeated: match self.repeated_ack[..] {
                    [] => None,
                    [round, through, bits] => {
                        Some(Repeated { round, through, members: members(bits)? })
                    }
                    _ => return None,
                },
            }),
            Kind::PreVote => RaftMessage::PreVote(PreVote { term, last, cause, question }),
            Kind::PreVoteReply => RaftMessage::PreVoteReply(PreVoteReply {
                term,
                campaign_term: self.other_term,
                granted: flag,
                cause,
                leader: self.leader.and_then(member),
            }),
            Kind::Vote => RaftMessage::Vote(Vote { term, last, cause }),
            Kind::VoteReply => {
                let heard_commit = self.commit;
                RaftMessage::VoteReply(VoteReply { term, granted: flag, heard_commit, cause })
            }
        })
    }
}

impl Frame {
    /// The frame as bytes.
    pub fn encode(&self) -> Vec<u8> {
        FrameFields::of(self).encode_to_vec()
    }

    /// Decodes a frame; `None` if it is malformed. From [`Bytes`], each command is copied once.
    pub fn decode(bytes: impl Buf) -> Option<Frame> {
        FrameFields::decode(bytes).ok()?.into_frame()
    }
}
