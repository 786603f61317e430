//! Questions that others ask of a leader's state (rules R16, R26, R29, R30).

use super::driven::appends;
use super::*;

/// Rule R30: check-quorum counts from when something began to wait.
#[test]
fn r30_a_leader_waits_for_a_quorum_while_anything_waits() {
    let waits = |make: &dyn Fn(&mut Driven)| {
        let mut leading = Driven::leading(5, course());
        leading.leader().waiting_since = None;
        make(&mut leading);
        let (now, core) = (leading.now, leading.raft.core.clone());
        let leader = leading.leader();
        leader.update_waiting_since(&core, now);
        leader.waiting_since
    };
    let now = Driven::leading(5, course()).now;
    assert_eq!(waits(&|_| ()), None);
    assert_eq!(waits(&|leading| leading.raft.core.commit = 0), Some(now), "an entry");
    let for_client = waits(&|leading| leading.leader().needs_quorum_contact = true);
    assert_eq!(for_client, Some(now), "a client");
    assert_eq!(waits(&|leading| leading.leader().reads.push_back((1, 9))), Some(now), "a read");
    let for_round = waits(&|leading| leading.leader().lease.record_quorum_request(9, Micros(5)));
    assert_eq!(for_round, Some(now), "a round");
}

#[test]
fn nothing_is_taken_for_loss_before_something_was_lost() {
    let core = core(Tuning { silence_is_loss_above_per_mille: 0, ..course() });
    let mut leader = Leader::new(&core, Micros(0));
    assert!(!leader.is_lossy(&core));
    leader.loss.record_lost();
    assert!(leader.is_lossy(&core));
}

/// One of two followers is enough for a quorum, so the other one does not count if it is slow.
#[test]
fn of_two_followers_one_can_be_slow() {
    let mut core = Raft::new(Member(0), 3, course(), 1, Micros(0)).core;
    let mut leader = Leader::new(&core, Micros(0));
    for rank in [1, 2] {
        let round = SentRound { number: 1, ..Default::default() };
        leader.progress[rank].record_ack(&round, 0, Micros(0));
    }
    sample(&mut core, Member(1), 3, ms(10));
    assert_eq!(leader.responsive_followers(&core).len(), 2, "of one nothing is known");
    sample(&mut core, Member(2), 3, ms(100));
    assert_eq!(leader.responsive_followers(&core).iter().collect::<Vec<_>>(), [Member(1)]);
}

/// A follower that lacks a single entry may lack more bytes than an append carries with the batch.
#[test]
fn a_follower_that_lacks_more_than_an_append_carries_is_in_no_quorum() {
    let mut core = core(Tuning { fan_out: FanOut::Star, ..course() });
    for _ in 0..3 {
        core.log.push(Entry { term: 1, command: [7u8; 10].into() });
    }
    core.tuning.batch_most_bytes = core.log.encoded_bytes(1, 1) * 2 - 1;
    let mut leader = super::leader(&mut core);
    leader.batched_through = 2;
    (1..5).for_each(|rank| leader.progress[rank].next = 3);
    leader.progress[2].next = 2;
    let quorum = leader.choose_quorum(&core, leader.responsive_followers(&core), 3);
    assert_eq!(quorum, [1, 3, 4].map(Member), "two entries do not fit into one append");
    core.tuning.batch_most_bytes += 1;
    let quorum = leader.choose_quorum(&core, leader.responsive_followers(&core), 3);
    assert_eq!(quorum.len(), 4);
}

/// Rule R29: what a follower goes by was settled when the append was sent.
#[test]
fn r29_new_settings_do_not_change_by_when_a_follower_must_hear_again() {
    let tuning = Tuning { heartbeat_to: HeartbeatTo::Everyone, inquiries: 0, ..course() };
    let mut leading = Driven::leading(5, tuning.clone());
    let interval = tuning.heartbeat_interval();
    assert_eq!(leading.wake(interval).len(), 4, "all hear a heartbeat that states nothing");
    let heard_at = leading.now;
    let timeout = tuning.election_timeout_min_us * 2;
    let patient = Tuning { election_timeout_min_us: timeout, ..tuning };
    leading.step(Input::Retune(patient));
    let core = leading.raft.core.clone();
    let half = Micros(interval.0 / 2);
    assert_eq!(leading.leader().heartbeat_at(&core, OTHER), heard_at + half);
}

