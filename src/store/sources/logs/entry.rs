//! Classifies a line of etcd's log by what it says about the member's state and figures.

use laconic_history::counts::{printable, printable_in_full};
use laconic_history::{
    AdminAction, ErrorCause, ErrorKind, Failures, LogLevel, MemberSetup, Operation, Step, Work,
};

use super::message::{Message, host_without_port, sanitize_for_display};
use super::request::{Request, main_step, operation_of};
use crate::configuration::logged_timers;
use crate::lines::Line;
use crate::registry::{member_of_alarm, parse_id};

/// The messages that show a member's progress, each after the shortest start that no other message
/// has. A failure is recognized by any part of its line, so a success must be recognized when it is
/// truncated too.
const MILESTONES: [(&str, &str); 6] = [
    ("publishe", "published local member to cluster through raft"),
    ("ready t", "ready to serve client requests"),
    ("starting an", "starting an etcd server"),
    ("starting l", "starting local member"),
    ("received s", "received signal; shutting down"),
    ("finished s", "finished scheduled compaction"),
];

/// The meaning of a log line for a diagnosis. This is not an entry of the Raft log.
#[derive(Clone)]
pub enum LogEvent {
    Start {
        quota: Option<u64>,
        setup: Box<MemberSetup>,
    },
    Setting(Box<MemberSetup>),
    /// The last start was the first with this data directory.
    FirstStart,
    Ready,
    /// A health check has passed, so the member has a leader.
    Healthy,
    /// The member was asked to stop.
    Stop,
    /// The member knows another leader than before, or none.
    Leader {
        former: Option<u64>,
        /// The new leader's ID and its term.
        elected: Option<(u64, u64)>,
    },
    /// A truncated line about the leader, which may say that one was elected.
    MayHaveLeader,
    /// A leader has asked a follower to take over.
    Transfer,
    PeerUp(u64),
    PeerDown {
        id: u64,
        error: String,
    },
    /// A probe of that peer has failed. etcd repeats that every five seconds.
    PeerUnhealthy {
        id: u64,
        error: String,
    },
    MemberAdded(u64),
    MemberPromoted,
    MemberRemoved(u64),
    SnapshotSent(u64),
    AdminAction(AdminAction),
    Defragmented {
        took_us: u64,
        size: Option<(u64, u64)>,
    },
    /// The size of the database after a compaction, and the part that is in use.
    Compacted(Option<(u64, u64)>),
    /// The alarm NOSPACE is raised, perhaps with the size of the quota.
    QuotaExceeded(Option<u64>),
    /// The alarm NOSPACE is still active.
    NoSpace,
    NoSpaceDisarmed,
    /// The alarm CORRUPT is active, perhaps with the member whose data differ.
    Corrupt(Option<u64>),
    CorruptDisarmed,
    SlowSyncs(Work),
    /// The leader has sent a heartbeat this much later than its interval demands.
    LateHeartbeat {
        delay_us: u64,
        interval_us: u64,
    },
    ClockDrift {
        id: u64,
        drift_us: u64,
    },
    SlowRequest(Box<Request>),
    /// The longest step of a slow request, and its time.
    SlowStep(Step, u64),
    /// A request that has failed, and its time if the line has it.
    FailedRequest(Box<Failures>, u64),
    Message(Message),
    /// A line about a request that adds nothing to the request's other lines.
    RedundantLine,
    /// Any other line. It shows that the process was running, and no more.
    Other,
}

/// The message of `line`. If it is a truncated one of the [`MILESTONES`], its end is restored.
fn whole_message<'a>(line: &'a Line) -> &'a str {
    if !MILESTONES.iter().any(|(start, _)| line.message.starts_with(start)) {
        return &line.message;
    }
    let mut wholes = MILESTONES.into_iter().map(|(_, whole)| whole);
    wholes.find(|whole| whole.starts_with(line.start_of_message())).unwrap_or(&line.message)
}

/// The text of an error, without the times that Go adds to that of a certificate.
fn normalize_error(text: &str) -> String {
    if text.contains("has expired or is not yet valid") {
        let is_early = text.contains(" is before ");
        return if is_early { "certificate not valid yet" } else { "certificate expired" }
            .to_owned();
    }
    sanitize_for_display(text)
}

/// The kind of an error that a request has ended with, if the cluster has caused it.
fn kind_of(error: &str) -> Option<ErrorKind> {
    let kinds = [
        ("etcdserver: no space", ErrorKind::NoSpace),
        ("space exceeded", ErrorKind::NoSpace),
        ("corrupt cluster", ErrorKind::Corrupt),
        ("deadline exceeded", ErrorKind::TimedOut),
        ("timed out", ErrorKind::TimedOut),
        ("leader changed", ErrorKind::Unavailable),
        ("no leader", ErrorKind::Unavailable),
    ];
    kinds.into_iter().find(|(phrase, _)| error.contains(phrase)).map(|(_, kind)| kind)
}

