//! Answers a scrape. The gauges here are read from a view, so they cost the driver nothing.

use laconic_history::{Detail, PrefixLimit};
use laconic_instruments::metrics::exposition::Format;
use laconic_instruments::metrics::{MetricsHandle, Page};
use laconic_mvcc::api::alarm;
use laconic_store_budget::Report;
use metrics::gauge;
use rustix::process::{Resource, getrlimit};

use super::context::Api;
use crate::flags::{ETCD_MINOR_VERSION, ETCD_VERSION};
use crate::telemetry::metrics::families::*;

/// The text of `/metrics`.
pub fn render(api: &Api, recorded: &MetricsHandle, format: Format) -> String {
    set_state(api);
    set_members(api);
    set_alarms(api);
    for (gate, count) in
        api.admission.waiting().into_iter().chain([("answer", api.answers.waiting())])
    {
        gauge!(WAITING, "gate" => gate).set(count as f64);
    }
    let mut page = Page::new(format);
    recorded.add_to(&mut page);
    add_busiest(api, &mut page);
    add_limits(api, &mut page);
    page.finish()
}

fn set_state(api: &Api) {
    let state = &api.node.view().state;
    for (family, value) in [
        (IS_LEARNER, api.node.is_learner().into()),
        (QUOTA, api.flags.quota()),
        (SIZE, state.size()),
        (SIZE_IN_USE, state.size()),
        (FOLDER_BYTES, state.keys.files().map_or(0, |files| files.space().folder_bytes())),
        (KEYS, state.keys.count() as u64),
        (REVISION, state.keys.revision() as u64),
        // A history that was never compacted has a negative number.
        (COMPACTED, state.keys.compacted().max(0) as u64),
        (AUTH_REVISION, state.auth.revision()),
        (WATCHERS, api.watcher_count() as u64),
        (MAX_FILES, getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX)),
    ] {
        gauge!(family).set(value as f64);
    }
    gauge!(LAST_BACKUP).set(api.meters.last_backup().unwrap_or_default().as_seconds());
    gauge!(SERVER_VERSION, "server_version" => ETCD_VERSION).set(1);
    gauge!(CLUSTER_VERSION, "cluster_version" => ETCD_MINOR_VERSION).set(1);
}

fn set_alarms(api: &Api) {
    let state = &api.node.view().state;
    for (kind, name) in [(alarm::NO_SPACE, "NOSPACE"), (alarm::CORRUPT, "CORRUPT")] {
        gauge!(ALARM, "alarm" => name).set(u8::from(state.has_alarm(kind)));
    }
}

fn set_members(api: &Api) {
    let view = api.node.view();
    let own = format!("{:x}", api.node.identity.member_id);
    gauge!(SERVER_ID, "server_id" => own.clone()).set(1);
    let voters = view.state.members.current().filter(|(_, member)| !member.is_learner);
    gauge!(VOTERS).set(voters.count() as f64);
    for (rank, slot) in view.state.members.ranked() {
        let other = format!("{:x}", slot.member.id);
        let is_member = !slot.is_removed();
        gauge!(KNOWN_PEERS, "Local" => own.clone(), "Remote" => other.clone())
            .set(u8::from(is_member));
        if rank != api.node.identity.me() {
            let is_active = is_member && view.connected.contains(rank);
            gauge!(ACTIVE_PEERS, "Local" => own.clone(), "Remote" => other.clone())
                .set(u8::from(is_active));
        }
    }
}

/// Adds the series of the limits by prefix. A limit can be removed, so no recorder keeps them.
fn add_limits(api: &Api, page: &mut Page) {
    let view = api.node.view();
    for (number, limit) in (1..).zip(view.state.limits.all().iter().map(PrefixLimit::from)) {
        let name = if api.flags.hide_prefixes { format!("limit {number}") } else { limit.prefix };
        let label = ("prefix", name.as_str());
        for (family, help, value) in [
            (LIMIT_BYTES, "What a limited prefix holds.", limit.bytes),
            (LIMIT_MAX_BYTES, "What it may hold, or 0.", limit.max_bytes),
            (LIMIT_MAX_WRITES, "Its highest rate of writes, or 0.", limit.max_writes_per_second),
        ] {
            page.add_passing_gauge(family, help, label, value);
        }
        page.add_passing_counter(
            LIMIT_WRITES,
            "The writes of a limited prefix.",
            label,
            limit.writes,
        );
    }
}

/// Adds the series of `--metrics-names`. The busiest names change, so no recorder keeps them.
fn add_busiest(api: &Api, page: &mut Page) {
    let count = api.flags.metrics_names.into();
    if count == 0 {
        return;
    }
    let usage = api.profiler.with_usage(|usage| usage.observe(Detail::Summary));
    let mut tables = vec![("client", &usage.clients, OF_CLIENTS)];
    if !api.flags.hide_prefixes {
        tables.push(("prefix", &usage.prefixes, OF_PREFIXES));
    }

    for (label, rows, [requests, commits, events]) in tables {
        for (name, tally) in Report::busiest_rows(rows, count) {
            for (family, words, value) in [
                (requests, "Requests", tally.requests),
                (commits, "Commits", tally.commits),
                (events, "Watch events", tally.events),
            ] {
                let help = format!("{words} of a busy {label}.");
                page.add_passing_counter(family, &help, (label, name), value);
            }
        }
    }
}
