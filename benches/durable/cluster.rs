//! Three replicas, and a thread that is their network and their clients.

use std::collections::VecDeque;
use std::error::Error;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};
use std::{env, fs};

use rustix::event::Timespec;

use crate::replica::{Replica, Seen, ready};
use crate::star;
use crate::usage::Usage;

/// How many replicas there are.
const COUNT: usize = 3;
/// An unanswered put is retried after this time.
const PATIENCE: Duration = Duration::from_millis(500);
/// The benchmark gives up after this time without an answer.
const END: Duration = Duration::from_secs(30);
/// Most requests that are sent before datagrams are looked at again: a socket holds a few hundred.
const MAX_AT_ONCE: usize = 64;

/// The program to run as a replica.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Program {
    /// Laconic's.
    Replica,
    /// The bare star's, which is this program.
    Star,
}

/// A cluster whose replicas have folders.
pub struct Cluster {
    program: Program,
    folder: PathBuf,
    replicas: Vec<Replica>,
    /// The port of each one's metrics.
    metrics: Vec<u16>,
    /// The replica that gets the requests.
    leader: usize,
    /// How many puts were answered.
    answered: u64,
    /// Number of the next put.
    next: u64,
}

/// A put that was not answered yet.
struct Waiting {
    number: u64,
    first_at: Instant,
    sent_at: Instant,
}

impl Cluster {
    /// Starts a cluster in a new `folder`, and waits until it has answered a put.
    pub fn start(program: Program, folder: &Path) -> Result<Cluster, Box<dyn Error>> {
        fs::create_dir(folder)?;
        let folder = fs::canonicalize(folder)?;
        let (replicas, metrics) = (Vec::new(), Vec::new());
        let mut cluster =
            Cluster { program, folder, replicas, metrics, leader: 0, answered: 0, next: 0 };
        cluster.begin_again()?;
        cluster.put(1, 1)?;
        Ok(cluster)
    }

    /// Starts all replicas, with what they have stored.
    pub fn begin_again(&mut self) -> Result<(), Box<dyn Error>> {
        self.metrics.clear();
        for rank in 0..COUNT {
            let metrics = TcpListener::bind("127.0.0.1:0")?.local_addr()?.port();
            let mut command = match self.program {
                Program::Replica => Command::new(env!("CARGO_BIN_EXE_laconic")),
                Program::Star => Command::new(env::current_exe()?),
            };
            if self.program == Program::Replica {
                command.arg("replica").env("LACONIC_METRICS_ADDRESS", metrics.to_string());
            }
            command.env(star::VARIABLE, "1").env("LACONIC_DATA", &self.folder);
            self.replicas.push(Replica::start(command, rank, COUNT)?);
            self.metrics.push(metrics);
        }
        Ok(())
    }

    /// Kills all replicas (SIGKILL).
    pub fn kill(&mut self) {
        self.replicas.clear();
    }

    /// How many puts were answered `ok`.
    pub const fn answered(&self) -> u64 {
        self.answered
    }

    /// What all replicas have written.
    pub fn usage(&self) -> Result<Usage, Box<dyn Error>> {
        let ports = self.metrics.iter().copied();
        Usage::read(&self.folder, ports, &["laconic_sync_duration_seconds_count"])
    }

    /// Sends `puts` puts of distinct keys, at most `in_flight` at a time. Returns their latencies.
    pub fn put(&mut self, puts: u64, in_flight: usize) -> Result<Vec<Duration>, Box<dyn Error>> {
        let mut took = Vec::with_capacity(puts as usize);
        let mut waiting: VecDeque<Waiting> = VecDeque::new();
        let (mut left, mut last_at) = (puts, Instant::now());
        let mut buffer = vec![0; 1 << 16];
        while took.len() < puts as usize {
            let now = Instant::now();
            if now - last_at > END {
                return Err("no put was answered for half a minute".into());
            }
            for _ in 0..MAX_AT_ONCE.min(in_flight - waiting.len()).min(left as usize) {
                self.ask(self.next)?;
                waiting.push_back(Waiting { number: self.next, first_at: now, sent_at: now });
                self.next += 1;
                left -= 1;
            }
            // The oldest is first, so one check is enough.
            if waiting.front().is_some_and(|one| now - one.sent_at > PATIENCE)
                && let Some(one) = waiting.pop_front()
            {
                self.leader = (self.leader + 1) % COUNT;
                self.ask(one.number)?;
                waiting.push_back(Waiting { sent_at: now, ..one });
            }
            for number in self.carry(&mut buffer)? {
                if let Some(place) = waiting.iter().position(|one| one.number == number) {
                    took.extend(waiting.remove(place).map(|one| one.first_at.elapsed()));
                    last_at = Instant::now();
                }
            }
        }
        self.answered += puts;
        Ok(took)
    }

    /// Sends a put to the leader, as far as known.
    fn ask(&self, number: u64) -> Result<(), Box<dyn Error>> {
        let leader = self.leader;
        let addresses = format!(r#""src":"0100","dst":"{leader:04X}","leader":"{leader:04X}""#);
        let put = format!(r#""MID":"{number:016X}","key":"{number:X}","value":"{number:032X}""#);
        let datagram = format!(r#"{{"type":"put",{put},{addresses}}}"#);
        self.replicas[leader].deliver(datagram.as_bytes())
    }

    /// Waits a moment for datagrams, and carries those that have come. Returns which puts were
    /// answered `ok`.
    fn carry(&mut self, buffer: &mut [u8]) -> Result<Vec<u64>, Box<dyn Error>> {
        let mut done = Vec::new();
        for place in ready(&self.replicas, &Timespec { tv_sec: 0, tv_nsec: 1_000_000 })? {
            for _ in 0..MAX_AT_ONCE {
                let Some(length) = self.replicas[place].receive(buffer)? else {
                    break;
                };
                let seen: Seen<'_> = serde_json::from_slice(&buffer[..length])?;
                let number = || u64::from_str_radix(seen.mid.unwrap_or_default(), 16);
                match seen.kind {
                    "hello" | "fail" => {}
                    "ok" => {
                        self.leader = place;
                        done.push(number()?);
                    }
                    "redirect" => {
                        let leader = usize::from_str_radix(seen.leader, 16)?;
                        self.leader = if leader < COUNT { leader } else { (place + 1) % COUNT };
                        self.ask(number()?)?;
                    }
                    _ => {
                        for rank in (0..COUNT).filter(|rank| seen.is_to(*rank)) {
                            self.replicas[rank].deliver(&buffer[..length])?;
                        }
                    }
                }
            }
        }
        Ok(done)
    }
}
