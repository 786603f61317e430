//! Gaps in a capture, and the findings that remain valid despite them.

use laconic_util::words::counted;

use super::members::MembersError;
use super::tap::Overview;
use crate::symptoms::SymptomKind;

/// Explains why a capture shows no members.
pub fn nobody(overview: &Overview) -> String {
    if let Some((from, to)) = overview.encrypted {
        return format!(
            "is encrypted ({from} to {to} speaks TLS), and its messages cannot be identified: \
             capture a test cluster whose peer URLs begin with http://, under the same load"
        );
    }
    match overview.unknown_link {
        Some(link) if overview.segments == 0 => {
            format!("has link type {link}, which is not supported: capture with tcpdump -i any")
        }
        _ if overview.cut > 0 => {
            format!("has {} packets that were cut short: capture with tcpdump -s 0", overview.cut)
        }
        _ => MembersError::None.to_string(),
    }
}

/// What a capture lacks.
#[derive(Clone, Debug, Default)]
pub struct Gaps {
    /// One sentence each.
    pub told: Vec<String>,
    /// Whether so much is missing that even sums say little.
    are_wide: bool,
}

impl Gaps {
    /// Describes the gaps. `unplaced` counts messages with an unknown sender or receiver. `cut_off`
    /// has the warnings about truncated files.
    pub fn of(overview: &Overview, unplaced: u64, cut_off: Vec<String>) -> Gaps {
        let mut told = cut_off;
        if overview.is_estimated {
            told.push(
                "The members speak TLS: message types are estimated from their lengths, with about \
                 95 % accuracy. Terms, indexes and entries are unknown, and so are the puts and \
                 all figures per commit."
                    .to_owned(),
            );
        }

        let (cut, skipped) = (overview.cut_segments, overview.skipped);
        if cut > 0 {
            told.push(format!(
                "{} captured only in part, and the rest is unknown: tcpdump -s 0 keeps whole \
                 packets.",
                counted(cut, "packet was", "packets were")
            ));
        } else if skipped > 0 {
            let bytes = counted(skipped, "byte", "bytes");
            told.push(format!("{bytes} between members could not be read: packets are missing."));
        }
        if unplaced > 0 {
            let are = counted(unplaced, "message is", "messages are");
            told.push(format!("{are} not counted, because the sender or receiver is unknown."));
        }

        let are_wide = cut > 0 || skipped * 100 > overview.read || unplaced > 0;
        Gaps { told, are_wide }
    }

    /// Whether a finding is valid despite the gaps. Findings about single messages tolerate small
    /// gaps. Findings about sequences do not.
    pub fn allow(&self, disease: SymptomKind) -> bool {
        let is_in_each = matches!(
            disease,
            SymptomKind::CommitAlone | SymptomKind::ReadRounds | SymptomKind::OtherMessages
        );
        self.told.is_empty() || (is_in_each && !self.are_wide)
    }
}
