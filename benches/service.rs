//! The time from a datagram in to the datagrams out, through the real socket loop of a replica
//! process: from an append of one entry to its answer. Beside it is the machine's own time, for a
//! thread that sends back whatever it gets. Then how late the replica's timers go off.
//!
//! Then the cost of spans, with 64 appends at a time. Four replicas take turns: one without spans,
//! one with almost none (so only the sampling costs), one with one request in 100, and one with
//! all. `cargo bench --bench service`.

#[allow(dead_code, reason = "the benchmark of load needs more of it")]
#[path = "load/replica.rs"]
mod replica;

use std::error::Error;
use std::ffi::OsStr;
use std::net::UdpSocket;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use laconic_process::timer_lateness;
use laconic_raft::message::{Append, Position};
use laconic_raft::{Entry, Message, Micros};
use laconic_records::{Address, Membership};
use laconic_replica::kv::Command as Put;
use laconic_replica::wire::{Datagram, Payload, decode, encode};
use laconic_util::percentile::{median, of_sorted};
use replica::Replica;

const ROUNDS: u64 = 5_000;
/// A pause before each round, so that the round finds the replica asleep.
const PAUSE: Duration = Duration::from_micros(300);
/// How many timers go off, and the shortest; the others are up to a millisecond longer.
const TIMERS: u64 = 1_000;
const SHORTEST: Micros = Micros(300);
/// The longest wait for an answer.
const PATIENCE: Duration = Duration::from_secs(30);

fn main() -> Result<(), Box<dyn Error>> {
    // With `--test`, a few rounds only check that the benchmark works.
    let rounds = if std::env::args().any(|argument| argument == "--test") { 10 } else { ROUNDS };
    let echo = measure_echo(rounds)?;
    let replica = measure_replica(rounds)?;
    println!("a datagram in to datagrams out, {rounds} rounds, microseconds");
    println!("{:<28}{:>10}{:>18}", "", "median", "99th percentile");
    let row = |name: &str, times: &[u64]| {
        let [median, p99] = [0.5, 0.99].map(|share| of_sorted(times, share).unwrap_or(0));
        println!("{name:<28}{median:>10}{p99:>18}");
        median
    };
    let bare = row("a bare echo thread", &echo);
    let whole = row("a replica: append to answer", &replica);
    println!("the replica adds {} at the median; aim: under 50", whole.saturating_sub(bare));
    let waits = (0..rounds.min(TIMERS)).map(|place| SHORTEST + Micros(place * 37 % 1_000));
    let mut late: Vec<u64> = timer_lateness(waits)?.into_iter().map(|late| late.0).collect();
    late.sort_unstable();
    let median = row("lateness of a timer", &late);
    println!("timers are {median} late at the median; aim: some 50");
    compare_spans(rounds)
}

/// Prints the speed of replicas with spans, compared with one without.
fn compare_spans(rounds: u64) -> Result<(), Box<dyn Error>> {
    let directory = tempfile::tempdir()?;
    let mut replicas = Vec::new();
    for sampling in ["", "1/1000000", "1/100", "1"] {
        replicas.push(Loaded::start(&directory.path().join(replicas.len().to_string()), sampling)?);
    }
    let turns = rounds / 50 + 1;
    let mut ratios = vec![Vec::new(); replicas.len()];
    for turn in 0..turns {
        let mut times = Vec::new();
        for replica in &mut replicas {
            times.push(replica.turn()?.as_secs_f64());
        }
        // The first turn only warms up.
        if turn > 0 {
            ratios.iter_mut().zip(&times).for_each(|(of, time)| of.push(times[0] / time));
        }
    }
    let appends = IN_FLIGHT * WINDOWS;
    println!("\nappends a second, beside spans off: {} turns of {appends}", turns - 1);
    for (ratios, name) in ratios.into_iter().zip(["off", "1/1000000", "1/100", "1"]).skip(1) {
        let median = median(ratios).unwrap_or(f64::NAN);
        let aim = if name == "1/100" { " (aim: at least 0.95)" } else { "" };
        println!("spans {name:<8}{median:>6.2}{aim}");
    }
    Ok(())
}

/// The number of appends in flight at a time, and how many times that in a turn.
const IN_FLIGHT: u64 = 64;
const WINDOWS: u64 = 20;

/// A replica that is kept busy.
struct Loaded {
    replica: Replica,
    leader: Membership,
    sent: u64,
}

impl Loaded {
    fn start(out: &Path, sampling: &str) -> Result<Loaded, Box<dyn Error>> {
        let environment = [("LACONIC_OUT", out.as_os_str()), ("LACONIC_SPANS", sampling.as_ref())];
        let replica = start_replica(&environment)?;
        let leader = Membership::new(Address(0), &[Address(1), Address(2)])?;
        Ok(Loaded { replica, leader, sent: 0 })
    }

