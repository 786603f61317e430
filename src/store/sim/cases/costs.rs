//! The numbers of messages and syncs in `docs/internals/store-design.md`.

use laconic_mvcc::api::MemberInfo;
use laconic_mvcc::command::Write;
use laconic_mvcc::control::Goals;
use laconic_mvcc::node::{Node, Settings};
use laconic_raft::Micros;

use super::script::{MOMENT, seconds, started};
use crate::balance::Balance;
use crate::cluster::{Cluster, Setup};
use crate::judge::Call;
use crate::workload::{get, put};

/// The messages and syncs of `work`.
fn cost<T>(cluster: &mut Cluster, work: impl FnOnce(&mut Cluster) -> T) -> [u64; 2] {
    cluster.counts.clear();
    work(cluster);
    ["messages", "syncs"].map(|name| cluster.count_of(name))
}

#[test]
fn r47_a_lone_put_costs_two_syncs_and_four_messages_or_five_at_a_follower() {
    let (mut cluster, [leader, one, other]) = started();
    cluster.run_for(Node::LONGEST_NOTICE_DELAY);
    for (host, messages) in [(leader, 4), (one, 5), (other, 5)] {
        let apart = |cluster: &mut Cluster| {
            for _ in 0..10 {
                cluster.call(host, put()).unwrap();
                cluster.run_for(Node::LONGEST_NOTICE_DELAY + MOMENT);
            }
        };
        assert_eq!(cost(&mut cluster, apart), [10 * messages, 20]);
    }
    assert_eq!([leader, one, other].map(|host| cluster.revision_at(host)), [32; 3]);
}

#[test]
fn a_read_costs_two_messages_or_none_under_the_lease() {
    let (mut cluster, [leader, follower, _]) = started();
    assert_eq!(cost(&mut cluster, |cluster| cluster.call(leader, get())), [0, 0]);
    cluster.run_for(seconds(1));
    assert_eq!(cost(&mut cluster, |cluster| cluster.call(follower, get())), [2, 0]);
    assert_eq!(cost(&mut cluster, |cluster| cluster.call(leader, get()))[0], 2);
}

#[test]
fn an_idle_cluster_sends_three_messages_a_heartbeat_and_two_more_for_a_learner() {
    let (mut cluster, [leader, _, _]) = started();
    cluster.run_for(seconds(10));
    assert_eq!(cost(&mut cluster, |cluster| cluster.run_for(seconds(13))), [30, 0]);
    let learner = MemberInfo { id: 9, is_learner: true, ..MemberInfo::default() };
    cluster.call(leader, Call::Write(Write::AddMember(learner))).unwrap();
    cluster.start_new_members();
    cluster.run_for(seconds(10));
    assert_eq!(cost(&mut cluster, |cluster| cluster.run_for(seconds(13))), [50, 0]);
}

#[test]
fn with_the_default_goals_an_idle_cluster_sends_two_heartbeats_in_1_75_s_and_one_or_two_replies() {
    for seed in 0..4 {
        let settings = Settings::for_goals(Goals::FAILOVER, Micros(0));
        let mut cluster = Cluster::new(seed, Setup::calm(3, settings));
        cluster.run_for(seconds(20));
        let leader = cluster.leader().unwrap();
        let sent_by_leader = |cluster: &Cluster| Balance::of(cluster.node(leader)).messages;
        let before = sent_by_leader(&cluster);
        let [messages, syncs] = cost(&mut cluster, |cluster| cluster.run_for(seconds(175)));
        let heartbeats = sent_by_leader(&cluster) - before;
        assert!((200..=202).contains(&heartbeats), "{heartbeats} heartbeats");
        let replies = messages - heartbeats;
        assert!((100..=heartbeats).contains(&replies), "{replies} replies");
        assert_eq!(syncs, 0);
    }
}
