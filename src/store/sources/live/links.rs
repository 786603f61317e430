//! Finds cut links and links with a long round trip by comparing the members' slices of one
//! sampling round. etcd's own gauge can call a peer active throughout a partition, and etcd
//! measures a round trip only twice a minute.

use std::collections::BTreeMap;

use laconic_history::{Link, MemberHistory, Slice};

/// An idle link carries fewer bytes than this in a round, and a few Raft messages take more.
pub const IDLE_BYTES: u64 = 30;
/// A link has really been used if this many bytes were sent. Fewer may all have been sent between
/// the moments at which the two members' metrics were read.
const BUSY_BYTES: u64 = 100;

/// The slice of each member that has answered in this round. The slice of a member without metrics
/// has no links.
type Slices = BTreeMap<u8, Slice>;

/// Whether nothing arrives of what the member `from` sends on its `link`.
fn is_cut(slices: &Slices, from: u8, to: u8, link: &Link) -> bool {
    let leader = slices[&from].standing.leader;
    let has_sent = link.sent_bytes >= if leader.is_some() { BUSY_BYTES } else { IDLE_BYTES };
    let is_lost = match slices.get(&to) {
        Some(other) => other.links.get(&from).is_some_and(|back| back.received_bytes == 0),
        // The receiver has no metrics. But a leader gets a reply to each message, so a leader that
        // receives nothing shows the cut too.
        None => leader == Some(from) && link.received_bytes == 0,
    };
    has_sent && is_lost
}

fn mark_cuts(slices: &mut Slices) {
    let links = slices
        .iter()
        .flat_map(|(from, it)| it.links.iter().map(move |(to, link)| (*from, *to, link)));
    let cut =
        links.filter(|(from, to, link)| link.down_us == 0 && is_cut(slices, *from, *to, link));
    for (from, to) in Vec::from_iter(cut.map(|(from, to, _)| (from, to))) {
        let slice = slices.get_mut(&from).expect("it has that link");
        let down = Link { down_us: slice.period.length().0, timeouts: 1, ..Link::default() };
        slice.links.entry(to).or_default().merge(&down);
    }
}

/// Marks the links with a long round trip. A read takes the leader one round trip to a majority,
/// and a follower one more to the leader. If all reads of a member are slow while no member waits
/// for a disk or a CPU, the network is the cause.
fn mark_distances(slices: &mut Slices) {
    let fastest = |slice: &Slice| slice.latencies.quantile_bound(0.0).map(|time| time.0);
    let Some((leader, own)) = slices.iter().find(|(rank, it)| it.standing.leader == Some(**rank))
    else {
        return;
    };
    let (leader, Some(to_majority)) = (*leader, fastest(own)) else { return };
    let other_delay = |it: &Slice| {
        let busy_us = if 2 * it.processor.used_us >= it.period.length().0 { u64::MAX } else { 0 };
        it.syncs
            .longest_us
            .max(it.applying.longest_us)
            .max(it.processor.longest_pause_us)
            .max(busy_us)
    };
    let other_delay = slices.values().map(other_delay).max().unwrap_or(0);
    for (rank, slice) in slices.iter_mut() {
        let Some(read_us) = fastest(slice).filter(|it| *it > MemberHistory::DEFAULT_LATENCY_GOAL.0)
        else {
            continue;
        };
        let trip_us = if *rank == leader { read_us } else { read_us.saturating_sub(to_majority) };
        let links = slice.links.iter_mut().filter(|(to, _)| *rank == leader || **to == leader);
        for (_, link) in links.filter(|(_, link)| link.down_us == 0 && trip_us / 4 > other_delay) {
            let probe = Link {
                probes: 1,
                fastest_probe_us: trip_us,
                longest_probe_us: trip_us,
                ..Link::default()
            };
            link.merge(&probe);
        }
    }
}

/// Adds what the `slices` of one round show together.
pub fn compare(slices: &mut Slices) {
    mark_cuts(slices);
    mark_distances(slices);
}
