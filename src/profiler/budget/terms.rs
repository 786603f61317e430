//! What the causes and the outcomes of messages mean, for a reader who meets them for the first
//! time.

use laconic_raft::Cause;
use laconic_util::words::spaced;

/// Why a message with this cause is sent. Each fits on one line of a terminal.
const fn meaning(cause: Cause) -> &'static str {
    match cause {
        Cause::Replicate => "the leader sends new entries",
        Cause::Resend => "the leader sends entries again, because no answer came",
        Cause::CatchUp => "the leader sends older entries to a follower that is behind",
        Cause::Probe => "the leader asks a silent or new follower where its log ends",
        Cause::Heartbeat => "the leader shows that it is alive",
        Cause::Confirm => "the leader checks that it still leads, before it answers a read",
        Cause::Commit => "the leader only announces that entries are committed",
        Cause::Campaign => "a candidate asks for votes",
        Cause::Retry => "a candidate asks again, because no answer came",
        Cause::Inquiry => "a follower asks a silent leader whether it is alive",
    }
}

/// One line for each cause that is among `names`.
pub fn meanings<'a>(names: impl Iterator<Item = &'a str> + Clone) -> Vec<String> {
    let occurs = |cause: &Cause| names.clone().any(|name| name == cause.name());
    let line = |cause: Cause| format!("{}: {}", spaced(cause.name()), meaning(cause));
    Cause::ALL.into_iter().filter(occurs).map(line).collect()
}

/// What became of messages with the fate of this name.
pub fn outcome(fate: &str) -> String {
    let words = match fate {
        "stale" => "received too late to matter",
        "duplicate" => "received, with nothing new",
        "implausible" => "received, but impossible in Raft",
        "cut_off" => "cut off by a partition",
        "dead" => "sent to a dead replica",
        "blocked" => "refused by a full socket",
        "unread_by_receiver" => "never read by the receiver",
        "unread_by_simulator" => "never read by the simulator",
        "lost_in_socket" => "lost by the kernel",
        other => other,
    };
    words.to_owned()
}
