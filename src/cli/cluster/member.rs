//! One `laconic serve` process of a local cluster, and its restarts.

use std::fs;
use std::io::{self, BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{self, Child, ChildStdout, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::thread;
use std::time::{Duration, Instant};

use laconic_util::supervision::{Notice, REPAIR_TIMEOUT};
use laconic_util::text_file::shell_word;

use crate::cli::failure::{ExitStatus, Failure};
use crate::cli::output::complain;

pub const POLL_INTERVAL: Duration = Duration::from_millis(100);
const RESTART_AFTER: Duration = Duration::from_secs(3);

pub struct MemberProcess {
    name: String,
    /// The directory of the whole cluster.
    directory: PathBuf,
    command: Command,
    state: State,
    /// Whether it has ever been ready, or is removed. The cluster then no longer waits for it.
    has_started: bool,
    /// Whether its last process was killed. A clean stop must not replace a crash's records.
    has_crashed: bool,
    /// The last notice of its current process.
    notice: Option<Notice>,
}

enum State {
    /// It starts at this time.
    Due(Instant),
    Running {
        child: Child,
        notices: Receiver<Notice>,
    },
    /// It has failed or was removed, and is not restarted.
    Ended,
}

impl MemberProcess {
    /// A member that `command` starts at the first call of [`MemberProcess::supervise`].
    pub fn new(name: String, directory: &Path, mut command: Command) -> MemberProcess {
        // A member stops when its input closes, and writes its notices to its output.
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let state = State::Due(Instant::now());
        MemberProcess {
            name,
            directory: directory.to_owned(),
            command,
            state,
            has_started: false,
            has_crashed: false,
            notice: None,
        }
    }

    pub const fn has_started(&self) -> bool {
        self.has_started
    }

    pub const fn has_ended(&self) -> bool {
        matches!(self.state, State::Ended)
    }

    fn file(&self, ending: &str) -> PathBuf {
        self.directory.join(format!("{}.{ending}", self.name))
    }

    /// Starts the member when that is due. Returns its failure if it has exited by itself.
    pub fn supervise(&mut self) -> io::Result<Option<Failure>> {
        if matches!(self.state, State::Due(at) if Instant::now() >= at) {
            self.start()?;
        }
        let State::Running { child, notices } = &mut self.state else { return Ok(None) };
        let status = child.try_wait()?;
        // After the exit, wait for the end of its output, so that no notice is missed.
        let arrived: Vec<Notice> =
            if status.is_some() { notices.iter().collect() } else { notices.try_iter().collect() };
        for notice in arrived {
            if matches!(notice, Notice::Ready | Notice::Removed) {
                self.has_started = true;
            }
            self.notice = Some(notice);
        }
        Ok(status.and_then(|status| self.on_exit(status)))
    }

    fn start(&mut self) -> io::Result<()> {
        if self.has_started && self.has_crashed {
            match copy_boxes(&self.directory) {
                Ok(copy) => {
                    complain(format!("{} restarts; see `laconic postmortem {copy}`", self.name));
                }
                Err(error) => complain(format!("cannot copy the black boxes: {error}")),
            }
        }
        let mut child = self.command.spawn()?;
        let pid = child.id();
        let notices = read_notices(child.stdout.take().expect("the output is piped"));
        self.state = State::Running { child, notices };
        fs::write(self.file("pid"), format!("{pid}\n"))
    }

    fn on_exit(&mut self, status: process::ExitStatus) -> Option<Failure> {
        self.state = State::Ended;
        self.remove_pid_file();
        self.has_crashed = status.code().is_none();
        let name = &self.name;
        let was_killed_or_stopped = status.code().is_none_or(|code| code == 0);
        let reason = match self.notice.take() {
            Some(Notice::Removed) => {
                complain(format!("{name}: this member was removed from the cluster"));
                return None;
            }
            _ if was_killed_or_stopped => {
                complain(format!("{name} stopped ({status}); it restarts in {RESTART_AFTER:?}"));
                self.state = State::Due(Instant::now() + RESTART_AFTER);
                return None;
            }
            Some(Notice::Failed(reason)) => reason,
            Some(Notice::Ready | Notice::Repairing) | None => {
                format!("{status}; see {}", self.file("log").display())
            }
        };
        let line = format!("{name}: {reason}");
        if status.code() == Some(ExitStatus::BadInput as i32) {
            Some(Failure::input(line))
        } else {
            Some(Failure::environment(line))
        }
    }

    /// Closes the member's input, which makes it stop.
    pub fn ask_to_stop(&mut self) {
        if let State::Running { child, .. } = &mut self.state {
            child.stdin = None;
        }
    }

    /// Waits until the member has exited. Kills it at the `deadline`, which a repair extends.
    pub fn wait(&mut self, mut deadline: Instant) {
        let State::Running { child, notices } = &mut self.state else { return };
        while child.try_wait().is_ok_and(|status| status.is_none()) {
            // `supervise` has the notice if a signal had stopped this member before.
            if notices.try_iter().chain(self.notice.take()).any(|it| it == Notice::Repairing) {
                complain(format!("{} repairs its files before it stops", self.name));
                deadline += REPAIR_TIMEOUT;
            }
            if Instant::now() > deadline {
                // This fails if it has just exited.
                let _ = child.kill();
            }
            thread::sleep(POLL_INTERVAL);
        }
        self.state = State::Ended;
        self.remove_pid_file();
    }

    fn remove_pid_file(&self) {
        // The user may have deleted it.
        let _ = fs::remove_file(self.file("pid"));
    }
}

/// Reads a member's output on a thread of its own. The channel closes when the member has exited.
fn read_notices(output: ChildStdout) -> Receiver<Notice> {
    let (sender, notices) = channel();
    thread::spawn(move || {
        let lines = BufReader::new(output).lines().map_while(Result::ok);
        for notice in lines.filter_map(|line| Notice::parse(&line)) {
            if sender.send(notice).is_err() {
                return;
            }
        }
    });
    notices
}

/// Copies all black boxes before a restart replaces one. Returns the copy's path for a shell.
fn copy_boxes(directory: &Path) -> io::Result<String> {
    let copy = directory.join("crash");
    fs::create_dir_all(&copy)?;
    for entry in fs::read_dir(directory.join("boxes"))? {
        let entry = entry?;
        if entry.file_type()?.is_file() {
            fs::copy(entry.path(), copy.join(entry.file_name()))?;
        }
    }
    Ok(shell_word(&copy.to_string_lossy()))
}
