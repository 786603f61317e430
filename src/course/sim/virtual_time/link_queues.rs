//! The datagrams that wait for a link with a limited bandwidth.

use std::collections::BTreeMap;

use laconic_raft::{Member, Micros};

use crate::scenario::Network;

/// A link drops a datagram that would wait longer than this, as a router with a full queue does.
const LONGEST_WAIT: Micros = Micros::from_millis(200);

/// When each link will have sent all its datagrams, by its sender and its receiver.
#[derive(Default)]
pub(super) struct LinkQueues(BTreeMap<(Member, Member), Micros>);

impl LinkQueues {
    /// Queues a datagram. Returns how long it takes until its last byte has left, or `None` if the
    /// queue is full.
    pub fn send(
        &mut self,
        network: &Network,
        now: Micros,
        (from, to): (Member, Member),
        bytes: usize,
    ) -> Option<Micros> {
        let Some(bandwidth) = network.bandwidth_between(from, to) else { return Some(Micros(0)) };
        let free_at = self.0.entry((from, to)).or_default();
        if *free_at > now + LONGEST_WAIT {
            return None;
        }

        *free_at = now.max(*free_at) + Micros(bandwidth.time_us(bytes as u64));
        Some(free_at.since(now))
    }
}

#[test]
fn each_direction_queues_its_datagrams_until_it_is_full() {
    let network = Network { bandwidth: "1Mbit".parse().ok(), ..Network::default() };
    let mut queues = LinkQueues::default();
    let mut wait_ms = |now_ms, from, to| {
        let link = (Member(from), Member(to));
        Some(queues.send(&network, Micros::from_millis(now_ms), link, 18_750)?.0 / 1_000)
    };

    assert_eq!([0, 0, 0].map(|now| wait_ms(now, 0, 1)), [Some(150), Some(300), None]);
    assert_eq!(wait_ms(0, 1, 0), Some(150));
    assert_eq!([wait_ms(200, 0, 1), wait_ms(900, 0, 1)], [Some(250), Some(150)]);
}
