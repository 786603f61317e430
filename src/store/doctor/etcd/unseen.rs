//! Says what the sources cannot show, and which command would.

use std::collections::BTreeSet;

use laconic_history::Etcd;
use laconic_util::words::counted;

use super::totals::is_member;
use crate::model::advice::shell_quote;
use crate::model::context::Context;
use crate::model::phrases::{about, list};

const SAVE_LOG_ADVICE: &str = "Save each member's log, as with `journalctl -u etcd > etcd-1.log` \
                        or kubectl logs, and run `laconic doctor etcd-*.log`.";

fn of_sampling(context: &Context, etcd: &Etcd) -> Vec<String> {
    let names = |is_meant: &dyn Fn(u8) -> bool| {
        list(
            context
                .peers()
                .map(|(rank, _)| rank)
                .filter(|it| is_meant(*it))
                .map(|it| context.name(it)),
        )
    };
    let was_asked = |rank| etcd.sampled.is_some_and(|it| !context.during(rank, it).is_empty());
    let is_absent = |rank| context.evidence.absent.iter().any(|absent| absent.rank == rank);
    let mut lines = Vec::new();
    let unmeasured = names(&|rank| was_asked(rank) && !etcd.measured.contains(&rank));
    if !unmeasured.is_empty() {
        lines.push(format!(
            "The disks, links and requests of {unmeasured} are unknown, because they are in the \
             metrics. Give the URLs of etcd's --listen-metrics-urls in --metrics-urls."
        ));
    }
    let unreached = names(&|rank| !was_asked(rank) && !is_absent(rank));
    if !unreached.is_empty() {
        lines.push(format!(
            "This machine does not reach {unreached}, although the other members do. Run the \
             doctor there, or add URLs that work to --endpoints."
        ));
    }
    if etcd.logged.is_empty() {
        let elections = etcd.earlier_elections.map(|(changes, age)| {
            let changes = counted(changes, "change", "changes");
            format!(
                " A member has seen {changes} of leader in the last {}.",
                about(age.as_seconds())
            )
        });
        lines.push(format!(
            "Only the logs show the past, the clients of slow requests, and rejected \
             certificates.{} {SAVE_LOG_ADVICE}",
            elections.unwrap_or_default()
        ));
    }
    if etcd.contents.is_none() {
        lines.push(
            "Only a snapshot shows which keys fill the store, and who writes them. Add \
             --take-snapshot, or run `laconic doctor snapshot.db` on a backup."
                .to_owned(),
        );
    }
    lines.push(
        "etcd does not show who holds its watchers, leases, locks and connections.".to_owned(),
    );
    lines
}

fn of_files(context: &Context, etcd: &Etcd) -> Vec<String> {
    let url = shell_quote(context.endpoint().unwrap_or("127.0.0.1:2379").as_bytes());
    let sample = format!("`laconic doctor --endpoints={url}`");
    if etcd.logged.is_empty() && !etcd.scraped.is_empty() {
        return vec![format!(
            "The series show no alarm, no pause and no rejected connection. Run {sample} on the \
             running cluster. {SAVE_LOG_ADVICE}"
        )];
    }
    if etcd.logged.is_empty() && etcd.contents.is_none() {
        return vec![format!(
            "One page of metrics shows no alarm, and not when something happened. Run {sample} on \
             the running cluster. {SAVE_LOG_ADVICE}"
        )];
    }
    if etcd.logged.is_empty() {
        return vec![
            format!(
                "A snapshot does not show the size of the quota, the members, their disks, or any \
                 read. Run {sample} on the running cluster."
            ),
            format!("Only the logs show what happened. {SAVE_LOG_ADVICE}"),
        ];
    }
    let mut lines = vec![format!(
        "etcd logs only requests above 100 ms and syncs above 1 s. It logs no pause, and may not \
         log a full quota. To see those, run {sample} on the running cluster."
    )];
    let unlogged = context.peers().map(|(rank, _)| rank).filter(|rank| !etcd.logged.contains(rank));
    let unlogged = list(unlogged.map(|rank| context.name(rank)));
    if !unlogged.is_empty() {
        lines.push(format!("The log of {unlogged} is missing. Give the doctor all logs together."));
    }
    if etcd.contents.is_none() {
        lines.push(
            "Only a snapshot shows what fills the store. Run `etcdctl snapshot save snapshot.db` \
             and `laconic doctor snapshot.db`."
                .to_owned(),
        );
    }
    lines
}

/// Lists what the doctor could not see, each with the way to see it.
pub fn missing_evidence_notes(context: &Context, etcd: &Etcd) -> Vec<String> {
    let mut lines =
        if etcd.sampled.is_some() { of_sampling(context, etcd) } else { of_files(context, etcd) };
    let doubtful = etcd.totals.values().flat_map(|totals| &totals.doubtful_peers);
    let doubtful = BTreeSet::from_iter(doubtful.filter(|id| !is_member(context, **id)));
    if !doubtful.is_empty() && etcd.sampled.is_none() {
        lines.push(format!(
            "There is no connection to {}. These metrics do not tell a member that is down from \
             one that was removed, but `etcdctl member list` does.",
            list(doubtful.iter().map(|id| format!("{id:x}")))
        ));
    }
    if etcd.unknown_writer.is_some() {
        lines.push(
            "The lines may be of several members, so some without an ID count for \"some \
             member\". To learn which member, give the doctor one whole log for each."
                .to_owned(),
        );
    }
    if etcd.has_assumed_times {
        lines.push("Some input has no time or no year, so those above are assumed.".to_owned());
    }
    lines
}
