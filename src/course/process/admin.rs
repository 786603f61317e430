//! Operator commands for a running replica. They arrive on a Unix socket in its data directory, so
//! file permissions control access. A separate thread reads them; the replica's loop runs them and
//! replies.

use std::fmt;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::fd::AsRawFd;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;
use std::time::Duration;

use laconic_raft::{Member, Micros};
use laconic_records::Address;
use laconic_replica::Replica;
use laconic_replica::wire::MeasuredDatagram;

use super::instruments::Instruments;
use super::waiting::Waker;

/// The socket's name in the replica's directory.
const SOCKET: &str = "orders";
/// A client must send its command within this time.
const PATIENCE: Duration = Duration::from_secs(1);
/// How often a replica tries to carry out a command, and how long it waits in between: ten seconds
/// in all.
const MAX_TRIES: u32 = 200;
const TRIED_EVERY: Micros = Micros::from_millis(50);

/// How long a client waits for the reply.
const ANSWERED_WITHIN: Duration = Duration::from_secs(15);

/// A command for a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AdminCommand {
    /// List the cluster's members.
    Members,
    /// Transfer leadership, if this replica leads.
    HandOver,
    /// Remove the given replica from the cluster (rule R41).
    Remove(Address),
}

impl fmt::Display for AdminCommand {
    /// The wire format.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            AdminCommand::Members => f.write_str("members"),
            AdminCommand::HandOver => f.write_str("hand-over"),
            AdminCommand::Remove(id) => write!(f, "remove {id}"),
        }
    }
}

impl AdminCommand {
    fn read(line: &str) -> Option<AdminCommand> {
        match line.trim_end() {
            "members" => Some(AdminCommand::Members),
            "hand-over" => Some(AdminCommand::HandOver),
            other => other.strip_prefix("remove ")?.parse().ok().map(AdminCommand::Remove),
        }
    }
}

/// Why a command was not carried out. Each prints as one line.
#[derive(Debug, thiserror::Error)]
pub enum AdminError {
    /// No replica has this directory.
    #[error("{0}: no replica runs with this directory or its subdirectories")]
    Nobody(PathBuf),
    /// The directory cannot be read, or a socket in it cannot be reached.
    #[error("{path}: {source}", path = .path.display())]
    System {
        /// The directory, or the replica's socket.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
    /// The replica refused, for this reason.
    #[error("{}", .0.trim_end())]
    Refused(String),
    /// The replica is paused or has exited.
    #[error("{0}: the replica does not answer")]
    Silent(PathBuf),
}

/// The prefix of a successful reply.
const DONE: &str = "done ";
/// The prefix of a refusal after which another replica should be tried.
const ELSEWHERE: &str = "elsewhere ";

/// Sends `command` to the replica that uses `directory`, or to each replica in its subdirectories
/// until one succeeds. Returns the reply.
///
/// # Errors
/// If no replica runs there, or all refuse.
pub fn send_admin_command(directory: &Path, command: AdminCommand) -> Result<String, AdminError> {
    let refusal = |path: &Path, source| AdminError::System { path: path.to_owned(), source };
    let mut sockets = vec![directory.join(SOCKET)];
    let below = fs::read_dir(directory).map_err(|source| refusal(directory, source))?;
    sockets.extend(below.flatten().map(|entry| entry.path().join(SOCKET)));
    sockets.sort();
    let mut refused = AdminError::Nobody(directory.to_owned());
    for socket in sockets {
        let mut stream = match by_short_name(&socket, |name| UnixStream::connect(name)) {
            Ok(stream) => stream,
            // Skip other files, and stale sockets of replicas that have exited.
            Err(error) if is_absent(&error) => continue,
            Err(source) => {
                refused = refusal(&socket, source);
                continue;
            }
        };
        let mut answer = String::new();
        let _ = stream.set_read_timeout(Some(ANSWERED_WITHIN));
        let asked = writeln!(stream, "{command}").and_then(|()| stream.read_to_string(&mut answer));
        if asked.is_err() || answer.is_empty() {
            refused = AdminError::Silent(socket);
            continue;
        }
        if let Some(done) = answer.strip_prefix(DONE) {
            return Ok(done.to_owned());
        }
        match answer.strip_prefix(ELSEWHERE) {
            Some(why) => refused = AdminError::Refused(why.to_owned()),
            None => return Err(AdminError::Refused(answer)),
        }
    }
    Err(refused)
}

/// Whether `error` says that no replica has a socket there.
fn is_absent(error: &io::Error) -> bool {
    use io::ErrorKind::{ConnectionRefused, NotADirectory, NotFound};
    matches!(error.kind(), ConnectionRefused | NotADirectory | NotFound)
}

/// Calls `work` with a path to `socket` that fits a socket address (about 100 bytes). On Linux, a
/// long path is shortened through `/proc/self/fd`.
fn by_short_name<T>(socket: &Path, work: impl FnOnce(&Path) -> io::Result<T>) -> io::Result<T> {
    const MAX_BYTES: usize = 100;
    match socket.parent() {
        Some(directory) if cfg!(target_os = "linux") && socket.as_os_str().len() > MAX_BYTES => {
            let directory = File::open(directory)?;
            work(&PathBuf::from(format!("/proc/self/fd/{}/{SOCKET}", directory.as_raw_fd())))
        }
        _ => work(socket),
    }
}

/// The commands that a replica has received.
#[derive(Debug)]
pub(super) struct AdminSocket {
    received: Receiver<(AdminCommand, UnixStream)>,
    /// The one that is being carried out.
    pending: Option<Pending>,
}

/// An command that is being carried out.
#[derive(Debug)]
struct Pending {
    command: AdminCommand,
    from: UnixStream,
    /// How often it was tried, and when to try next.
    tried: u32,
    next_at: Micros,
}

impl AdminSocket {
    /// Listens for commands in `directory`. `waker` wakes the loop when one arrives.
    ///
    /// # Errors
    /// If the socket cannot be created.
    pub fn listen(directory: &Path, waker: Waker) -> io::Result<AdminSocket> {
        let path = directory.join(SOCKET);
        // This process has locked the directory, so an existing socket is stale.
        let _ = fs::remove_file(&path);
        let listener = by_short_name(&path, |name| UnixListener::bind(name))?;
        let (sender, received) = channel();
        thread::spawn(move || read_commands(&listener, &sender, &waker));
        Ok(AdminSocket { received, pending: None })
    }

