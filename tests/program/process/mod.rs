//! The replica as a process behind a socket: interface §1 and §2.

#[cfg(target_os = "linux")]
mod machines;

use std::io::{BufRead, BufReader};
use std::net::{SocketAddr, UdpSocket};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::time::Duration;

use laconic_instruments::recorder::read_box;
use laconic_raft::Disposition;
use laconic_records::archive::read_records;
use laconic_records::{Address, AnswerKind, Fact, Record};
use laconic_util::udp::allow_long_datagrams;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use crate::workdir::{Done, Guarded, PATIENCE, PROGRAM, program, wait_for, wait_idly_until};

/// A replica, and the simulator's socket for it.
pub struct Running {
    pub child: Guarded,
    pub socket: UdpSocket,
    address: SocketAddr,
}

impl Running {
    /// Launches replica `0001` of three and reads its hello.
    pub fn start(environment: &[(&str, &Path)]) -> Running {
        Running::launch(program(&["replica"]), environment)
    }

    fn launch(command: Command, environment: &[(&str, &Path)]) -> Running {
        Running::launch_among(3, command, environment)
    }

    /// Like `launch`, in a cluster of `members`.
    pub fn launch_among(
        members: u16,
        mut command: Command,
        environment: &[(&str, &Path)],
    ) -> Running {
        let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
        socket.set_read_timeout(Some(PATIENCE)).unwrap();
        allow_long_datagrams(&socket).unwrap();
        let port = socket.local_addr().unwrap().port();
        let others = (0..members).rev().filter(|member| *member != 1);
        command.args([&port.to_string(), "0001"]).stderr(Stdio::piped());
        command.args(others.map(|member| format!("{member:04X}")));
        for variable in ["LACONIC_PROFILE", "LACONIC_LOG", "LACONIC_OUT", "LACONIC_BLACK_BOX"] {
            command.env_remove(variable);
        }
        command.env_remove("LACONIC_DATA").envs(environment.iter().copied());
        let child = Guarded(command.spawn().unwrap());
        let mut bytes = [0; 1_000];
        // A wait that the system interrupts is started again.
        let (length, address) = wait_for("no hello", || socket.recv_from(&mut bytes).ok());
        let hello: Value = serde_json::from_slice(&bytes[..length]).unwrap();
        let wanted = json!({"src": "0001", "dst": "FFFF", "leader": "FFFF", "type": "hello"});
        assert_eq!(hello, wanted);
        Running { child, socket, address }
    }

    pub fn send(&self, bytes: &[u8]) {
        self.socket.send_to(bytes, self.address).unwrap();
    }

    /// Waits until nothing lies unread in the replica's socket, so that what is sent next has room
    /// there. `/proc/net/udp` says how much lies there, by port, in hexadecimal digits.
    #[cfg(target_os = "linux")]
    fn wait_until_it_has_read_all(&self) {
        let port = format!(":{:04X}", self.address.port());
        crate::workdir::wait_until("the replica's socket is not listed as empty", || {
            let sockets = std::fs::read_to_string("/proc/net/udp").unwrap();
            let mut rows = sockets.lines().map(|line| Vec::from_iter(line.split_whitespace()));
            // The kernel can skip a row while other sockets open or close. Then read again.
            let own = rows.find(|words| words[1].ends_with(&port));
            own.is_some_and(|words| words[4].ends_with(":00000000"))
        });
    }

    /// Sends an append of a leader in `term` and waits until the replica accepts it: so it is
    /// serving.
    fn assert_serves(&self, term: u64) {
        self.send(append(term).as_bytes());
        let reply = self.read_until(|reply| reply["type"] == "append_reply");
        assert_eq!((&reply["term"], &reply["dst"]), (&json!(term), &json!("0000")), "{reply}");
    }

    pub fn read_until(&self, wanted: impl Fn(&Value) -> bool) -> Value {
        let mut bytes = [0; 65_536];
        loop {
            let (length, from) = self.socket.recv_from(&mut bytes).expect("an answer");
            assert_eq!(from, self.address);
            let message: Value = serde_json::from_slice(&bytes[..length]).unwrap();
            if wanted(&message) {
                return message;
            }
        }
    }

    /// Stops the replica as the simulator does. Returns how it ended and what it had printed.
    pub fn stop(mut self, signal: Signal) -> (ExitStatus, String) {
        drop(self.socket);
        let status = self.child.stop(signal);
        (status, self.child.errors())
    }