/// The request in `line`, if it has failed through the cluster's fault.
fn parse_failed_request(line: &Line) -> Option<LogEvent> {
    let (response, error) = (line.fields.text("response"), line.fields.text("error"));
    let error =
        Some(response.strip_prefix("error:").unwrap_or(&error)).filter(|it| !it.is_empty())?;
    let (kind, text, operation) = (kind_of(error)?, normalize_error(error), operation_of(line));
    let failures = Failures { kind, text, operation, ..Failures::default() };
    Some(LogEvent::FailedRequest(failures.into(), line.fields.micros("took").unwrap_or(0)))
}

/// A client's connection that has failed in its handshake. A connection that just closes is a
/// probe, and no error.
fn parse_rejected_connection(line: &Line) -> Option<LogEvent> {
    let text = normalize_error(&line.fields.text("error"));
    ErrorCause::of(&text)
        .filter(|it| it.is_about_certificates() || *it == ErrorCause::WrongScheme)?;
    let who = printable(host_without_port(&line.fields.text("remote-addr")).as_bytes());
    let (kind, operation) = (ErrorKind::Tls, Operation::Connect);
    let failures = Failures { kind, text, who, operation, ..Failures::default() }.into();
    Some(LogEvent::FailedRequest(failures, 0))
}

/// A line of the Raft library, whose facts are in its message.
fn of_raft(message: &str) -> Option<LogEvent> {
    let transfers = ["MsgTimeoutNow", "to transfer leadership to", "leadership transfer finished"];
    if transfers.iter().any(|words| message.contains(words)) {
        return Some(LogEvent::Transfer);
    }

    let words = Vec::from_iter(message.strip_prefix("raft.n")?.split(' '));
    let former = words.windows(3).find_map(|three| match *three {
        ["from", id, "to"] | ["leader", id, "at"] if words[2] != "elected" => parse_id(id),
        _ => None,
    });
    let elected = match words[..] {
        [.., id, "at", "term", term] => parse_id(id).zip(term.parse().ok()),
        _ => None,
    };
    Some(match words.get(2) {
        Some(&"lost") => LogEvent::Leader { former, elected: None },
        _ if elected.is_some() => LogEvent::Leader { former, elected },
        _ => LogEvent::MayHaveLeader,
    })
}

fn parse_member_setup(line @ Line { fields, .. }: &Line) -> Box<MemberSetup> {
    let shown = |text: &str| (!text.is_empty()).then(|| printable_in_full(text.as_bytes()));
    Box::new(MemberSetup {
        id: None,
        name: shown(&fields.whole("name").unwrap_or_default()),
        directory: shown(fields.whole("data-dir").unwrap_or_default().trim_end_matches('/')),
        peer_url: fields.first_of("initial-advertise-peer-urls").and_then(shown),
        timers: logged_timers(line),
    })
}

fn of_alarm(Line { message, fields, .. }: &Line) -> Option<LogEvent> {
    let alarm = fields.text("alarm") + fields.text("output");
    let is_disarmed = message == "alarm disarmed";
    Some(match (alarm.contains("NOSPACE"), alarm.contains("CORRUPT")) {
        (true, _) if is_disarmed => LogEvent::NoSpaceDisarmed,
        (true, _) if message == "alarm raised" => LogEvent::QuotaExceeded(None),
        (true, _) => LogEvent::NoSpace,
        (_, true) if is_disarmed => LogEvent::CorruptDisarmed,
        (_, true) => LogEvent::Corrupt(member_of_alarm(&alarm).or(fields.id("from"))),
        _ => return None,
    })
}