    /// When the current command is next tried.
    pub fn due(&self) -> Micros {
        self.pending.as_ref().map_or(Micros::NEVER, |pending| pending.next_at)
    }

    /// Runs pending commands as far as possible at `now`. Outgoing datagrams are appended to `out`.
    pub fn run_pending(
        &mut self,
        now: Micros,
        replica: &mut Replica,
        out: &mut Vec<MeasuredDatagram>,
        instruments: &mut Instruments,
    ) {
        let next = || self.received.try_recv().ok();
        let begin = |(command, from)| Pending { command, from, tried: 0, next_at: now };
        while let Some(mut pending) = self.pending.take().or_else(|| next().map(begin)) {
            if let Some(answer) = pending.answer(now, replica) {
                // The client may have disconnected.
                let _ = pending.from.write_all(answer.as_bytes());
                continue;
            }
            if pending.next_at <= now {
                (pending.tried, pending.next_at) = (pending.tried + 1, now + TRIED_EVERY);
                match pending.command {
                    AdminCommand::Members => {}
                    AdminCommand::HandOver => replica.hand_over(now, out, instruments),
                    AdminCommand::Remove(id) => {
                        if let Some(member) = replica.members().member(id) {
                            replica.take_out(now, member, out, instruments);
                        }
                    }
                }
            }
            self.pending = Some(pending);
            return;
        }
    }
}

impl Pending {
    /// The reply to this command; `None` while it is in progress.
    fn answer(&self, now: Micros, replica: &Replica) -> Option<String> {
        let is_last = self.tried >= MAX_TRIES && self.next_at <= now;
        match self.command {
            AdminCommand::Members => Some(format!("{DONE}{}", table(replica))),
            AdminCommand::HandOver => {
                let me = replica.members().me();
                let leader = replica.raft().live_leader(now).filter(|leader| *leader != me);
                let leads = leader.map(|leader| replica.members().address(leader));
                if self.tried == 0 {
                    let other = leads.map_or("unknown".to_owned(), |leader| leader.to_string());
                    let me = replica.members().address(me);
                    let refusal = format!("{ELSEWHERE}{me} does not lead: the leader is {other}");
                    return (!replica.raft().is_leader()).then_some(refusal);
                }
                match leads {
                    Some(leader) => Some(format!("{DONE}{leader} leads\n")),
                    None => is_last.then(|| "no other replica became leader".to_owned()),
                }
            }
            AdminCommand::Remove(id) => {
                let current = replica.raft().configuration();
                let Some(member) = replica.members().member(id) else {
                    return Some(format!("{id} is not a member of the cluster"));
                };
                if current.without(member).is_none() {
                    return Some(format!("{DONE}{}", table(replica)));
                }
                if current.voters.contains(member) && current.voters.len() == 2 {
                    return Some(format!("{id} must stay: a cluster needs at least two members"));
                }
                is_last.then(|| format!("no majority answers: {id} is still a member"))
            }
        }
    }
}

/// Reads commands and passes them to the loop.
fn read_commands(
    listener: &UnixListener,
    sender: &Sender<(AdminCommand, UnixStream)>,
    waker: &Waker,
) {
    for mut stream in listener.incoming().flatten() {
        let mut line = String::new();
        let _ = stream.set_read_timeout(Some(PATIENCE));
        let read = BufReader::new(&stream).take(64).read_line(&mut line);
        let Some(command) = AdminCommand::read(&line).filter(|_| read.is_ok()) else {
            let _ = writeln!(stream, "unknown command: {:?}", line.trim_end());
            continue;
        };
        if sender.send((command, stream)).is_err() {
            // The loop has ended.
            return;
        }
        waker.wake();
    }
}

/// The cluster's members, one per line.
fn table(replica: &Replica) -> String {
    let (members, raft) = (replica.members(), replica.raft());
    let current = raft.configuration();
    let line = |member: Member| {
        // A replica with a new disk may not vote until it is readmitted (rule R39).
        let part = if member == members.me() && !raft.may_vote() {
            "joins"
        } else if raft.leader() == Some(member) {
            "leads"
        } else if current.voters.contains(member) {
            "votes"
        } else {
            "learns"
        };
        format!("{} {part}\n", members.address(member))
    };
    let mut all = current.voters;
    current.learner.into_iter().for_each(|learner| all.insert(learner));
    all.iter().map(line).collect()
}