    /// Stops the replica with SIGTERM, which must end it successfully and without a word.
    pub fn stop_cleanly(self) {
        let (status, printed) = self.stop(Signal::TERM);
        assert_eq!((status.code(), printed.as_str()), (Some(0), ""));
    }
}

fn append(term: u64) -> String {
    json!({
        "src": "0000", "dst": "0001", "leader": "0000", "type": "append", "n": 1, "term": term,
        "round": 1, "cause": "heartbeat", "previous": [0, 0], "commit": 0, "promise_us": 0,
        "answer": true, "route": ["0001"], "accepted": [], "entries": [],
    })
    .to_string()
}

/// The message `append` with one key changed.
fn append_with(key: &str, value: Value) -> Vec<u8> {
    let mut message: Value = serde_json::from_str(&append(1)).unwrap();
    message[key] = value;
    message.to_string().into_bytes()
}

/// The message `append` without one key.
fn append_without(key: &str) -> Vec<u8> {
    let mut message: Value = serde_json::from_str(&append(1)).unwrap();
    message.as_object_mut().unwrap().remove(key).unwrap();
    message.to_string().into_bytes()
}

fn all_garbage() -> Vec<Vec<u8>> {
    let mut garbage = vec![
        Vec::new(),
        b"{".to_vec(),
        b"[1, 2]".to_vec(),
        b"null".to_vec(),
        vec![0xFF; 100],
        vec![b'['; 65_507],
        vec![b' '; 65_507],
        br#"{"src":"0000","dst":"0001","leader":"FFFF","type":"hello"}"#.to_vec(),
        br#"{"src":"0015","dst":"0001","leader":"FFFF","type":"ok","MID":"x"}"#.to_vec(),
        br#"{"src":"0015","dst":"0001","leader":"FFFF","type":"get","MID":"x"}"#.to_vec(),
        br#"{"src":"0015","dst":"0001","leader":"FFFF","type":"put","MID":1,"key":"k"}"#.to_vec(),
    ];
    let message: Value = serde_json::from_str(&append(1)).unwrap();
    for (key, value) in message.as_object().unwrap() {
        garbage.push(append_without(key));
        let wrong = if value.is_string() { json!(7) } else { json!("seven") };
        garbage.push(append_with(key, wrong));
    }
    garbage.extend([
        append_with("src", json!("0007")),
        append_with("src", json!("0001")),
        append_with("leader", json!("0007")),
        append_with("route", json!(["0001", "0007"])),
        append_with("route", json!(vec!["0001"; 1_000])),
        append_with("accepted", json!(["0007"])),
        append_with("term", json!(u64::MAX)),
        append_with("term", json!(-1)),
        append_with("commit", json!(u64::MAX)),
        append_with("previous", json!([9, u64::MAX])),
        append_with("previous", json!([0, 5])),
        append_with("previous", json!([5, 0])),
        append_with("entries", json!([[2, null]])),
        append_with("entries", json!(vec![[1]; 2])),
        append_with("type", json!("vote")),
        append_with("type", json!("snapshot")),
    ]);
    garbage
}

#[test]
fn garbage_of_every_kind_leaves_it_serving() {
    let directory = tempfile::tempdir().unwrap();
    let replica = Running::start(&[("LACONIC_OUT", directory.path())]);
    let garbage = all_garbage();
    for (term, bytes) in (1..).zip(&garbage) {
        replica.send(bytes);
        replica.assert_serves(term);
    }
    let (status, printed) = replica.stop(Signal::TERM);
    assert_eq!(status.code(), Some(0), "{printed}");
    let lines = printed.lines().filter(|line| line.contains("cannot be used")).count();
    assert!((1..=10).contains(&lines), "one warning a second at most:\n{printed}");
    let facts = facts(directory.path()).into_iter();
    let is_told = |fact: &Fact| {
        let implausible = Disposition::Implausible;
        matches!(fact, Fact::Garbage { .. } | Fact::Refused { .. })
            || matches!(fact, Fact::Received { disposition, .. } if *disposition == implausible)
    };
    assert_eq!(facts.filter(is_told).count(), garbage.len(), "each once");
}

