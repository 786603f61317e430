//! The parts of the diagnosis that differ if the cluster is etcd. All other rules judge etcd's
//! evidence as they judge Laconic's.
//!
//! etcd has free pages and needs a defragmentation, so `quota` has other steps. `members` has the
//! faults that only its sources show. `contents` and `unseen` complete the answer.
//!
//! `messages` is the table of what etcd logs, and `procedures` has the steps that its rows share.
//! `remarks`, `majority` and `delays` make suspects of the logged lines. `totals` judges the
//! counters since a member's start. `past` finds the cause of each election. From that, `timers`
//! gets the advice on etcd's timers, and `elections` judges the history in Prometheus.

pub mod contents;
pub mod delays;
mod elections;
mod majority;
pub mod members;
pub mod messages;
mod past;
pub mod procedures;
pub mod quota;
pub mod remarks;
pub mod timers;
mod totals;
pub mod unseen;

use laconic_history::{Etcd, ExitKind, Period, time_of_day};
use laconic_raft::Micros;
use laconic_util::words::{count, counted, size};

use crate::members::restarts::reported_exit;
use crate::model::context::Context;
use crate::model::phrases::{about, list, time};
use crate::model::suspect::Suspect;

/// Adds the suspects that only the sources of etcd show.
pub fn add_suspects(context: &Context, etcd: &Etcd, suspects: &mut Vec<Suspect>) {
    members::add_suspects(context, etcd, suspects);
    remarks::add_causes(context, etcd, suspects);
    majority::add_suspects(context, etcd, suspects);
    elections::add_suspects(context, etcd, suspects);
    totals::add_suspects(context, etcd, suspects);
    timers::add_timer_advice(context, suspects);
}

/// The first sentence of a verdict without trouble. A source that sees little cannot prove health.
pub fn healthy_first_sentence(context: &Context, etcd: &Etcd) -> &'static str {
    // Allow one request per member, because a few of the doctor's own calls can count as requests.
    let is_unused = |sampled| context.sum(sampled).total.requests <= context.peers().count() as u64;
    match (etcd.sampled.is_some(), etcd.logged.is_empty(), etcd.contents.is_some()) {
        (true, ..) if etcd.measured.is_empty() => {
            "The members answer, but their metrics are unknown."
        }
        (true, true, _) if etcd.sampled.is_some_and(is_unused) => {
            "The members are healthy, but no client uses them. If clients should, give the doctor \
             the logs, because only the logs show rejected connections."
        }
        (true, ..) => "The cluster is healthy.",
        (false, true, false) => "The metrics show no trouble.",
        (false, true, true) if etcd.has_unread_wal => {
            "The database is intact, but the WAL beside it was not read. If etcd does not start, \
             give the doctor its log."
        }
        (false, true, true) => "The snapshot shows no trouble.",
        (false, false, false) => "The logs show no trouble.",
        (false, false, true) => "The logs and the snapshot show no trouble.",
    }
}

/// Whether the cluster may be down as a whole at the end of the period, with nothing to show it.
pub fn hides_end(context: &Context, etcd: &Etcd) -> bool {
    let is_unscraped = etcd.unscraped.is_some_and(|it| it.from <= context.period.until);
    etcd.has_failed_sample || (is_unscraped && etcd.sampled.is_none())
}

/// The first sentence of a verdict if the input shows neither a fault nor a working cluster.
pub fn inconclusive_first_sentence(context: &Context, etcd: &Etcd) -> &'static str {
    if etcd.has_failed_sample {
        "The cluster may be down: its series show no fault, but no member could be asked at \
         --endpoints."
    } else if hides_end(context, etcd) {
        "The cluster may be down: its series show no fault, but they end early. Check that the \
         members run, and that Prometheus reaches them."
    } else if etcd.logged.is_empty() {
        "The metrics are too few to judge: they show no fault, but those of the leader or of the \
         disk are missing. Give the doctor whole pages of /metrics."
    } else {
        "The input is too short to judge: it shows no fault, but it does not show that etcd serves \
         clients either. Give the doctor a longer log."
    }
}

/// One sentence about each source of the evidence, each preceded by a space.
pub fn describe_evidence_sources(context: &Context, etcd: &Etcd) -> String {
    let mut words = String::new();
    if let Some(sampled) =
        etcd.sampled.filter(|it| it.overlaps(context.period) && !etcd.measured.is_empty())
    {
        let period = Period::new(
            sampled.from.max(context.period.from),
            sampled.until.min(context.period.until),
        );
        let sum = context.sum(period);
        // Latencies are known only for the doctor's own reads, and not for the clients' requests.
        words += &format!(
            " In {}, etcd got {}, and {} failed. Of the doctor's own {}, {} failed, and {} took \
             longer than {}.",
            about(period.seconds()),
            counted(sum.total.requests, "request", "requests"),
            count(sum.total.failed),
            counted(sum.latencies.count(), "read", "reads"),
            count(sum.count_errors(|row| row.who == Etcd::OWN_CLIENT)),
            count(sum.latencies.count_longer_than(Micros(context.latency_goal_us))),
            time(context.latency_goal_us),
        );
    }
    if etcd.sampled.is_some() && etcd.logged.is_empty() {
        words += " Only the logs would show clients that cannot connect.";
    }
    if let Some(first) = etcd.scraped.first() {
        let length = about(etcd.scraped.iter().map(|period| period.seconds()).sum());
        words += &format!(" The series cover {length} from {}.", time_of_day(first.from));
    }
    if etcd.undated_elections > 0 {
        let changes = counted(etcd.undated_elections, "earlier change", "earlier changes");
        words += &format!(" They also count {changes} of leader, which are too many to date.");
    }
    if let Some(unscraped) = etcd.unscraped {
        let (length, last) = (about(unscraped.seconds()), time_of_day(unscraped.from));
        words += &format!(" No member was scraped in the {length} since {last}.");
    }
    let logs = context.members().filter(|member| etcd.logged.contains(&member.state.rank));
    let covered = logs.flat_map(|member| member.during(context.period)).map(|slice| slice.period);
    if let Some(covered) = covered.reduce(Period::joined) {
        let members = etcd.logged.iter().filter(|rank| Some(**rank) != etcd.unknown_writer);
        let members = counted(members.count() as u64, "member", "members");
        let length = about(covered.seconds());
        let from = time_of_day(covered.from);
        words += &format!(" The logs of {members} cover {length} from {from}.");
    }
    let was_stopped =
        |rank: &&u8| matches!(reported_exit(context, **rank), Some((_, ExitKind::Stop)));
    let stopped = list(etcd.logged.iter().filter(was_stopped).map(|rank| context.name(*rank)));
    if !stopped.is_empty() && etcd.sampled.is_none() {
        words += &format!(
            " In the end, a signal stopped {stopped}. If nobody meant that, look in the log of \
             kubelet or systemd."
        );
    }
    if etcd.sampled.is_none() && etcd.scraped.is_empty() && !etcd.totals.is_empty() {
        let members = counted(etcd.totals.len() as u64, "member", "members");
        words += &format!(" The metrics of {members} count from the last start.");
    }
    if let Some(contents) = &etcd.contents {
        words += &format!(
            " The database has {} at revision {}, and takes {}.",
            counted(contents.total.keys, "key", "keys"),
            contents.revision,
            size(contents.file_bytes),
        );
    }
    words
}
