//! Real replicas with directories, the network between them, and a client.

use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Output, Stdio};
use std::time::{Duration, Instant};

use rustix::event::Timespec;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::replica::{Replica, Seen, ready};
use crate::workdir::{PATIENCE, PROGRAM};

pub const CLIENT: &str = "00AA";

/// What the client was answered.
pub struct Answer {
    /// The request's MID.
    pub mid: String,
    /// Whether it is an `ok`.
    pub is_ok: bool,
    /// The rank of the leader, if the replica knows one.
    leader: Option<usize>,
    value: Value,
}

/// Real replicas with directories, the network between them, and a client.
pub struct Cluster {
    /// The directory that has those of all replicas.
    place: PathBuf,
    /// The temporary data directory.
    pub data: TempDir,
    /// By rank.
    pub replicas: Vec<Replica>,
    /// Answers that the test has not read yet.
    pub answers: Vec<Answer>,
    /// How many requests were sent, and how many keys were put.
    sent: usize,
    put: usize,
}

impl Cluster {
    /// Starts three replicas, and checks that they serve.
    pub fn serving() -> Cluster {
        let data = tempfile::tempdir().unwrap();
        let place = data.path().to_owned();
        Cluster::below(data, place)
    }

    /// The same with their directories in `place`, which is in `data`.
    pub fn below(data: TempDir, place: PathBuf) -> Cluster {
        let (replicas, answers) = (Vec::new(), Vec::new());
        let mut cluster = Cluster { place, data, replicas, answers, sent: 0, put: 0 };
        for rank in 0..3 {
            let replica = cluster.start(rank, 3, "");
            cluster.replicas.push(replica);
        }
        cluster.serves();
        cluster
    }

    pub fn directory(&self, rank: usize) -> PathBuf {
        self.place.join(format!("{rank:04X}"))
    }

    pub fn command(&self) -> Command {
        let mut command = Command::new(PROGRAM);
        command.args(["replica", "--data"]).arg(&self.place).stderr(Stdio::piped());
        command
    }

    /// Starts replica `rank` with the IDs of `count` members.
    pub fn start(&self, rank: usize, count: usize, flag: &str) -> Replica {
        let mut command = self.command();
        command.args(Some(flag).filter(|flag| !flag.is_empty()));
        Replica::start(command, rank, count).unwrap()
    }

    /// Restarts replica `rank` with the IDs of `count` members.
    pub fn restart(&mut self, rank: usize, count: usize, flag: &str) {
        self.replicas[rank] = self.start(rank, count, flag);
    }

    /// Ends the replica with `signal`.
    pub fn end(&mut self, rank: usize, signal: Signal) -> ExitStatus {
        let pid = Pid::from_child(&self.replicas[rank].child);
        kill_process(pid, signal).unwrap();
        self.ended(rank)
    }

    /// The output of a replica that has exited.
    pub fn printed(&mut self, rank: usize) -> String {
        std::io::read_to_string(self.replicas[rank].child.stderr.take().unwrap()).unwrap()
    }

    /// Waits until the replica ends.
    pub fn ended(&mut self, rank: usize) -> ExitStatus {
        self.carry_until("it ends", |cluster| cluster.replicas[rank].child.try_wait().unwrap())
    }

    /// The error line of a replica that refuses to start.
    pub fn refusal(&mut self, rank: usize, count: usize) -> String {
        let mut refused = self.start(rank, count, "");
        assert_eq!(refused.child.wait().unwrap().code(), Some(4));
        let told = std::io::read_to_string(refused.child.stderr.take().unwrap()).unwrap();
        assert_eq!(told.lines().count(), 1, "{told}");
        told
    }

    /// Carries datagrams until `found` finds something.
    pub fn carry_until<T>(
        &mut self,
        what: &str,
        mut found: impl FnMut(&mut Cluster) -> Option<T>,
    ) -> T {
        let began = Instant::now();
        loop {
            if let Some(found) = found(self) {
                return found;
            }
            assert!(began.elapsed() < PATIENCE, "in vain: {what}");
            self.carry();
        }
    }

    /// Forwards datagrams for this time.
    pub fn carry_for(&mut self, milliseconds: u64) {
        let until = Instant::now() + Duration::from_millis(milliseconds);
        while Instant::now() < until {
            self.carry();
        }
    }