/// The hundredth part of cases, and ten at most (rule R16).
#[test]
fn r16_loss_explains_silences_as_long_as_it_would_cause_as_many_in_a_hundredth_of_cases() {
    for every in (2..=40).chain([1_000]) {
        let mut leading = Driven::leading(5, course());
        leading.loses(1, every);
        let one_arrives = leading.leader().loss.long_term_delivery_ppm(1) as f64 / 1e6;
        assert!((one_arrives - 1.0 + 1.0 / every as f64).abs() < 0.01, "{every}: {one_arrives}");
        for messages in [2, 3] {
            let silence = 1.0 - one_arrives.powi(messages);
            let rare = |silences: &u8| silence.powi(i32::from(*silences)) <= 0.01;
            let expected = (1..=10).find(rare).unwrap_or(10);
            let found = leading.leader().timeouts_explained_by_loss(messages as usize);
            assert_eq!(found, expected, "one of {every}, {messages} messages");
        }
    }
}

#[test]
fn a_round_trip_that_is_taken_for_known_counts_until_it_is_taken_back() {
    let mut driven = Driven::new(5, course(), 1);
    driven.raft.assume_round_trip(OTHER, Some(ms(7)));
    assert_eq!(driven.raft.core.round_trips[1].smoothed(), Some(ms(7)));
    driven.raft.assume_round_trip(OTHER, None);
    assert_eq!(driven.raft.core.round_trips[1].smoothed(), None);
}

/// §8: until then it does not know what is committed, whatever its lease says.
#[test]
fn a_read_waits_until_the_first_entry_of_the_term_is_committed() {
    let mut leading = Driven::leading(5, course());
    let until = leading.now + ms(500);
    leading.leader().lease.extend(until);
    (leading.raft.core.commit, leading.raft.core.highest_known_commit) = (0, 0);
    assert_eq!(leading.step(Input::Read { ticket: 8 }), []);
    let batch = leading.put();
    let out = leading.answer(&batch[0]);
    let commit = out.iter().position(|output| matches!(output, Output::Commit { .. }));
    let read = out.iter().position(|output| *output == Output::ReadReady(8));
    assert!(commit.is_some() && commit < read, "{out:?}");
    assert_eq!(leading.step(Input::Read { ticket: 9 }), [Output::ReadReady(9)]);
}

/// Without inquiries, the suspect would stay behind until the next probe.
#[test]
fn r16_a_suspect_that_campaigns_gets_an_append_where_probes_are_rare() {
    let tuning = Tuning { inquiries: 0, probe_interval_us: 5_000_000, ..course() };
    for is_suspect in [false, true] {
        let mut leading = Driven::leading(5, tuning.clone());
        leading.leader().progress[OTHER.rank()].is_suspected = is_suspect;
        let message = electing::pre_vote(leading.raft.term() + 1, (0, 0), Cause::Campaign);
        let sent = leading.step(Input::Message { from: OTHER, message });
        assert_eq!(driven::appends(&sent).len(), usize::from(is_suspect));
    }
}

/// Only a core whose caller decides the members can work as the only voter.
#[test]
fn a_request_cannot_take_the_last_follower_out_of_the_voters() {
    let count_after_removal = |count| {
        let mut leading = Driven::leading(count, course());
        leading.raft.take_out(leading.now, OTHER, &mut Vec::new());
        leading.raft.core.voters().len()
    };
    let count_after_new_disk = |count| {
        let mut leading = Driven::leading(count, course());
        leading.raft.as_leader(leading.now, &mut Vec::new(), |leader, context| {
            leader.add_learner(context, OTHER, 7);
        });
        leading.raft.core.voters().len()
    };
    assert_eq!([3, 2].map(count_after_removal), [2, 2]);
    assert_eq!([3, 2].map(count_after_new_disk), [2, 2]);
}

/// If the leader went on with earlier entries, the follower could seem to need another snapshot.
#[test]
fn r45_a_leader_goes_on_behind_the_snapshot_that_it_has_sent() {
    let mut leading = Driven::leading(3, Tuning { linger_us: 0, ..course() });
    let append = leading.put().remove(0);
    leading.answer(&append);
    let (commit, now) = (leading.raft.core.commit, leading.now);
    assert_eq!(commit, 2);
    let progress = &mut leading.leader().progress[OTHER.rank()];
    (progress.probing, progress.matched, progress.next) = (true, 0, 1);

    let mut out = Vec::new();
    leading.raft.resume_after_snapshot(now, OTHER, commit, &mut out);
    let probe = appends(&out).remove(0);
    assert_eq!(probe.previous.index, commit);
    assert_eq!(leading.leader().progress[OTHER.rank()].ignore_rejections_before, probe.round);
}