/// A line about requests, the disk or the database.
fn of_work(line: &Line) -> Option<LogEvent> {
    let fields = &line.fields;
    let size = || {
        fields.number("current-db-size-bytes").zip(fields.number("current-db-size-in-use-bytes"))
    };
    let slow = |request: Request| LogEvent::SlowRequest(request.into());
    Some(match whole_message(line) {
        "apply request took too long" => {
            parse_failed_request(line).or_else(|| Request::applied(line).map(slow))?
        }
        "failed to apply request" | "retrying of unary invoker failed" => {
            parse_failed_request(line)?
        }
        // With debug logging, etcd writes this line for every request, so it shows a slow one only
        // as a warning.
        "request stats" if line.level == LogLevel::Info => LogEvent::RedundantLine,
        "request stats" => Request::of_stats(line).map_or(LogEvent::RedundantLine, slow),
        "slow fdatasync" => {
            let time_us = fields.micros("took")?;
            LogEvent::SlowSyncs(Work { count: 1, time_us, longest_us: time_us })
        }
        "rejected connection" | "rejected connection on client endpoint" => {
            parse_rejected_connection(line)?
        }
        "sending database snapshot to client" => LogEvent::AdminAction(AdminAction::Backup),
        "finished defragmenting directory" | "defragmented" => {
            LogEvent::Defragmented { took_us: fields.micros("took").unwrap_or(0), size: size() }
        }
        "finished scheduled compaction" => LogEvent::Compacted(size()),
        "message exceeded backend quota; raising alarm" => {
            LogEvent::QuotaExceeded(fields.number("quota-size-bytes"))
        }
        "alarm raised"
        | "alarm disarmed"
        | "serving /health false due to an alarm"
        | "/health error" => of_alarm(line)?,
        "found different hash values from remote peer"
        | "found hash mismatch"
        | "same compact revision then hashes must match"
        | "failed compaction hash check" => LogEvent::Corrupt(fields.id("follower-peer-id")),
        message if message.starts_with("Detected compaction hash mismatch") => {
            LogEvent::Corrupt(None)
        }
        message if message.starts_with("trace") && line.level == LogLevel::Info => main_step(line)
            .map_or(LogEvent::RedundantLine, |(step, time_us)| LogEvent::SlowStep(step, time_us)),
        message if message.starts_with("leader failed to send out heartbeat on time") => {
            let interval_us = fields.micros("heartbeat-interval")?;
            let delay_us = fields.micros("exceeded-duration")? + interval_us;
            LogEvent::LateHeartbeat { delay_us, interval_us }
        }
        _ => return None,
    })
}

/// A line about the member's process, or about its peers.
fn of_cluster(line: &Line) -> Option<LogEvent> {
    let fields = &line.fields;
    let error = || normalize_error(&fields.text("error"));
    Some(match whole_message(line) {
        "starting an etcd server" => LogEvent::Start {
            quota: fields.number("quota-backend-bytes").or(fields.number("quota-size-bytes")),
            setup: parse_member_setup(line),
        },
        "setting" | "closing etcd server" => LogEvent::Setting(parse_member_setup(line)),
        "starting local member" => LogEvent::FirstStart,
        // With the zap logger, etcd 3.4 writes only the second of these messages.
        "ready to serve client requests" | "published local member to cluster through raft" => {
            LogEvent::Ready
        }
        message if message.starts_with("serving client traffic") => LogEvent::Ready,
        "/health OK" => LogEvent::Healthy,
        "received signal; shutting down" => LogEvent::Stop,
        "peer became active" => LogEvent::PeerUp(fields.id("peer-id")?),
        "peer became inactive (message send to peer failed)" => {
            LogEvent::PeerDown { id: fields.id("peer-id")?, error: error() }
        }
        "prober detected unhealthy status" => {
            LogEvent::PeerUnhealthy { id: fields.id("remote-peer-id")?, error: error() }
        }
        "prober found high clock drift" => LogEvent::ClockDrift {
            id: fields.id("remote-peer-id")?,
            drift_us: fields.micros("clock-drift")?,
        },
        "added member" => LogEvent::MemberAdded(fields.id("added-peer-id")?),
        "promote member" | "promoted member" => LogEvent::MemberPromoted,
        "removed member" => LogEvent::MemberRemoved(fields.id("removed-remote-peer-id")?),
        "sending merged snapshot" => LogEvent::SnapshotSent(fields.id("to")?),
        "leadership transfer starting" => LogEvent::AdminAction(AdminAction::LeaderMove),
        message => of_raft(message)?,
    })
}

impl LogEvent {
    pub fn of(line: &Line) -> LogEvent {
        of_work(line).or_else(|| of_cluster(line)).unwrap_or(LogEvent::Other)
    }

    /// Whether the table of known messages may have more information about the line.
    pub fn needs_message(&self) -> bool {
        match self {
            LogEvent::FailedRequest(failures, _) => failures.kind == ErrorKind::Tls,
            LogEvent::Other
            | LogEvent::PeerDown { .. }
            | LogEvent::PeerUnhealthy { .. }
            | LogEvent::LateHeartbeat { .. } => true,
            _ => false,
        }
    }

    /// Whether the event is only meaningful if the member that has logged it is known.
    pub const fn needs_writer(&self) -> bool {
        use LogEvent::{FirstStart, Healthy, Ready, Setting, Start, Stop};
        matches!(self, Start { .. } | Setting(_) | FirstStart | Ready | Healthy | Stop)
    }

    /// The other member that the event names.
    pub const fn peer(&self) -> Option<u64> {
        match *self {
            LogEvent::PeerUp(id)
            | LogEvent::PeerDown { id, .. }
            | LogEvent::PeerUnhealthy { id, .. }
            | LogEvent::MemberAdded(id)
            | LogEvent::MemberRemoved(id)
            | LogEvent::SnapshotSent(id)
            | LogEvent::ClockDrift { id, .. }
            | LogEvent::Leader { elected: Some((id, _)), .. }
            | LogEvent::Corrupt(Some(id)) => Some(id),
            _ => None,
        }
    }
}