    pub fn carry(&mut self) {
        let mut buffer = vec![0; 1 << 16];
        let moment = Timespec { tv_sec: 0, tv_nsec: 5_000_000 };
        for place in ready(&self.replicas, &moment).unwrap() {
            while let Some(length) = self.replicas[place].receive(&mut buffer).unwrap() {
                let seen: Seen<'_> = serde_json::from_slice(&buffer[..length]).unwrap();
                let to = (0..self.replicas.len()).filter(|rank| seen.is_to(*rank));
                to.for_each(|rank| self.replicas[rank].deliver(&buffer[..length]).unwrap());
                if let Some(mid) = seen.mid {
                    let whole: Value = serde_json::from_slice(&buffer[..length]).unwrap();
                    let leader = usize::from_str_radix(seen.leader, 16).ok();
                    self.answers.push(Answer {
                        mid: mid.to_owned(),
                        is_ok: seen.kind == "ok",
                        leader: leader.filter(|leader| *leader < self.replicas.len()),
                        value: whole["value"].clone(),
                    });
                }
            }
        }
    }

    /// Sends a request until a replica serves it: to the leader if one is named, else to one after
    /// the other. Returns the value that it answers.
    pub fn ask(&mut self, request: &Value) -> Value {
        let began = Instant::now();
        let mut leader = None;
        loop {
            assert!(began.elapsed() < PATIENCE, "never served: {request}");
            self.sent += 1;
            let mid = self.sent.to_string();
            let place = leader.take().unwrap_or(self.sent % self.replicas.len());
            let mut asked = request.clone();
            asked["src"] = json!(CLIENT);
            asked["dst"] = json!(format!("{place:04X}"));
            asked["MID"] = json!(mid);
            self.replicas[place].deliver(asked.to_string().as_bytes()).unwrap();
            let until = Instant::now() + Duration::from_millis(300);
            while Instant::now() < until && !self.answers.iter().any(|one| one.mid == mid) {
                self.carry();
            }
            match self.answers.drain(..).find(|answer| answer.mid == mid) {
                Some(answer) if answer.is_ok => return answer.value,
                answer => leader = answer.and_then(|answer| answer.leader),
            }
        }
    }

    /// Puts a value.
    pub fn put(&mut self, key: &str, value: &str) {
        self.ask(&json!({"leader": "FFFF", "type": "put", "key": key, "value": value}));
    }

    pub fn get(&mut self, key: &str) -> Value {
        self.ask(&json!({"leader": "FFFF", "type": "get", "key": key}))
    }

    /// The value that one replica has for `key`, if it says so within two seconds.
    pub fn value_at(&mut self, rank: usize, key: &str) -> Option<Value> {
        for _ in 0..10 {
            self.sent += 1;
            let (mid, to) = (self.sent.to_string(), format!("{rank:04X}"));
            let asked = json!({
                "src": CLIENT, "dst": to, "leader": "FFFF", "type": "get", "MID": mid, "key": key,
            });
            self.replicas[rank].deliver(asked.to_string().as_bytes()).unwrap();
            self.carry_for(200);
            if let Some(answer) = self.answers.drain(..).find(|answer| answer.is_ok) {
                return Some(answer.value);
            }
        }
        None
    }

    /// Puts some more keys, and reads all that were ever put.
    pub fn serves(&mut self) {
        for _ in 0..5 {
            self.put += 1;
            self.put(&self.put.to_string(), &format!("v{}", self.put));
        }
        for put in 1..=self.put {
            assert_eq!(self.get(&put.to_string()), format!("v{put}"));
        }
    }

    /// Runs `laconic` with these words and the directory of all replicas.
    pub fn run(&mut self, words: &[&str]) -> Output {
        let place = self.place.clone();
        self.run_in(&place, words)
    }

    pub fn run_in(&mut self, directory: &Path, words: &[&str]) -> Output {
        let mut command = Command::new(PROGRAM);
        command.args(words).arg(directory);
        let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        self.carry_until("the command ends", |_| child.try_wait().unwrap());
        child.wait_with_output().unwrap()
    }

    /// Waits until replica `rank` is admitted.
    pub fn joined(&mut self, rank: usize) {
        let (directory, line) = (self.directory(rank), format!("{rank:04X} votes\n"));
        self.carry_until("it is taken in", |cluster| {
            // Each question starts a process, and an admission takes seconds.
            cluster.carry_for(250);
            let told = cluster.run_in(&directory, &["members"]).stdout;
            String::from_utf8_lossy(&told).contains(&line).then_some(())
        });
    }

    pub fn leader(&mut self) -> usize {
        self.carry_until("somebody leads", |cluster| {
            let told = String::from_utf8(cluster.run(&["members"]).stdout).unwrap();
            let leader = told.lines().find_map(|line| line.strip_suffix(" leads"))?;
            usize::from_str_radix(leader, 16).ok()
        })
    }
}
