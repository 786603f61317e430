//! The encodings of the messages between members.

use std::sync::Arc;

use laconic_mvcc::frame::{
    Body, Frame, Query, ReadIndexRequest, ReadIndexResponse, ReadResult, SurveyReport, SurveyStep,
};
use laconic_mvcc::watch::WatchIndex;
use laconic_raft::message::*;
use laconic_raft::{Entry, Member, MemberSet, Micros};

/// One frame of each kind, with a different number in each field.
fn frames() -> Vec<Frame> {
    let (term, cause, last) = (7, Cause::Retry, Position { term: 5, index: 60 });
    let append = Append {
        term,
        leader: Member(11),
        round: 3,
        cause,
        previous: last,
        commit: 58,
        entries: [&b""[..], b"\0\xFF"]
            .map(|command| Entry { term, command: command.into() })
            .into(),
        promise: Micros(800),
        election_timeout: Micros(2_000),
        inquiries: 2,
        loss_ppm: 9,
        round_trip: Micros(40),
        question: u64::MAX,
        wants_answer: true,
        route: Route::direct(Member(0)),
        accepted: MemberSet::EMPTY,
    };
    let members = MemberSet::only(Member(10));
    let refusal = None;
    let repeated = None;
    let reply = AppendReply { term, round: 3, cause, through: 62, members, refusal, repeated };
    let refusal = Some(Refusal { refused: 60, hint: Hint { term: 4, first: 0, last: 59 } });
    let answer = |granted, leader| PreVoteReply { term, campaign_term: 8, granted, cause, leader };
    let ask = ReadIndexRequest { incarnation: 2, request: 9, query: Some(Query::Renew(-1)) };
    let messages = [
        Message::Append(append),
        Message::AppendReply(reply),
        Message::AppendReply(AppendReply { refusal, ..reply }),
        Message::PreVote(PreVote { term, last, cause, question: 1 }),
        Message::PreVoteReply(answer(true, None)),
        Message::PreVoteReply(answer(false, Some(Member(0)))),
        Message::Vote(Vote { term, last, cause }),
        Message::VoteReply(VoteReply { term, granted: true, heard_commit: 58, cause }),
    ];
    let others = [
        Body::Forward(vec![Arc::from(*b"put")]),
        Body::ReadIndexRequest(ask),
        Body::ReadIndexResponse(ReadIndexResponse::new(ask, 58, ReadResult::Renewed { ttl: 5 })),
        Body::Snapshot,
        Body::Alive,
    ];
    let bodies = messages.map(Body::Raft).into_iter().chain(others);
    bodies.map(|body| Frame::new(99, term, body)).collect()
}

#[test]
fn every_frame_survives_its_encoding() {
    for frame in frames() {
        assert_eq!(Frame::decode(&*frame.encode()).as_ref(), Some(&frame));
    }
}

#[test]
fn r75_topics_survive_their_frame() {
    let index = WatchIndex::default();
    let _waiter = index.subscribe(&"locks/a".into(), &Default::default(), || ());
    for topics in [Arc::default(), index.interest().topics] {
        let frame = Frame::new(99, 7, Body::WatchedTopics(topics));
        assert_eq!(Frame::decode(&*frame.encode()), Some(frame));
    }
}

#[test]
fn a_damaged_frame_is_refused_or_is_another_frame() {
    for frame in frames() {
        let bytes = frame.encode();
        for (at, bit) in (0..bytes.len()).flat_map(|at| [(at, 1), (at, 0x20), (at, 0x80)]) {
            let mut damaged = bytes.clone();
            damaged[at] ^= bit;
            if let Some(other) = Frame::decode(&*damaged) {
                assert_eq!(Frame::decode(&*other.encode()), Some(other));
            }
        }
    }
}

#[test]
fn r92_the_steps_of_a_survey_survive_their_frames() {
    let report = SurveyReport { round_trips_us: [(0, 7)].into(), reads: 2, ..Default::default() };
    let steps = [
        SurveyStep::Ping { padding: 3 },
        SurveyStep::Pong(Micros(4)),
        SurveyStep::TestBandwidth { padding: 5 },
        SurveyStep::Report(report),
        SurveyStep::LatencyRegression,
    ];
    for step in steps {
        let frame = Frame::new(99, 7, Body::Survey(1, step));
        assert_eq!(Frame::decode(&*frame.encode()), Some(frame));
    }
}

#[test]
fn r92_an_estimate_of_version_0_5_is_an_empty_report() {
    // The kind 29, the survey's number 1, and the estimate of 9 microseconds.
    let frame = Frame::decode(&[0x18, 29, 0x28, 1, 0x98, 0x01, 9][..]).unwrap();
    assert_eq!(frame.body, Body::Survey(1, SurveyStep::Report(SurveyReport::default())));
}