fn facts(out: &Path) -> Vec<Fact> {
    let read = read_records(&out.join("records/0001.bin")).unwrap();
    assert_eq!(read.unread_bytes, 0, "the file is whole");
    assert_eq!(read.header.source.0, 1);
    assert!(read.header.clock_start_us > 0);
    read.records.into_iter().map(|record| record.fact).collect()
}

/// A request that names a client and a MID is answered, whatever else is wrong with it.
#[test]
fn a_request_that_cannot_be_served_is_answered_fail() {
    let directory = tempfile::tempdir().unwrap();
    let replica = Running::start(&[("LACONIC_OUT", directory.path())]);
    let bad = [
        r#""put","key":"k","value":7"#,
        r#""put","key":"k","value":null"#,
        r#""put","key":"k","value":true"#,
        r#""put","key":"k","value":["v"]"#,
        r#""put","key":"k","value":{"v":1}"#,
        r#""put","key":"k""#,
        r#""put","key":"k","value":"\ud800""#,
        r#""put","key":7,"value":"v""#,
        r#""put","value":"v""#,
        r#""put","key":"\udfff","value":"v""#,
        r#""get""#,
        r#""get","key":null"#,
        r#""get","key":"\ud800 and more""#,
    ];
    for (number, rest) in bad.iter().enumerate() {
        let head = format!(r#""src":"0015","dst":"0001","leader":"FFFF","MID":"bad {number}""#);
        replica.send(format!(r#"{{{head},"type":{rest}}}"#).as_bytes());
        let answer = replica.read_until(|message| message["dst"] == "0015");
        let wanted = json!({"src": "0001", "dst": "0015", "leader": "FFFF", "type": "fail",
            "MID": format!("bad {number}")});
        assert_eq!(answer, wanted, "{rest}");
    }
    // These requests have no valid address for an answer.
    let nobody = [
        r#"{"src":"0015","dst":"0001","leader":"FFFF","type":"put","MID":"\ud800","key":"k"}"#,
        r#"{"src":"0000","dst":"0001","leader":"FFFF","type":"put","MID":"m","key":"k"}"#,
        r#"{"src":"FFFF","dst":"0001","leader":"FFFF","type":"get","MID":"m"}"#,
        r#"{"src":"FFFF","dst":"0001","leader":"FFFF","type":"get","MID":"m","key":"k"}"#,
        r#"{"src":"0001","dst":"0001","leader":"FFFF","type":"get","MID":"m","key":"k"}"#,
    ];
    nobody.iter().for_each(|text| replica.send(text.as_bytes()));
    replica.assert_serves(1);
    let (status, printed) = replica.stop(Signal::TERM);
    assert_eq!(status.code(), Some(0), "{printed}");
    assert!(printed.contains("cannot be used"), "{printed}");
    let facts = facts(directory.path());
    let count = |wanted: fn(&Fact) -> bool| facts.iter().filter(|fact| wanted(fact)).count();
    assert_eq!(count(|fact| matches!(fact, Fact::Refused { .. })), bad.len());
    assert_eq!(count(|fact| matches!(fact, Fact::Garbage { .. })), nobody.len());
    let failed = |fact: &Fact| {
        matches!(fact, Fact::Answered { outcome: AnswerKind::Fail, client: Address(0x15), .. })
    };
    assert_eq!(count(failed), bad.len());
    assert_eq!(count(|fact| matches!(fact, Fact::Answered { .. })), bad.len(), "and nothing else");
}

#[test]
fn a_stranger_is_never_seen() {
    let directory = tempfile::tempdir().unwrap();
    let replica = Running::start(&[("LACONIC_OUT", directory.path())]);
    let stranger = UdpSocket::bind("127.0.0.1:0").unwrap();
    stranger.send_to(append(9).as_bytes(), replica.address).unwrap();
    stranger.send_to(b"garbage", replica.address).unwrap();
    // If it had accepted term 9, it would refuse term 3.
    replica.assert_serves(3);
    replica.stop_cleanly();
    let received = facts(directory.path())
        .into_iter()
        .filter(|fact| matches!(fact, Fact::Received { .. } | Fact::Garbage { .. }))
        .count();
    assert_eq!(received, 1, "the simulator's append alone");
}

#[test]
fn sigterm_leaves_a_whole_record_file_and_status_0() {
    let directory = tempfile::tempdir().unwrap();
    let replica = Running::start(&[("LACONIC_OUT", directory.path())]);
    for term in 1..=300 {
        replica.assert_serves(term);
    }
    replica.stop_cleanly();
    let sent = facts(directory.path()).into_iter().filter_map(|fact| match fact {
        Fact::Sent { number, .. } => Some(number),
        _ => None,
    });
    assert_eq!(sent.collect::<Vec<_>>(), (1..=300).collect::<Vec<_>>());
}

#[test]
fn sigint_ends_it_the_same_way() {
    let replica = Running::start(&[]);
    replica.assert_serves(1);
    let (status, printed) = replica.stop(Signal::INT);
    assert_eq!((status.code(), printed.as_str()), (Some(0), ""));
}

/// A follower redirects 600 clients whose simulator reads nothing for a while. What its socket
/// holds is 256 small datagrams, so all that goes out meanwhile must fit into it, and the rest
/// waits.
#[cfg(target_os = "linux")]
#[test]
fn r27_a_simulator_that_reads_nothing_for_a_while_loses_no_answer() {
    const CLIENTS: usize = 600;
    let replica = Running::start(&[]);
    replica.assert_serves(1);
    for client in 0..CLIENTS {
        let head = format!(r#""src":"{:04X}","dst":"0001","leader":"FFFF""#, 0x100 + client);
        replica.send(format!(r#"{{{head},"type":"get","MID":"m{client}","key":"k"}}"#).as_bytes());
        if client % 50 == 0 {
            replica.wait_until_it_has_read_all();
        }
    }
    // Long enough for a replica that takes one datagram each 2 ms to be read.
    std::thread::sleep(Duration::from_millis(1_500));
    let mut answered = std::collections::BTreeSet::new();
    let start = std::time::Instant::now();
    while answered.len() < CLIENTS {
        assert!(start.elapsed() < PATIENCE, "only {} are answered", answered.len());
        let answer = replica.read_until(|_| true);
        if answer["type"] == "redirect" {
            assert!(answered.insert(answer["MID"].as_str().unwrap().to_owned()), "{answer}");
        }
    }
    assert_eq!(replica.stop(Signal::TERM).0.code(), Some(0));
}

/// In camunda#5022 and rabbitmq-server#2450, client work delayed a server's heartbeats. Here an
/// append arrives behind 200 requests while the replica is paused, and must be acknowledged before
/// any of them is answered.
#[test]
fn r33_replicas_are_answered_before_clients_that_came_earlier() {
    let replica = Running::start(&[]);
    replica.assert_serves(1);
    let process = Pid::from_child(&replica.child.0);
    kill_process(process, Signal::STOP).unwrap();
    for client in 0..200 {
        let head = format!(r#""src":"{:04X}","dst":"0001","leader":"FFFF""#, 0x100 + client);
        replica.send(format!(r#"{{{head},"type":"get","MID":"m{client}","key":"k"}}"#).as_bytes());
    }
    replica.send(append(2).as_bytes());
    kill_process(process, Signal::CONT).unwrap();
    // A slow reader may also see it ask for votes.
    let is_answer = |datagram: &Value| datagram["type"] != "pre_vote";
    let kinds: Vec<Value> =
        (0..201).map(|_| replica.read_until(is_answer)["type"].clone()).collect();
    assert_eq!(kinds[0], "append_reply");
    assert!(kinds[1..].iter().all(|kind| kind == "redirect"), "{kinds:?}");
    assert_eq!(replica.stop(Signal::TERM).0.code(), Some(0));
}

#[test]
fn it_outlives_the_simulators_socket() {
    let directory = tempfile::tempdir().unwrap();
    let mut replica = Running::start(&[("LACONIC_BLACK_BOX", directory.path())]);
    // Without a leader it campaigns, and sends to a port that is closed.
    replica.socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    let sent = |record: &Record| matches!(record.fact, Fact::Sent { .. });
    wait_idly_until("it campaigns", || {
        read_box(&directory.path().join("0001.box")).unwrap().records.iter().any(sent)
    });
    assert!(replica.child.0.try_wait().unwrap().is_none(), "still alive");
    replica.stop_cleanly();
}

#[test]
fn a_port_where_nobody_listens_is_named_once() {
    let port = UdpSocket::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
    let mut command = program(&["replica", &port.to_string(), "0001", "0000", "0002"]);
    command.stderr(Stdio::piped());
    let mut child = Guarded(command.env_remove("LACONIC_LOG").spawn().unwrap());
    let mut errors = BufReader::new(child.0.stderr.take().unwrap());
    let mut line = String::new();
    errors.read_line(&mut line).unwrap();
    assert!(line.contains(&format!("no simulator listens on port {port}")), "{line}");
    // Long enough for campaigns, if it began any.
    std::thread::sleep(Duration::from_secs(2));
    kill_process(Pid::from_child(&child.0), Signal::TERM).unwrap();
    let rest = std::io::read_to_string(errors).unwrap();
    assert_eq!((child.0.wait().unwrap().code(), rest.as_str()), (Some(0), ""));
}

#[test]
fn the_courses_names_need_no_subcommand() {
    for name in ["4730kvstore", "3700kvstore"] {
        let directory = tempfile::tempdir().unwrap();
        let program: PathBuf = directory.path().join(name);
        std::os::unix::fs::symlink(PROGRAM, &program).unwrap();
        let replica = Running::launch(Command::new(&program), &[]);
        replica.assert_serves(1);
        assert_eq!(replica.stop(Signal::TERM).0.code(), Some(0));

        let bad = Done::run(Command::new(&program).arg("--help"));
        assert!(bad.status == 2 && bad.err.contains("usage: PORT ID"), "{bad:?}");
    }
}

/// The instruments that a replica lost, as their variables, one from each line.
fn lost_instruments(printed: &str) -> Vec<&str> {
    let mut lost = Vec::new();
    for line in printed.lines() {
        let words = line.strip_prefix("laconic replica: ").and_then(|rest| rest.split_once(": "));
        let Some((variable, reason)) = words else { panic!("{printed}") };
        assert!(reason.ends_with("; continuing without it"), "{line}");
        lost.push(variable);
    }
    lost
}

/// The directory cannot be made, so records and last figures are lost, which is said once.
#[test]
fn without_its_directory_a_replica_serves_on_and_says_so() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("file");
    std::fs::write(&file, "no directory").unwrap();
    let replica = Running::start(&[("LACONIC_OUT", &file), ("LACONIC_BLACK_BOX", &file)]);
    (1..=100).for_each(|term| replica.assert_serves(term));
    let (status, printed) = replica.stop(Signal::TERM);
    assert_eq!(lost_instruments(&printed), ["LACONIC_OUT", "LACONIC_BLACK_BOX"]);
    assert!(printed.lines().all(|line| line.contains(file.to_str().unwrap())), "{printed}");
    assert_eq!(status.code(), Some(4), "records that were asked for are missing");
}

/// Log lines are read in files and after the simulator's prefixes, where colours would disturb.
#[test]
fn log_lines_have_no_colours() {
    let mut replica = Running::start(&[("LACONIC_LOG", Path::new("info,laconic=debug"))]);
    replica.assert_serves(1);
    kill_process(Pid::from_child(&replica.child.0), Signal::TERM).unwrap();
    let printed = replica.child.errors();
    assert!(printed.contains("INFO") && printed.contains("DEBUG"), "{printed}");
    assert!(!printed.contains('\u{1b}'), "{printed}");
}

#[test]
fn bad_arguments_and_environments_are_one_line_and_a_status() {
    let nothing = ("LACONIC_OUT", "");
    for (arguments, variable, status, words) in [
        ("99999 0000 0001", nothing, 2, "PORT"),
        ("4000 0000 1", nothing, 2, "four hex digits"),
        ("4000 0000 0000", nothing, 2, "twice"),
        ("4000 0000 0001", ("LACONIC_PROFILE", "no-such"), 2, "no-such"),
        ("4000 0000 0001", ("LACONIC_LOG", "a=b=c"), 2, "LACONIC_LOG"),
        (
            "4000 0000 0001",
            ("LACONIC_LOG", "nonsense"),
            2,
            "\"nonsense\" is not a level or a module",
        ),
        ("4000 0000 0001", ("LACONIC_LOG", "info,verbose"), 2, "\"verbose\" is not a level"),
    ] {
        let done =
            Done::run(program(&["replica"]).args(arguments.split(' ')).env(variable.0, variable.1));
        assert_eq!(done.status, status, "{arguments}: {done:?}");
        assert!(done.err.contains(words), "{done:?}");
        assert_eq!((done.err.lines().count(), done.out.len()), (1, 0), "{done:?}");
    }
}
