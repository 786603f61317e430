//! What a cluster must do once its faults have ended.

use laconic_mvcc::node::Settings;
use laconic_raft::{MemberSet, Micros};
use laconic_wal::Volume;

use crate::cluster::{Cluster, Host, Setup};
use crate::process::SEGMENT_BYTES;
use crate::workload::{LONGEST_TTL, get, put};

/// The time to elect a leader, to catch up and to finish membership changes.
const RECOVERY_TIME: Micros = Micros::from_seconds(15);
/// An upper bound for the entries of the last burst of requests.
const BURST_BYTES: u64 = 48_000;
/// An upper bound for a small put in the log's files.
const PUT_BYTES: u64 = 512;

/// Lets the cluster recover, and checks it.
pub fn after_faults(cluster: &mut Cluster) {
    for host in &cluster.hosts {
        host.files.fail_after(u64::MAX);
    }
    cluster.run_for(RECOVERY_TIME + Micros::from_seconds(LONGEST_TTL));
    check_recovery(cluster);
    cluster.reopen_unused_connections();
    cluster.read_time = Micros(0);
    cluster.setup.bandwidth = u64::MAX;
    cluster.setup.max_value_bytes = 0;
    check_idle_cluster(cluster);
    lift_limits(cluster);
    check_speed(cluster);
    check_space(cluster);
}

/// Removes the limits by prefix that are left, so that the later checks can write.
pub fn lift_limits(cluster: &mut Cluster) {
    for prefix in cluster.judge.model.latest().limits.clone().into_keys() {
        let leader = cluster.leader().expect("a cluster at rest has a leader");
        let limit = laconic_mvcc::api::Limit { prefix, ..Default::default() };
        cluster.must_write(leader, laconic_mvcc::command::Write::Limit(limit));
    }
}

/// Undoes the effects of a lasting condition, such as a slow link or disk, so that later checks run
/// on fast machines.
pub fn restore_fast_machines(cluster: &mut Cluster) {
    cluster.setup = Setup::calm(cluster.setup.members, cluster.setup.settings.clone());
    cluster.max_allowed_latency = Micros::NEVER;
    for host in &mut cluster.hosts {
        host.extra_network_delay = Micros(0);
        host.install_time = Micros(0);
    }
    cluster.run_for(Micros::from_seconds(2));
}

fn check_recovery(cluster: &mut Cluster) {
    assert!(cluster.leader().is_some(), "no leader is elected");
    assert!(cluster.judge.model.latest().leases.is_empty(), "a lease never expires");
    let members = cluster.judge.members.clone();
    let voters = members.current().filter(|(_, member)| !member.is_learner).map(|(rank, _)| rank);
    let is_done = cluster.host_being_removed.is_none()
        && cluster.configuration().voters == MemberSet::from_iter(voters);
    assert!(is_done, "a membership change never ends");
    for host in cluster.running() {
        let id = cluster.hosts[host].id;
        let rank = cluster.hosts[host].rank.0;
        if members.find(id).is_err() {
            // A removed member can learn of its removal only from a member that it knows.
            let known =
                Vec::from_iter(cluster.process(host).links.iter().flat_map(|link| link.host));
            let is_current = |other: &usize| members.find(cluster.hosts[*other].id).is_ok();
            assert!(!known.iter().any(is_current), "removed member {rank} never exits");
            cluster.retire(host);
            continue;
        }
        let applied = cluster.node(host).state().index;
        assert!(applied == cluster.judge.commit(), "member {rank} stays at index {applied}");
        let has_answered_all = cluster.process(host).pending_calls.is_empty();
        assert!(has_answered_all, "member {rank} never answers a request");
    }
    assert_eq!(cluster.running().len(), members.current().count(), "a member does not start");
}

