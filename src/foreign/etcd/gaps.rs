//! What a capture lacks, and which advice does not depend on it.

use laconic_tools::words::counted;

use super::members::MembersError;
use super::tap::Overview;
use crate::symptoms::Disease;

/// Why captures that hold `overview` show no members.
pub fn nobody(overview: &Overview) -> String {
    if let Some((from, to)) = overview.encrypted {
        return format!(
            "is encrypted ({from} to {to} speaks TLS), and its messages cannot be told: capture a \
             cluster for tests whose peer URLs begin with http://, under the same load"
        );
    }
    match overview.unknown_link {
        Some(link) if overview.segments == 0 => {
            format!("has link type {link}, which is not read: capture with tcpdump -i any")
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
    /// Of captures that hold `overview` and `unplaced` messages of which nobody knows between whom
    /// they went. `cut_off` tells of those that end within a packet.
    pub fn of(overview: &Overview, unplaced: u64, cut_off: Vec<String>) -> Gaps {
        let mut told = cut_off;
        let mut add = |count: u64, words: String| {
            if count > 0 {
                told.push(words);
            }
        };
        let sealed = u64::from(overview.is_estimated);
        add(
            sealed,
            "The members speak TLS: what each message was is estimated from its length, right for \
             about 95 of 100. Indexes and terms are not known."
                .to_owned(),
        );
        let cut = overview.cut_segments;
        add(
            cut,
            format!(
                "{} captured only in part, and what the rest said is unknown: tcpdump -s 0 keeps \
                 whole packets.",
                counted(cut, "packet was", "packets were")
            ),
        );
        let skipped = if cut > 0 { 0 } else { overview.skipped };
        add(
            skipped,
            format!(
                "{} between members could not be read: packets are missing.",
                counted(skipped, "byte", "bytes")
            ),
        );
        add(
            unplaced,
            format!(
                "{} not counted, because nothing shows between which members they went.",
                counted(unplaced, "message is", "messages are")
            ),
        );
        let are_wide = cut > 0 || skipped * 100 > overview.read || unplaced > 0;
        Gaps { told, are_wide }
    }

    /// Whether a finding holds although something is missing: what each message shows by itself
    /// does, what follows from one message after the other does not.
    pub fn allow(&self, disease: Disease) -> bool {
        let is_in_each =
            matches!(disease, Disease::CommitAlone | Disease::ReadRounds | Disease::OtherMessages);
        self.told.is_empty() || (is_in_each && !self.are_wide)
    }
}
