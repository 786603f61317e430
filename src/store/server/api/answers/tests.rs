use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use hyper::body::Body;
use prost::bytes::{Buf, Bytes};
use tokio::time::Instant;

use super::permit::COMMON_POOL;
use super::reader::ClientReader;
use super::response_buffer::PIECE_BYTES;
use super::*;
use crate::tasks::BoxFuture;

const MIB: u64 = 1 << 20;

fn connect(answers: &Arc<ResponseLedger>) -> Arc<ConnectionBacklog> {
    ConnectionBacklog::new(answers.clone(), Transport::Http2)
}

fn stream(backlog: &Arc<ConnectionBacklog>) -> Arc<Reservation> {
    Reservation::new(backlog.clone(), CallKind::Stream, Encoding::Protobuf)
}

/// A stream with an unread answer, if that has enough free memory. Its zeros take no real memory.
fn unread(backlog: &Arc<ConnectionBacklog>, bytes: u64) -> Option<Arc<ResponseBuffer>> {
    let reservation = stream(backlog);
    let buffer = reservation.try_reserve(bytes).then(|| reservation.open_buffer())?;
    reservation.send(vec![Bytes::from(vec![0; bytes as usize]).into()], &buffer);
    Some(buffer)
}

fn is_ready(wait: &mut BoxFuture<()>) -> bool {
    wait.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_ready()
}

fn waiting(backlog: &Arc<ConnectionBacklog>, bytes: u64) -> BoxFuture<()> {
    let reservation = stream(backlog);
    let mut wait: BoxFuture<()> =
        Box::pin(async move { reservation.reserve(bytes).await.unwrap() });
    assert!(!is_ready(&mut wait));
    wait
}

fn after(seconds: u64) -> Instant {
    Instant::now() + Duration::from_secs(seconds)
}

#[test]
fn r87_large_answers_leave_room_for_smaller_ones() {
    let answers = ResponseLedger::new();
    let fill = |bytes| Vec::from_iter(std::iter::from_fn(|| unread(&connect(&answers), bytes)));
    let held = [64 * MIB, 8 * MIB, MIB, MIB / 2, MIB / 8].map(fill);
    assert_eq!(held.each_ref().map(Vec::len), [3, 4, 16, 16, 64]);
}

#[test]
fn r87_one_connection_takes_a_quarter_of_the_bound() {
    let backlog = connect(&ResponseLedger::new());
    assert_eq!(Vec::from_iter(std::iter::from_fn(|| unread(&backlog, MIB / 8))).len(), 64 * 8);
}

#[test]
fn r87_room_shrinks_with_each_piece_and_http_1_gets_one_chunk() {
    let http1 = Transport::Http1 { close: Default::default() };
    for (transport, chunk_bytes) in [(http1, 3 * PIECE_BYTES), (Transport::Http2, PIECE_BYTES)] {
        let reservation = stream(&ConnectionBacklog::new(ResponseLedger::new(), transport));
        let buffer = reservation.open_buffer();
        reservation.send(vec![Payload::new(vec![0; 3 * PIECE_BYTES])], &buffer);
        let mut body = ResponseReceiver::new(buffer.clone()).into_body(|_| None);
        let polled = Pin::new(&mut body).poll_frame(&mut Context::from_waker(Waker::noop()));
        let Poll::Ready(Some(Ok(frame))) = polled else { panic!("there is no frame") };
        let mut chunk = frame.into_data().ok().unwrap();
        assert_eq!(chunk.remaining(), chunk_bytes);

        chunk.advance(PIECE_BYTES - 1);
        assert_eq!(buffer.bytes_in(COMMON_POOL), 3 * PIECE_BYTES as u64);
        chunk.advance(1);
        assert_eq!(buffer.bytes_in(COMMON_POOL), 2 * PIECE_BYTES as u64);
        drop((body, chunk));
        assert_eq!(buffer.bytes_in(COMMON_POOL), 0);
    }
}

#[tokio::test]
async fn r87_only_the_streams_that_a_waiting_answer_needs_are_reset() {
    let answers = ResponseLedger::new();
    let outlets = [1, 130, 70, 1].map(|size| unread(&connect(&answers), size * MIB).unwrap());
    assert!(!answers.check_stalls(after(3_600)), "nothing waits");

    let mut wait = waiting(&connect(&answers), 20 * MIB);
    assert!(answers.check_stalls(after(3)) && is_ready(&mut wait));
    assert_eq!(outlets.map(|buffer| buffer.is_closed()), [false, true, false, false]);
}

#[tokio::test]
async fn r87_a_paused_client_is_not_reset_for_the_memory_of_others() {
    let answers = ResponseLedger::new();
    let _paused = unread(&connect(&answers), 40 * MIB);
    let steady = unread(&connect(&answers), 160 * MIB).unwrap();
    let _wait = waiting(&connect(&answers), 20 * MIB);

    steady.reader.on_progress(after(3_600), 1);
    assert!(!answers.check_stalls(after(3_599)));
}

#[tokio::test]
async fn r87_unread_streams_do_not_block_the_stream_that_their_client_reads_first() {
    let answers = ResponseLedger::new();
    let backlog = connect(&answers);
    let _read_later = unread(&backlog, 100 * MIB);
    let mut wait = waiting(&backlog, 20 * MIB);
    assert!(!answers.check_stalls(after(3_600)) && is_ready(&mut wait));
}

#[test]
fn r87_a_stream_stalls_only_if_its_connection_is_silent_or_other_streams_overtake_it() {
    let reader = ClientReader::new(Transport::Http2);
    let start = Instant::now();
    let at = |seconds| start + Duration::from_secs(seconds);
    assert_eq!(reader.stall_duration(at(5), start).as_secs(), 5);
    assert_eq!(reader.stall_timeout().as_secs(), 2);

    // The connection is busy, and this stream's turn comes only after one long round.
    reader.on_progress(at(60), 800_000);
    (1..50).for_each(|second| reader.on_sent(at(second), start));
    assert_eq!(reader.stall_timeout().as_secs(), 10);

    for second in 50..57 {
        assert_eq!(reader.stall_duration(at(60), start).as_secs(), 0);
        reader.on_sent(at(second + 1), at(second));
    }
    assert_eq!(reader.stall_duration(at(60), start).as_secs(), 60);
}
