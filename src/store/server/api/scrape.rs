//! Answers a scrape. The gauges here are read from a view, so they cost the driver nothing.

use std::cmp::Reverse;

use laconic_history::counts::Tally;
use laconic_history::counts::table::Rows;
use laconic_history::{PrefixLimit, StatsDetailLevel};
use laconic_instruments::metrics::exposition::Format;
use laconic_instruments::metrics::{MetricsHandle, Page};
use laconic_mvcc::api::alarm;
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
        api.admission.queue_lengths().into_iter().chain([("answer", api.response_ledger.waiting())])
    {
        gauge!(WAITING.name, "gate" => gate).set(count as f64);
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
        (FOLDER_BYTES, state.keys.files().map_or(0, |files| files.space().directory_bytes())),
        (KEYS, state.keys.count() as u64),
        (REVISION, state.keys.revision() as u64),
        // A history that was never compacted has a negative number.
        (COMPACTED, state.keys.compacted().max(0) as u64),
        (AUTH_REVISION, state.auth.revision()),
        (WATCHERS, api.watcher_count() as u64),
        (MAX_FILES, getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX)),
    ] {
        gauge!(family.name).set(value as f64);
    }
    gauge!(LAST_BACKUP.name).set(api.meters.last_backup().unwrap_or_default().as_seconds());
    gauge!(SERVER_VERSION.name, "server_version" => ETCD_VERSION).set(1);
    gauge!(CLUSTER_VERSION.name, "cluster_version" => ETCD_MINOR_VERSION).set(1);
}

fn set_alarms(api: &Api) {
    let state = &api.node.view().state;
    for (kind, name) in [(alarm::NO_SPACE, "NOSPACE"), (alarm::CORRUPT, "CORRUPT")] {
        gauge!(ALARM.name, "alarm" => name).set(u8::from(state.has_alarm(kind)));
    }
}

fn set_members(api: &Api) {
    let view = api.node.view();
    let own = format!("{:x}", api.node.identity.member_id);
    gauge!(SERVER_ID.name, "server_id" => own.clone()).set(1);
    let voters = view.state.members.current().filter(|(_, member)| !member.is_learner);
    gauge!(VOTERS.name).set(voters.count() as f64);
    for (rank, slot) in view.state.members.slots_by_rank() {
        let other = format!("{:x}", slot.member.id);
        let is_member = !slot.is_removed();
        gauge!(KNOWN_PEERS.name, "Local" => own.clone(), "Remote" => other.clone())
            .set(u8::from(is_member));
        if rank != api.node.identity.me() {
            let is_active = is_member && view.connected.contains(rank);
            gauge!(ACTIVE_PEERS.name, "Local" => own.clone(), "Remote" => other.clone())
                .set(u8::from(is_active));
        }
    }
}

/// Adds the series of the limits by prefix. A limit can be removed, so no recorder keeps them.
fn add_limits(api: &Api, page: &mut Page) {
    let view = api.node.view();
    for (number, limit) in (1..).zip(view.state.limits.all().iter().map(PrefixLimit::from)) {
        let name = if api.flags.hide_prefixes { format!("limit {number}") } else { limit.prefix };
        page.add_passing(&LIMIT_BYTES, &name, limit.bytes);
        page.add_passing(&LIMIT_MAX_BYTES, &name, limit.max_bytes);
        page.add_passing(&LIMIT_WRITES, &name, limit.writes);
        page.add_passing(&LIMIT_MAX_WRITES, &name, limit.max_writes_per_second);
    }
}

/// Adds the series of `--metrics-names`. The busiest names change, so no recorder keeps them.
fn add_busiest(api: &Api, page: &mut Page) {
    let count = api.flags.metrics_names.into();
    if count == 0 {
        return;
    }
    let usage = api.profiler.with_usage(|usage| usage.observe(StatsDetailLevel::Summary));

    for (client, tally) in busiest_rows(&usage.clients, count) {
        page.add_passing(&CLIENT_REQUESTS, client, tally.requests);
        page.add_passing(&CLIENT_COMMITS, client, tally.commits);
        page.add_passing(&CLIENT_EVENTS, client, tally.events);
    }

    if !api.flags.hide_prefixes {
        for (prefix, tally) in busiest_rows(&usage.prefixes, count) {
            page.add_passing(&PREFIX_REQUESTS, prefix, tally.requests);
            page.add_passing(&PREFIX_COMMITS, prefix, tally.commits);
            page.add_passing(&PREFIX_EVENTS, prefix, tally.events);
        }
    }
}

/// The `count` busiest of one member's clients or prefixes. A prefix includes the longer ones
/// in it.
fn busiest_rows(rows: &Rows, count: usize) -> Vec<(&str, Tally)> {
    let mut rows = Vec::from_iter(rows.iter().map(|(name, row)| (name.as_str(), row.tally)));
    rows.sort_by_key(|(_, tally)| Reverse(tally.requests + tally.events));
    rows.truncate(count);
    rows
}