/// An idle cluster keeps its leader, and sends little more than heartbeats and their replies.
pub fn check_idle_cluster(cluster: &mut Cluster) {
    let before = cluster.count_of("messages");
    let leaders = cluster.judge.leaders.len();
    let leader = cluster.leader().expect("a cluster at rest has a leader");
    let interval_of = |it: &Cluster| it.node(leader).raft().tuning().heartbeat_interval_us;
    let interval = interval_of(cluster);
    // The heartbeat interval adapts to the measured round trips, so it can shrink during this
    // check.
    let mut shortest = interval;
    for _ in 0..4 {
        cluster.run_for(Micros(interval));
        shortest = shortest.min(interval_of(cluster));
    }
    let idle = cluster.count_of("messages") - before;
    let followers = cluster.running().len() as u64 - 1;
    assert!(idle <= 12 * followers * interval / shortest, "an idle cluster sends {idle} messages");
    assert_eq!(cluster.judge.leaders.len(), leaders, "an idle cluster changes its leader");
}

/// How long a request may take on these machines, if it waits for no timeout or heartbeat.
pub fn max_request_latency(setup: &Setup) -> Micros {
    let Setup { latency, sync, apply, ref settings, .. } = *setup;
    // The leader sends a limited number of batches per round trip.
    let trips = 16 + BURST_BYTES / settings.tuning.batch_most_bytes;
    let is_unstated = settings.goals.batch_wait == Micros(0) && !settings.goals.budget.is_empty();
    let wait =
        if is_unstated { Micros(settings.latency_goal.0 / 2) } else { settings.goals.batch_wait };
    Micros(trips * (latency + sync + apply).0) + wait
}

/// Checks that requests are now served without waiting for a timeout or a heartbeat.
fn check_speed(cluster: &mut Cluster) {
    let Setup { latency, sync, .. } = cluster.setup;
    cluster.max_allowed_latency = max_request_latency(&cluster.setup);
    let span = Micros(4 * (latency + sync).0);
    cluster.repeat(Micros(span.0 / 16), cluster.now + span, Cluster::send_requests);
    cluster.run_for(span + cluster.max_allowed_latency + Micros::from_seconds(LONGEST_TTL));
}

/// Checks that every member serves writes, and drops its old log entries after enough new ones.
pub fn check_space(cluster: &mut Cluster) {
    let Settings { snapshot_entries, retained_log_entries: kept_entries, .. } =
        cluster.setup.settings;
    let hosts = cluster.running();
    // A segment stays until a snapshot has passed all its entries, even overwritten ones.
    let puts = cluster.highest_written_index - cluster.judge.commit() + snapshot_entries;
    for &host in hosts.iter().cycle().take(hosts.len() + puts as usize) {
        let rank = cluster.hosts[host].rank.0;
        let began = cluster.now;
        let is_served = cluster.call(host, put()).and(cluster.call(host, get())).is_ok();
        assert!(is_served, "member {rank} does not serve a client from {began} s on");
    }
    cluster.run_for(Micros::from_seconds(1));
    for &host in &hosts {
        let is_synced = cluster.process(host).synced_log_end.index == cluster.judge.commit();
        assert!(is_synced, "a member has not synced what it served a second ago");
    }
    for host in hosts {
        cluster.wait_for_clean_up(host);
        cluster.check_directory(host, 200, 0);
        let Host { process: Some(process), files, .. } = &cluster.hosts[host] else { continue };
        let log = process.node.raft().log();
        let kept = log.last_index() - log.cleaned_through();
        assert!(kept <= 2 * kept_entries + snapshot_entries + 16, "a log keeps {kept} entries");
        let segments = 3 + (snapshot_entries * PUT_BYTES) as usize / SEGMENT_BYTES;
        let (first, last) = process.disk.segments();
        let is_small = files.list("state-").len() == 1 && (last - first) < segments as u64;
        assert!(is_small, "old files remain: {:?}", files.list(""));
        // The older segments are kept only for the values in them. One of them may have been the
        // log's last segment at the last snapshot.
        let mut older = files.list("log-");
        older.truncate(older.len() - (last + 1 - first) as usize);
        let with_values = older.into_iter().chain(files.list("values-"));
        let sizes = Vec::from_iter(with_values.flat_map(|name| files.size(&name)));
        let sum: u64 = sizes.iter().sum();
        let largest = sizes.iter().copied().max().unwrap_or(0);
        let live = process.node.state().keys.bytes();
        assert!(sum - largest <= 2 * live, "{sum} bytes remain for {live}: {:?}", files.list(""));
    }
}
