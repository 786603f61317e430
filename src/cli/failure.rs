//! Exit statuses and errors of commands.

use std::fmt::Display;
use std::io;
use std::path::Path;

use laconic_util::journal::JournalError;

/// Exit status: how every command ends (design §8).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExitStatus {
    /// All is well.
    Good = 0,
    /// A check failed.
    CheckFailed = 1,
    /// Bad input or usage.
    BadInput = 2,
    /// A budget was exceeded, and nothing else is wrong.
    BudgetExceeded = 3,
    /// The environment failed: a port, a child, the disk.
    Environment = 4,
    /// Ended by Ctrl-C.
    Interrupted = 130,
}

/// A command that cannot do its work, and the one line that says why.
#[derive(Debug)]
pub struct Failure {
    /// The exit status.
    pub status: ExitStatus,
    /// The line for stderr.
    pub message: String,
}

#[cfg(feature = "serve")]
impl From<laconic_server::Failure> for Failure {
    fn from(failure: laconic_server::Failure) -> Failure {
        match failure {
            laconic_server::Failure::Input(line) => Failure::input(line),
            laconic_server::Failure::Environment(line) | laconic_server::Failure::Removed(line) => {
                Failure::environment(line)
            }
        }
    }
}

impl Failure {
    /// The user's input is wrong.
    pub fn input(message: impl ToString) -> Failure {
        Failure { status: ExitStatus::BadInput, message: message.to_string() }
    }

    /// The user's file or directory `path` is wrong.
    pub(super) fn input_at(path: &Path, reason: impl Display) -> Failure {
        Failure::input(format!("{}: {reason}", path.display()))
    }

    /// An operation on the file or directory `path` failed.
    pub(super) fn io(path: &Path, error: impl Display) -> Failure {
        Failure::environment(format!("{}: {error}", path.display()))
    }

    /// The user has interrupted the command.
    pub fn interrupted(message: impl ToString) -> Failure {
        Failure { status: ExitStatus::Interrupted, message: message.to_string() }
    }

    /// The environment failed.
    pub fn environment(message: impl ToString) -> Failure {
        Failure { status: ExitStatus::Environment, message: message.to_string() }
    }

    /// A journal cannot be used. This counts as bad input, unless another process has locked it or
    /// an I/O error occurred.
    pub fn journal(error: &JournalError) -> Failure {
        use io::ErrorKind::{FileTooLarge, InvalidData, NotFound};
        match error {
            JournalError::Io { source, .. }
                if ![FileTooLarge, InvalidData, NotFound].contains(&source.kind()) =>
            {
                Failure::environment(error)
            }
            JournalError::InUse(_) => Failure::environment(error),
            _ => Failure::input(error),
        }
    }
}
