//! Reads and writes with slow disks, old leaders, removed members and wrong states.

use laconic_mvcc::Error;
use laconic_mvcc::api::{KeyValue, MemberInfo, alarm};
use laconic_mvcc::command::Write;
use laconic_mvcc::frame::{Body, Frame, ReadResult};
use laconic_mvcc::node::Node;
use laconic_mvcc::state::{Keys, Restorer};
use laconic_raft::message::PreVote;
use laconic_raft::{Cause, Input, Message, Micros};

use super::script::{MOMENT, seconds, short_log, started, started_with};
use crate::judge::{Call, Reply};
use crate::workload::{get, put};

#[test]
fn r47_slow_disks_cause_no_election_unless_only_the_leaders_is_slow() {
    for slow in [0..1, 1..2, 0..2, 1..3, 0..3] {
        let (mut cluster, hosts) = started::<3>();
        for &host in &hosts[slow.clone()] {
            cluster.hosts[host].stalled_until = cluster.now + seconds(20);
        }
        let has_successor = slow == (0..1);
        for host in [hosts[usize::from(has_successor)], hosts[2]] {
            let expected = if slow.len() == 1 { Ok(Reply::Written) } else { Err(Error::Timeout) };
            assert_eq!(cluster.call(host, put()), expected, "{slow:?}");
            let confirmed = Ok(Reply::Read(ReadResult::Confirmed));
            assert_eq!(cluster.call(host, get()), confirmed, "{slow:?}");
        }
        cluster.run_for(seconds(20));
        cluster.puts(hosts[0], 1);
        assert_eq!(cluster.judge.leaders.len(), 1 + usize::from(has_successor), "{slow:?}");
    }
}

#[test]
fn r47_an_answered_put_survives_a_power_failure_and_the_loss_of_the_leader() {
    let (mut cluster, [leader, one, other]) = started();
    for host in [one, other] {
        cluster.hosts[host].stalled_until = cluster.now + seconds(1);
    }
    cluster.call(leader, put()).unwrap();
    cluster.retire(leader);
    [one, other].into_iter().for_each(|host| cluster.crash(host, true, MOMENT));
    cluster.run_for(seconds(6));
    assert_eq!(cluster.revision_at(one), 3);
}

#[test]
fn r48_a_follower_reads_only_after_it_has_applied_the_commit_index() {
    let (mut cluster, [leader, one, other]) = started();
    cluster.setup.apply = MOMENT;
    for host in [one, other, one, other] {
        cluster.call(leader, put()).unwrap();
        cluster.call(host, get()).unwrap();
        assert_eq!(cluster.revision_at(host), cluster.revision_at(leader));
    }
}

#[test]
fn r48_a_follower_of_a_deposed_leader_serves_no_read() {
    let (mut cluster, [leader, follower, majority @ ..]) = started::<5>();
    cluster.partition(&majority, seconds(20));
    majority.into_iter().for_each(|host| cluster.disconnect(host, leader));
    cluster.puts(majority[0], 1);
    assert!(cluster.node(leader).raft().is_leader());
    assert_eq!(cluster.call(follower, get()), Err(Error::Timeout));
}

#[test]
fn r49_a_put_with_an_unknown_outcome_is_not_repeated() {
    // With more puts, a snapshot hides the outcome from the follower.
    for (more, answer) in [(0, Ok(Reply::Written)), (10, Err(Error::Timeout))] {
        let (mut cluster, [leader, follower, _]) = started_with(0, short_log);
        cluster.block(leader, follower, seconds(20));
        cluster.ask(follower, put());
        cluster.run_for(seconds(1));
        cluster.puts(leader, more);
        cluster.retire(leader);
        cluster.last_reply = None;
        cluster.run_for(seconds(10));
        let outcome = (cluster.last_reply, cluster.revision_at(follower));
        assert_eq!(outcome, (Some(answer), 3 + more as i64));
    }
}

#[test]
fn r49_a_put_that_was_lost_with_its_leader_is_repeated_within_a_second() {
    let (mut cluster, [leader, follower, _]) = started();
    cluster.retire(leader);
    cluster.max_allowed_latency = seconds(1);
    cluster.puts(follower, 1);
    assert_eq!(cluster.revision_at(follower), 3);
}

#[test]
fn r49_a_leader_ignores_a_write_that_was_forwarded_in_an_earlier_term() {
    let (mut cluster, [leader, follower, _]) = started();
    let raft = cluster.node(leader).raft();
    let from = cluster.hosts[follower].rank;
    let body = Body::Forward(vec![raft.log().entry(raft.commit()).unwrap().command.clone()]);
    let late = Frame::new(1, raft.term() - 1, body);
    cluster.input(leader, |node, now| node.receive(now, from, late, None));
    cluster.run_for(MOMENT);
    assert_eq!(cluster.revision_at(leader), 2);
}

