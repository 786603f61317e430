//! What a member tells `laconic cluster`, which has started it: one line on standard output for
//! each notice. The member's log is for people, and its words may change.

use std::io::{self, Write};
use std::time::Duration;

/// How long a stop may wait for a repair. A deleted file is lost once its member has exited, so
/// this is enough to copy a store of 8 GB at less than 3 MB/s.
pub const REPAIR_TIMEOUT: Duration = Duration::from_secs(3_600);

/// A change of a supervised member's state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Notice {
    /// It serves clients.
    Ready,
    /// It stops, but needs up to [`REPAIR_TIMEOUT`] to repair its files first.
    Repairing,
    /// It exits, because it is no longer part of the cluster.
    Removed,
    /// It exits for this reason, and a restart would not help.
    Failed(String),
}

impl Notice {
    /// Writes the notice to standard output.
    pub fn send(&self) {
        // This fails if the supervisor has gone. The member then stops anyway.
        let _ = writeln!(io::stdout(), "{}", self.line());
    }

    fn line(&self) -> String {
        match self {
            Notice::Ready => "ready".to_owned(),
            Notice::Repairing => "repairing".to_owned(),
            Notice::Removed => "removed".to_owned(),
            Notice::Failed(reason) => format!("failed: {}", reason.replace('\n', " ")),
        }
    }

    /// The notice in `line`; `None` for other output, such as a log that goes there too.
    pub fn parse(line: &str) -> Option<Notice> {
        match line {
            "ready" => Some(Notice::Ready),
            "repairing" => Some(Notice::Repairing),
            "removed" => Some(Notice::Removed),
            _ => Some(Notice::Failed(line.strip_prefix("failed: ")?.to_owned())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Notice;

    #[test]
    fn notices_are_read_back_and_log_lines_are_not_notices() {
        let failed = Notice::Failed("--name: bad".into());
        for notice in [Notice::Ready, Notice::Repairing, Notice::Removed, failed] {
            assert_eq!(Notice::parse(&notice.line()), Some(notice));
        }
        assert_eq!(Notice::Failed("a\nready".into()).line(), "failed: a ready");
        assert_eq!(Notice::parse("INFO ready to serve client requests"), None);
    }
}
