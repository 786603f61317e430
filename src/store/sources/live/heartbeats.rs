//! Finds the heartbeat interval in the bytes that an idle leader sends. etcd counts no messages,
//! but all heartbeats of a term have the same size.

use laconic_history::{Evidence, Slice};
use laconic_mvcc::api::StatusResponse;
use laconic_raft::Micros;
use prost::encoding::encoded_len_varint;

/// With fewer heartbeats, their interval is too inexact.
const MIN_HEARTBEATS: f64 = 8.0;

/// The size of a heartbeat to the follower with this `status`.
fn heartbeat_bytes(status: &StatusResponse) -> Option<usize> {
    const TYPE: u64 = 8;
    let (own, term, commit) =
        (status.header.as_ref()?.member_id, status.raft_term, status.raft_index);
    let fields = [TYPE, own, status.leader, term, commit].map(|it| 1 + encoded_len_varint(it));

    // The older versions also write the fields that are empty.
    let empty_fields = match status.version.get(..4)? {
        "3.4." | "3.5." => 20,
        "3.6." => 10,
        "3.7." => 0,
        _ => return None,
    };
    Some(fields.iter().sum::<usize>() + empty_fields)
}

/// The interval at the follower `rank` with this `status`, if no client has used the cluster.
pub fn interval(evidence: &Evidence, rank: u8, status: &StatusResponse) -> Option<Micros> {
    let all = Slice::sum(evidence.members.iter().flat_map(|member| &member.slices));
    if all.total.requests > 0 || all.spent.commits > 0 || !all.events.is_empty() {
        return None;
    }
    let own = Slice::sum(&evidence.member(rank)?.slices);
    let bytes = own.links.get(&own.standing.leader?)?.received_bytes as usize;
    let size = heartbeat_bytes(status)?;
    // Any other message would mostly leave a remainder.
    let count = Some((bytes / size) as f64)
        .filter(|it| *it >= MIN_HEARTBEATS && bytes.is_multiple_of(size))?;

    // The sample can have one heartbeat more or less. People choose round numbers.
    let millis = own.period.seconds() * 1_000.0;
    let (mean, possible) =
        (millis / count, 0.98 * millis / (count + 1.0)..=1.02 * millis / (count - 1.0));
    let mut rounded = [100.0, 50.0, 10.0, 1.0].into_iter().map(|unit| (mean / unit).round() * unit);
    rounded.find(|it| possible.contains(it)).map(|it| Micros::from_millis(it as u64))
}