/// Two such members would pass on each other's questions without end.
#[test]
fn a_question_from_outside_the_configuration_gets_only_a_reply() {
    let (mut cluster, [leader, follower, removed]) = started();
    cluster.call(leader, Call::Write(Write::RemoveMember(cluster.hosts[removed].id))).unwrap();
    cluster.run_for(MOMENT);
    let mut raft = cluster.node(follower).raft().clone();
    let mut sent = Vec::new();
    let term = raft.term() + 1;
    let last = raft.log().last();
    let from = cluster.hosts[removed].rank;
    let message = Message::PreVote(PreVote { term, last, cause: Cause::Inquiry, question: 1 });
    raft.step(cluster.now, Input::Message { from, message }, &mut sent);
    assert_eq!(sent.len(), 1);
}

#[test]
fn two_members_elect_a_leader_after_a_crash_has_lost_a_removal() {
    let (mut cluster, [leader, removed]) = started();
    cluster.ask(leader, Call::Write(Write::RemoveMember(cluster.hosts[removed].id)));
    let before = cluster.judge.commit();
    cluster.run_until(MOMENT, |cluster| cluster.judge.commit() > before);
    cluster.hosts[leader].stalled_until = cluster.now + seconds(1_000);
    cluster.run_for(seconds(4));
    cluster.crash(leader, true, MOMENT);
    cluster.hosts[leader].stalled_until = cluster.now;
    cluster.run_for(seconds(6));
    cluster.puts(leader, 1);
    assert!(cluster.hosts[removed].is_retired);
}

/// A copy of `keys` at the same revision, with one more key.
fn with_stray_key(keys: &Keys) -> Keys {
    let mut copy = Restorer::new(keys.compacted(), keys.files()).unwrap();
    let stray =
        KeyValue { key: "stray".into(), mod_revision: 1, version: 1, ..KeyValue::default() };
    copy.add(stray).unwrap();
    for version in keys.versions() {
        copy.add(version.unwrap()).unwrap();
    }
    copy.finish().unwrap()
}

#[test]
fn r51_a_member_whose_state_differs_is_noticed() {
    for writer in 0..3 {
        let (mut cluster, hosts @ [leader, odd, _]) = started_with(0, short_log);
        cluster.puts(leader, 6);
        // An entry that it gets only after its restart would raise the alarm too soon.
        cluster.run_for(seconds(1));
        cluster.crash(odd, false, seconds(1));
        let (disk, mut recovered) = cluster.open(odd).unwrap();
        recovered.state.keys = with_stray_key(&recovered.state.keys);
        cluster.judge.expects_divergence = true;
        cluster.start_from(odd, disk, recovered);
        cluster.run_for(seconds(2));
        cluster.puts(hosts[writer], 1);
        cluster.run_for(Node::LONGEST_NOTICE_DELAY);
        assert!(hosts.iter().all(|host| cluster.node(*host).state().has_alarm(alarm::CORRUPT)));
        assert_eq!(cluster.call(leader, put()), Err(Error::Corrupt));
    }
}

#[test]
fn r40_a_member_that_loses_power_just_after_its_promotion_can_vote() {
    let (mut cluster, [founder]) = started();
    let add = Write::AddMember(MemberInfo { id: 9, ..MemberInfo::default() });
    cluster.call(founder, Call::Write(add)).unwrap();
    cluster.start_new_members();
    let has_two = |cluster: &crate::cluster::Cluster| {
        cluster.node(founder).raft().log().members().is_some_and(|all| all.voters.len() == 2)
    };
    assert!(cluster.run_until(seconds(10), has_two));
    cluster.run_for(Micros(10));
    cluster.crash(1, true, seconds(8));
    cluster.run_for(seconds(20));
    assert!(cluster.node(1).raft().may_vote());
    cluster.puts(founder, 1);
}

#[test]
fn r35_the_only_voter_leads_once_its_vote_is_synced() {
    let (mut cluster, [only]) = started();
    let term = cluster.node(only).raft().term();
    cluster.crash(only, false, MOMENT);
    // This is longer than an election timeout.
    cluster.hosts[only].sync_delay = seconds(5);
    assert!(cluster.run_until(seconds(30), |cluster| cluster.leader().is_some()));
    assert_eq!(cluster.node(only).raft().term(), term + 1);
    assert_eq!(cluster.process(only).synced_log_end.term, term + 1);
}
