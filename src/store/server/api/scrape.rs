//! Answers a scrape. The gauges here are read from a view, so they cost the driver nothing.

use laconic_history::Detail;
use laconic_instruments::metrics::exposition::Format;
use laconic_instruments::metrics::{Exporter, MetricsHandle};
use laconic_mvcc::api::alarm;
use laconic_store_budget::Report;
use rustix::process::{Resource, getrlimit};

use super::context::Api;
use crate::flags::{ETCD_MINOR_VERSION, ETCD_VERSION};
use crate::telemetry::metrics::answers;
use crate::telemetry::metrics::families::*;
use crate::telemetry::metrics::series::{self, gauge};

/// The text of `/metrics`. `from_records` has the series that the driver keeps.
pub fn render(api: &Api, from_records: MetricsHandle, format: Format) -> String {
    set_state(api);
    set_members(api);
    set_alarms(api);
    let all = answers::handle().into_iter().chain([from_records, series::all(), busiest(api)]);
    MetricsHandle::render_all(&Vec::from_iter(all), format)
}

fn set_state(api: &Api) {
    let state = &api.node.view().state;
    for (family, value) in [
        (&IS_LEARNER, api.node.is_learner().into()),
        (&QUOTA, api.flags.quota()),
        (&SIZE, state.size()),
        (&SIZE_IN_USE, state.size()),
        (&FOLDER_BYTES, state.keys.files().map_or(0, |files| files.space().folder_bytes())),
        (&KEYS, state.keys.count() as u64),
        (&REVISION, state.keys.revision() as u64),
        // A history that was never compacted has a negative number.
        (&COMPACTED, state.keys.compacted().max(0) as u64),
        (&AUTH_REVISION, state.auth.revision()),
        (&WATCHERS, api.watcher_count() as u64),
        (&MAX_FILES, getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX)),
    ] {
        gauge(family, &[]).set(value as f64);
    }
    gauge(&LAST_BACKUP, &[]).set(api.meters.last_backup().unwrap_or_default().as_seconds());
    gauge(&SERVER_VERSION, &[ETCD_VERSION]).set(1);
    gauge(&CLUSTER_VERSION, &[ETCD_MINOR_VERSION]).set(1);
}

fn set_alarms(api: &Api) {
    let state = &api.node.view().state;
    for (kind, name) in [(alarm::NO_SPACE, "NOSPACE"), (alarm::CORRUPT, "CORRUPT")] {
        gauge(&ALARM, &[name]).set(u8::from(state.has_alarm(kind)));
    }
}

fn set_members(api: &Api) {
    let view = api.node.view();
    let own = format!("{:x}", api.node.identity.member_id);
    gauge(&SERVER_ID, &[&own]).set(1);
    for (rank, slot) in view.state.members.ranked() {
        let other = format!("{:x}", slot.member.id);
        let is_member = !slot.is_removed();
        gauge(&KNOWN_PEERS, &[&own, &other]).set(u8::from(is_member));
        if rank != api.node.identity.me() {
            let is_active = is_member && view.connected.contains(rank);
            gauge(&ACTIVE_PEERS, &[&own, &other]).set(u8::from(is_active));
        }
    }
}

/// The series of `--metrics-names`. The busiest names change, and an exporter never drops a series,
/// so each scrape gets a new one.
fn busiest(api: &Api) -> MetricsHandle {
    let exporter = Exporter::default();
    let count = api.flags.metrics_names.into();
    if count == 0 {
        return exporter.handle();
    }
    let usage = api.profiler.with_usage(|usage| usage.observe(Detail::Summary));
    for (rows, requests, commits, events) in [
        (&usage.clients, &CLIENT_REQUESTS, &CLIENT_COMMITS, &CLIENT_EVENTS),
        (&usage.prefixes, &PREFIX_REQUESTS, &PREFIX_COMMITS, &PREFIX_EVENTS),
    ] {
        for (name, tally) in Report::busiest_rows(rows, count) {
            exporter.shared_counter(requests, &[name]).absolute(tally.requests);
            exporter.shared_counter(commits, &[name]).absolute(tally.commits);
            exporter.shared_counter(events, &[name]).absolute(tally.events);
        }
    }
    exporter.handle()
}
