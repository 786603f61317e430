//! A directory to work in, the program run in that directory, and how it ended.

use std::fs;
use std::path::Path;
use std::process::{Child, Command, Output};
use std::time::{Duration, Instant};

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

    pub fn write(&self, name: &str, text: impl AsRef<[u8]>) {
        let path = self.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }

    pub fn command(&self, words: &str) -> Command {
        let mut command = Command::new(PROGRAM);
        command.args(words.split_whitespace()).current_dir(self.path()).env("COLUMNS", "80");
        command
    }

    pub fn run(&self, words: &str) -> Done {
        Done::of(self.command(words).output().unwrap())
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
    let done = Done::of(command.output().unwrap());
    assert_eq!(done.status, 0, "{command:?}: {}", done.err);
    done.out
}

/// A child that does not outlive its test.
pub struct Guarded(pub Child);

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
    poll(Duration::from_millis(10), what, condition);
}

/// Like [`wait_until`], for a condition that takes long to check, such as one that reads a black
/// box.
pub fn wait_idly_until(what: &str, condition: impl Fn() -> bool) {
    poll(Duration::from_millis(500), what, condition);
}

fn poll(pause: Duration, what: &str, condition: impl Fn() -> bool) {
    let start = Instant::now();
    while !condition() {
        assert!(start.elapsed() < PATIENCE, "{what}");
        std::thread::sleep(pause);
    }
}
