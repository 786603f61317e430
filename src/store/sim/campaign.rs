//! One run of a campaign: a random cluster works under faults, and must then recover.

use laconic_campaign::panics::catch;
use laconic_campaign::random_stream::RandomStream;
use laconic_mvcc::node::Settings;
use laconic_raft::tuning::Reads;
use laconic_raft::{MemberSet, Micros};

use crate::cluster::{Cluster, Counts, Setup};
use crate::faults::LONGEST_FAULT;
use crate::process::SEGMENT_BYTES;
use crate::workload::{LONGEST_TTL, get, put};

const FAULTS_END: Micros = Micros::from_seconds(30);
/// The time to elect a leader, to catch up and to finish membership changes.
const RECOVERY: Micros = Micros::from_seconds(15);
/// An upper bound for the entries of the last burst of requests.
const BURST_BYTES: u64 = 48_000;
/// An upper bound for a small put in the log's files.
const PUT_BYTES: u64 = 512;

/// Runs and checks the cluster of `seed`.
///
/// # Errors
/// The first violation.
pub fn try_seed(seed: u64) -> Result<Counts, String> {
    let mut cluster = draw(seed);
    run(&mut cluster).map(|()| cluster.counts)
}

/// Runs the cluster of `seed`, and describes each event in a line.
pub fn story(seed: u64) -> String {
    let mut cluster = draw(seed);
    cluster.story = Some(format!("{:?}\n", cluster.setup));
    let verdict = run(&mut cluster).err().unwrap_or("no violation".to_owned());
    cluster.story.unwrap_or_default() + &verdict + "\n"
}

fn draw(seed: u64) -> Cluster {
    let mut random = RandomStream::new(seed, "setup", 0);
    let mut pick = |values: &[u64]| values[random.below(values.len() as u64) as usize];
    let mut settings = Settings::new(Micros::from_millis(pick(&[1_000, 2_000])));
    settings.snapshot_entries = pick(&[2, 8, 24]);
    settings.kept_entries = pick(&[1, 4, 16, 5_000]);
    let tuning = &mut settings.tuning;
    tuning.batch_most_bytes = pick(&[1_000, tuning.batch_most_bytes]);
    tuning.lag_most_entries = pick(&[4, tuning.lag_most_entries]);
    tuning.reads = [Reads::Lease, Reads::Confirm][pick(&[0, 0, 1]) as usize];
    let setup = Setup {
        members: pick(&[1, 3, 3, 3, 5]),
        drift: pick(&[0, tuning.lease_margin_us * 1_000 / tuning.promise_us - 1]),
        settings,
        latency: Micros(pick(&[100, 1_000, 15_000])),
        sync: Micros(pick(&[100, 3_000, 30_000])),
        apply: Micros(pick(&[20, 1_000, 30_000])),
    };
    let mut cluster = Cluster::new(seed, setup);
    let mut gap = |values: &[u64]| Micros::from_millis(pick(values));
    cluster.repeat(gap(&[60, 200, 600]), FAULTS_END, Cluster::send_requests);
    cluster.repeat(gap(&[300]), FAULTS_END + LONGEST_FAULT, Cluster::read_watch);
    cluster.repeat(gap(&[500, 1_500, 4_000]), FAULTS_END, Cluster::inject_fault);
    cluster.repeat(gap(&[200, 2_000, 100_000]), FAULTS_END, Cluster::change_members);
    cluster.repeat(gap(&[500]), Micros::NEVER, Cluster::continue_changes);
    cluster
}

fn run(cluster: &mut Cluster) -> Result<(), String> {
    let result = catch(|| {
        cluster.run_for(FAULTS_END + LONGEST_FAULT);
        cluster.hosts.iter().for_each(|host| host.files.left.set(u64::MAX));
        cluster.run_for(RECOVERY + Micros::from_seconds(LONGEST_TTL));
        check_recovery(cluster);
        check_rest(cluster);
        check_speed(cluster);
        check_space(cluster);
    });
    cluster.counts.insert("leaders elected", cluster.judge.leaders.len() as u64);
    cluster.counts.insert("leases expired", cluster.judge.expired.len() as u64);
    result.map_err(|violation| format!("at {} s: {violation}", cluster.now))
}

fn check_recovery(cluster: &mut Cluster) {
    assert!(cluster.leader().is_some(), "no leader is elected");
    assert!(cluster.judge.model.latest().leases.is_empty(), "a lease never expires");
    let members = cluster.judge.members.clone();
    let voters = members.current().filter(|(_, member)| !member.is_learner).map(|(rank, _)| rank);
    let is_done =
        cluster.leaving.is_none() && cluster.configuration().voters == MemberSet::from_iter(voters);
    assert!(is_done, "a membership change never ends");
    for host in cluster.running() {
        let (id, rank) = (cluster.hosts[host].id, cluster.hosts[host].rank.0);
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
        assert!(cluster.process(host).asked.is_empty(), "member {rank} never answers a request");
    }
    assert_eq!(cluster.running().len(), members.current().count(), "a member does not start");
}

/// An idle cluster keeps its leader, and sends little more than heartbeats and their replies.
fn check_rest(cluster: &mut Cluster) {
    let (before, leaders) = (cluster.counted("messages"), cluster.judge.leaders.len());
    cluster.run_for(Micros(4 * cluster.setup.settings.tuning.heartbeat_interval_us));
    let (idle, followers) =
        (cluster.counted("messages") - before, cluster.running().len() as u64 - 1);
    assert!(idle <= 12 * followers, "an idle cluster sends {idle} messages");
    assert_eq!(cluster.judge.leaders.len(), leaders, "an idle cluster changes its leader");
}

/// From now on, no request waits for a timeout or a heartbeat.
fn check_speed(cluster: &mut Cluster) {
    let Setup { latency, sync, apply, ref settings, .. } = cluster.setup;
    // A follower that lags gets one append per round trip.
    let trips = 16 + BURST_BYTES / settings.tuning.batch_most_bytes;
    cluster.patience = Micros(trips * (latency + sync + apply).0) + settings.notice_interval;
    let span = Micros(4 * (latency + sync).0);
    cluster.repeat(Micros(span.0 / 16), cluster.now + span, Cluster::send_requests);
    cluster.run_for(span + cluster.patience + Micros::from_seconds(LONGEST_TTL));
}

/// Every member answers, and has dropped the old entries after enough new ones.
fn check_space(cluster: &mut Cluster) {
    let Settings { snapshot_entries, kept_entries, .. } = cluster.setup.settings;
    let hosts = cluster.running();
    // A segment stays until a snapshot has passed all its entries, even overwritten ones.
    let puts = cluster.highest_written - cluster.judge.commit() + snapshot_entries;
    for &host in hosts.iter().cycle().take(hosts.len() + puts as usize) {
        let (rank, began) = (cluster.hosts[host].rank.0, cluster.now);
        let is_served = cluster.call(host, put()).and(cluster.call(host, get())).is_ok();
        assert!(is_served, "member {rank} does not serve a client from {began} s on");
    }
    cluster.run_for(Micros::from_seconds(1));
    for host in hosts {
        let (log, files) = (cluster.node(host).raft().log(), &cluster.hosts[host].files);
        let kept = log.last_index() - log.cleaned_through();
        assert!(kept <= 2 * kept_entries + snapshot_entries + 16, "a log keeps {kept} entries");
        let segments = 3 + (snapshot_entries * PUT_BYTES) as usize / SEGMENT_BYTES;
        let is_small = files.list("state-").len() == 1 && files.list("log-").len() <= segments;
        assert!(is_small, "old files remain: {:?}", files.list(""));
    }
}