    fn turn(&mut self) -> Result<Duration, Box<dyn Error>> {
        let (mut bytes, mut buffer) = (Vec::new(), [0; 65_536]);
        let mut took = Duration::ZERO;
        for _ in 0..WINDOWS {
            let start = Instant::now();
            for _ in 0..IN_FLIGHT {
                self.sent += 1;
                encode(&self.leader, &append(self.sent), &mut bytes);
                self.replica.socket.send(&bytes)?;
            }
            // One answer can cover several appends (rule R13).
            while self.next_acknowledged(&mut buffer)? != Some(self.sent) {
                if start.elapsed() > PATIENCE {
                    return Err("the replica has not acknowledged the last append".into());
                }
            }
            took += start.elapsed();
        }
        Ok(took)
    }

    /// Receives a datagram. Returns its round, if it answers an append.
    fn next_acknowledged(&self, buffer: &mut [u8]) -> Result<Option<u64>, Box<dyn Error>> {
        let length = self.replica.socket.recv(buffer)?;
        Ok(match decode(&self.leader, &buffer[..length]).map(|datagram| datagram.payload) {
            Ok(Payload::Peer { message: Message::AppendReply(reply), .. }) => Some(reply.round),
            _ => None,
        })
    }
}

/// The times of all round trips, sorted.
fn round_trips(
    socket: &UdpSocket,
    rounds: u64,
    mut datagram: impl FnMut(u64, &mut Vec<u8>),
) -> Result<Vec<u64>, Box<dyn Error>> {
    let (mut bytes, mut buffer, mut times) = (Vec::new(), [0; 65_536], Vec::new());
    for round in 1..=rounds {
        datagram(round, &mut bytes);
        std::thread::sleep(PAUSE);
        let start = Instant::now();
        socket.send(&bytes)?;
        socket.recv(&mut buffer)?;
        times.push(start.elapsed().as_micros() as u64);
    }
    times.sort_unstable();
    Ok(times)
}

fn measure_echo(rounds: u64) -> Result<Vec<u64>, Box<dyn Error>> {
    let (near, far) = (UdpSocket::bind("127.0.0.1:0")?, UdpSocket::bind("127.0.0.1:0")?);
    near.connect(far.local_addr()?)?;
    far.connect(near.local_addr()?)?;
    near.set_read_timeout(Some(PATIENCE))?;
    std::thread::spawn(move || {
        let mut buffer = [0; 65_536];
        for _ in 0..rounds {
            let Ok(length) = far.recv(&mut buffer) else { return };
            // If this fails, the other end sees that the datagram is missing.
            let _ = far.send(&buffer[..length]);
        }
    });
    round_trips(&near, rounds, |_, bytes| bytes.resize(400, b'x'))
}

/// Starts replica 1 of three. Its socket is connected, and blocks.
fn start_replica(environment: &[(&str, &OsStr)]) -> Result<Replica, Box<dyn Error>> {
    let mut command = Command::new(env!("CARGO_BIN_EXE_laconic"));
    command.arg("replica").envs(environment.iter().copied());
    let replica = Replica::start(command, 1, 3)?;
    replica.socket.set_nonblocking(false)?;
    replica.socket.set_read_timeout(Some(PATIENCE))?;
    let (_, address) = replica.socket.recv_from(&mut [0; 1_000])?;
    replica.socket.connect(address)?;
    Ok(replica)
}

fn measure_replica(rounds: u64) -> Result<Vec<u64>, Box<dyn Error>> {
    let replica = start_replica(&[])?;
    let leader = Membership::new(Address(0), &[Address(1), Address(2)])?;
    round_trips(&replica.socket, rounds, |round, bytes| encode(&leader, &append(round), bytes))
}

/// The leader's append of the entry for this `round`.
fn append(round: u64) -> Datagram {
    let text = "0123456789ABCDEF0123456789ABCDEF";
    // Each has a different MID, like those that clients draw.
    let mid = format!("{:016X}", round.wrapping_mul(0x9E37_79B9_7F4A_7C15));
    let command = Put::put(Address(0x15), &mid, text, text).encode();
    let before = round - 1;
    let append = Append {
        round,
        previous: Position { term: u64::from(before > 0), index: before },
        commit: before,
        promise: Micros(800_000),
        ..laconic_records::samples::append([Entry { term: 1, command }].into())
    };
    let payload = Payload::Peer { number: round, message: Message::Append(append) };
    Datagram { source: Address(0), destination: Address(1), leader: Address(0), payload }
}
