//! A directory to work in, the program run in that directory, and how it ended.

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Output, Stdio};
use std::time::{Duration, Instant};
use std::{fs, io};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use tempfile::TempDir;

pub const PROGRAM: &str = env!("CARGO_BIN_EXE_laconic");
/// Longer than any wait here needs, even on a busy machine.
pub const PATIENCE: Duration = Duration::from_secs(90);

/// A directory to work in.
pub struct Workdir(TempDir);

impl Workdir {
    pub fn new() -> Workdir {
        Workdir(tempfile::tempdir().unwrap())
    }

    pub fn path(&self) -> &Path {
        self.0.path()
    }

    pub fn join(&self, name: &str) -> PathBuf {
        self.path().join(name)
    }

    pub fn write(&self, name: &str, text: impl AsRef<[u8]>) {
        let path = self.join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }

    /// Writes a file that can be executed, and returns its path.
    pub fn write_program(&self, name: &str, text: impl AsRef<[u8]>) -> PathBuf {
        self.write(name, text);
        fs::set_permissions(self.join(name), fs::Permissions::from_mode(0o755)).unwrap();
        self.join(name)
    }

    pub fn read(&self, name: &str) -> String {
        fs::read_to_string(self.join(name)).expect(name)
    }

    pub fn read_json(&self, name: &str) -> Value {
        serde_json::from_str(&self.read(name)).expect(name)
    }

    pub fn command(&self, words: &str) -> Command {
        let mut command = Command::new(PROGRAM);
        command.args(words.split_whitespace()).current_dir(self.path()).env("COLUMNS", "80");
        command
    }

    pub fn run(&self, words: &str) -> Done {
        Done::run(&mut self.command(words))
    }

    /// Runs a command that must succeed without a complaint.
    pub fn run_cleanly(&self, words: &str) -> Done {
        let done = self.run(words);
        assert_eq!((done.status, done.err.as_str()), (0, ""), "{words}: {}", done.out);
        done
    }

    /// Starts a command whose output the caller reads.
    pub fn spawn(&self, words: &str) -> Child {
        self.command(words).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
    }
}

/// How a command ended.
#[derive(Debug)]
pub struct Done {
    pub status: i32,
    pub out: String,
    pub err: String,
}

impl Done {
    pub fn run(command: &mut Command) -> Done {
        Done::of(command.output().unwrap())
    }

    pub fn json(&self) -> Value {
        serde_json::from_str(&self.out).unwrap_or_else(|_| panic!("{self:?}"))
    }

    /// The output, if each of its lines is JSON.
    pub fn json_lines(&self) -> Vec<Value> {
        self.out.lines().map(|line| serde_json::from_str(line).expect(line)).collect()
    }

    /// The output as one line, so that a search does not depend on where lines wrap.
    pub fn unwrapped(&self) -> String {
        Vec::from_iter(self.out.split_whitespace()).join(" ")
    }

    pub fn of(output: Output) -> Done {
        Done {
            status: output.status.code().expect("no signal"),
            out: String::from_utf8(output.stdout).unwrap(),
            err: String::from_utf8(output.stderr).unwrap(),
        }
    }

    /// Checks that it printed one line on stderr, with these words, and nothing on stdout.
    pub fn assert_refused(&self, status: i32, words: &[&str]) {
        assert_eq!((self.status, self.out.as_str()), (status, ""), "{self:?}");
        assert_eq!(self.err.lines().count(), 1, "{self:?}");
        let named = words.iter().all(|word| self.err.contains(word));
        assert!(self.err.starts_with("laconic: ") && named, "{words:?} in {self:?}");
    }
}

/// The program with these arguments.
pub fn program(arguments: &[&str]) -> Command {
    let mut command = Command::new(PROGRAM);
    command.args(arguments);
    command
}

/// Runs `command`, which must succeed, and returns its standard output.
pub fn printed(command: &mut Command) -> String {
    let done = Done::run(command);
    assert_eq!(done.status, 0, "{command:?}: {}", done.err);
    done.out
}

/// A child that does not outlive its test.
pub struct Guarded(pub Child);

impl Guarded {
    /// Waits until the child has exited.
    pub fn status(&mut self) -> ExitStatus {
        wait_for("the child does not exit", || self.0.try_wait().unwrap())
    }

    pub fn stop(&mut self, signal: Signal) -> ExitStatus {
        kill_process(Pid::from_child(&self.0), signal).unwrap();
        self.status()
    }

    /// All that the child has written to its stderr, which must be a pipe.
    pub fn errors(&mut self) -> String {
        io::read_to_string(self.0.stderr.take().unwrap()).unwrap()
    }
}

impl Drop for Guarded {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Copies a directory with all that is in it.
pub fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap().map(Result::unwrap) {
        let kind = entry.file_type().unwrap();
        if kind.is_dir() {
            copy(&entry.path(), &to.join(entry.file_name()));
        } else if kind.is_file() {
            fs::copy(entry.path(), to.join(entry.file_name())).unwrap();
        }
    }
}

pub fn wait_until(what: &str, condition: impl Fn() -> bool) {
    wait_for(what, || condition().then_some(()));
}

/// Like [`wait_until`], for a condition that takes long to check, such as one that reads a black
/// box.
pub fn wait_idly_until(what: &str, condition: impl Fn() -> bool) {
    poll(Duration::from_millis(500), what, || condition().then_some(()));
}

/// Waits until `find` finds something.
pub fn wait_for<T>(what: &str, find: impl FnMut() -> Option<T>) -> T {
    poll(Duration::from_millis(10), what, find)
}

fn poll<T>(pause: Duration, what: &str, mut find: impl FnMut() -> Option<T>) -> T {
    let start = Instant::now();
    loop {
        if let Some(found) = find() {
            return found;
        }
        assert!(start.elapsed() < PATIENCE, "{what}");
        std::thread::sleep(pause);
    }
}

/// The path of a file of the project.
pub fn project(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(name)
}

/// The command that runs a script of `tests/browser`.
#[allow(dead_code, reason = "only the tests of pages use it")]
pub fn node(script: &str) -> Command {
    let mut command = Command::new("node");
    command.arg(project("tests/browser").join(script));
    command.env("NODE_PATH", project("target/tools/browser/node_modules"));
    command
}
