//! Rules R28 to R31: followers ask before they campaign, so heartbeats can be few.

use std::collections::BTreeSet;

use laconic_campaign::test_seeds;
use laconic_raft::message::{Append, PreVote, PreVoteReply};
use laconic_raft::tuning::{HeartbeatTo, inquiries_take, inquiry_gap};
use laconic_raft::{
    Cause, Disposition, Event, Kind, Member, Message, Micros, RoleName, To, Tuning, Why,
};
use laconic_records::Fact;
use laconic_sim::scenario::Scenario;
use laconic_sim::virtual_time::{Keep, Retuning, VirtualOptions, run_observed};

use crate::cluster::{Cluster, Fate, ONE_WAY, fast, ms, quiet, watched};
use crate::solo::{
    Solo, accepted, append, appends, pre_vote_causes, pre_vote_request, vote, vote_request,
};

/// Like [`course`], but a follower asks a silent leader twice before it campaigns.
fn asking() -> Tuning {
    Tuning { inquiries: 2, ..fast() }
}

fn terms(cluster: &Cluster, mark: usize) -> usize {
    cluster.events(mark, |event| matches!(event, Event::BecameCandidate { .. })).count()
}

/// A follower loses all that its leader sends of itself, but the leader's answers reach it.
#[test]
fn r28_a_follower_that_hears_nothing_asks_its_leader_and_starts_no_election() {
    let (mut cluster, leader) = Cluster::elected(5, 4, asking());
    let deaf = cluster.others(leader)[0];
    let mark = cluster.records.len();
    cluster.obeys(move |flight| match &flight.message {
        Message::Append(append) if flight.to == deaf && append.cause != Cause::Inquiry => {
            Fate::Lose
        }
        _ => Fate::Pass,
    });
    cluster.run_for(ms(20_000));
    assert!(cluster.caused(mark, Cause::Inquiry) >= 10, "it asks");
    assert_eq!(cluster.caused(mark, Cause::Campaign), 0, "and does not campaign");
    assert_eq!(cluster.leader(), Some(leader));
}

/// A follower is cut off from its leader alone. The others ask the leader before they grant its
/// pre-vote, and find that the leader lives.
#[test]
fn r28_no_leader_is_deposed_on_one_members_word() {
    for tuning in [asking(), watched()] {
        let (mut cluster, leader) = Cluster::led_for(ms(3_000), 5, 4, tuning);
        let apart = cluster.others(leader)[0];
        let mark = cluster.records.len();
        cluster.obeys(move |flight| {
            let ends = [flight.from, flight.to];
            if ends.contains(&leader) && ends.contains(&apart) { Fate::Lose } else { Fate::Pass }
        });
        cluster.run_for(ms(30_000));
        let stood = |event: &Event| matches!(event, Event::BecamePreCandidate { .. });
        assert!(cluster.events(mark, stood).count() > 0, "it campaigns");
        assert_eq!(terms(&cluster, mark), 0, "and nobody lets it");
        assert_eq!(cluster.leader(), Some(leader));
    }
}

/// Every follower gives a dead leader up, and one of them wins at the first attempt.
#[test]
fn r28_a_leader_that_is_dead_is_given_up_and_replaced() {
    for (count, tuning) in [(3, asking()), (5, asking()), (5, watched()), (9, watched())] {
        for seed in 0..test_seeds::count(20) {
            let (mut cluster, leader) = Cluster::elected(count, seed, tuning.clone());
            cluster.run_for(ms(5_000 + 137 * seed));
            let (mark, died) = (cluster.records.len(), cluster.now);
            cluster.kill(leader);
            cluster.elect();
            let took = cluster.now.since(died);
            let given_up = |event: &Event| matches!(event, Event::LeaderGivenUp { .. });
            assert!(cluster.events(mark, given_up).count() >= usize::from(count / 2));
            assert_eq!(terms(&cluster, mark), 1, "n = {count}, seed {seed}");
            // The longest timeout, and what inquiries, promise and election take.
            assert!(took < ms(2_100), "n = {count}, seed {seed}: {took}");
        }
    }
}

/// A quiet leader crashes. One follower asks for votes, which makes the others give up the leader.
/// Then the candidate crashes too. The rest must not keep the dead leader's long timeout. (Found by
/// a fault campaign, seed 176834.)
#[test]
fn r28_a_follower_that_gave_up_its_leader_drops_the_long_timeout() {
    let (mut cluster, leader) = Cluster::led_for(ms(3_000), 5, 4, quiet());
    cluster.kill(leader);
    let others = cluster.others(leader);
    let candidate = others[0];
    cluster.obeys(move |flight| match &flight.message {
        Message::PreVoteReply(_) if flight.to == candidate => Fate::Lose,
        _ => Fate::Pass,
    });
    let mark = cluster.records.len();
    cluster.put(candidate, "k", "first");
    let gave_up = move |cluster: &Cluster, member: Member| {
        let gives_up = |event: &Event| matches!(event, Event::LeaderGivenUp { .. });
        cluster.events(mark, gives_up).any(|(_, source, _)| source == member)
    };
    let (one, two, three) = (others[1], others[2], others[3]);
    let all = move |cluster: &Cluster| [one, two, three].iter().all(|at| gave_up(cluster, *at));
    assert!(cluster.run_until(ms(10_000), all), "they give it up");
    cluster.kill(candidate);
    cluster.calm();
    cluster.put(one, "k", "second");
    let led = |cluster: &Cluster| cluster.leader().is_some();
    assert!(cluster.run_until(ms(5_000), led), "somebody leads");
}

/// A leader that has stepped down says so, and need not be asked twice.
#[test]
fn r28_a_former_leader_replies_that_it_stepped_down() {
    let mut solo = Solo::new(3, quiet());
    solo.wait(ms(10));
    solo.hear(1, Message::Append(append(1, 1, (0, 0), &[1])));
    solo.wait(ms(1_400));
    solo.put("k", "m1");
    let asked = solo.wait(Micros(0));
    assert_eq!(asked.len(), 1, "{asked:?}");
    let cause = Cause::Inquiry;
    let no = PreVoteReply { term: 1, campaign_term: 2, granted: false, cause, leader: None };
    solo.hear(1, Message::PreVoteReply(no));
    solo.wait(Micros(0));
    assert_eq!(solo.role(), RoleName::PreCandidate);
    // The same reply from another member is ignored.
    let mut solo = Solo::new(3, quiet());
    solo.wait(ms(10));
    solo.hear(1, Message::Append(append(1, 1, (0, 0), &[1])));
    solo.wait(ms(1_400));
    solo.put("k", "m1");
    solo.hear(2, Message::PreVoteReply(no));
    solo.wait(Micros(0));
    assert_eq!(solo.role(), RoleName::Follower);
}

/// A leader never helps another to its place, also while it is bound by no promise.
#[test]
fn r28_a_leader_answers_a_pre_vote_with_an_append() {
    let mut solo = Solo::leading(3, quiet());
    solo.wait(ms(5_000));
    let last = solo.raft().log().last();
    let (term, index) = (solo.raft().term(), last.index);
    for cause in [Cause::Campaign, Cause::Inquiry] {
        let request = PreVote { term: term + 1, last, cause, question: 0 };
        let said = solo.hear(1, Message::PreVote(request));
        assert_eq!(appends(&said).len(), 1);
        assert_eq!(appends(&said)[0].cause, Cause::Inquiry);
    }
    solo.hear(2, pre_vote_request(term + 7, (term, index)));
    assert_eq!(solo.role(), RoleName::Leader);
}

/// The replies to an idle leader's heartbeats are lost. It asks its quorum in time, gets replies,
/// and stays leader.
#[test]
fn r28_a_leader_asks_again_before_it_steps_down() {
    for (count, seed) in [(3, 1), (5, 2), (9, 3)] {
        let (mut cluster, leader) = Cluster::led_for(ms(3_000), count, seed, watched());
        let mark = cluster.records.len();
        cluster.obeys(|flight| match &flight.message {
            Message::AppendReply(reply) if reply.cause != Cause::Confirm => Fate::Lose,
            _ => Fate::Pass,
        });
        cluster.run_for(ms(20_000));
        assert!(cluster.caused(mark, Cause::Confirm) >= 10, "it asks");
        assert_eq!(terms(&cluster, mark), 0, "n = {count}");
        assert_eq!(cluster.leader(), Some(leader));
    }
}

/// The way to the leader takes many resend timeouts. An answer that comes after the leader was
/// given up teaches its follower to wait longer.
#[test]
fn r28_the_way_to_the_leader_is_learned_from_inquiries() {
    let mut cluster = Cluster::new(3, 4, asking());
    cluster.obeys(|_| Fate::After(ms(100)));
    let leader = cluster.elect();
    let deaf = cluster.others(leader)[0];
    cluster.obeys(move |flight| match &flight.message {
        Message::Append(append) if flight.to == deaf && append.cause != Cause::Inquiry => {
            Fate::Lose
        }
        _ => Fate::After(ms(100)),
    });
    cluster.run_for(ms(10_000));
    let mark = cluster.records.len();
    cluster.run_for(ms(20_000));
    assert!(cluster.caused(mark, Cause::Inquiry) >= 10, "it asks");
    assert_eq!(cluster.caused(mark, Cause::Campaign), 0, "and waits for the answer");
}

/// With only one round trip measured, a follower waits twice that time. RFC 6298 starts with three
/// times, which the heartbeat table showed to be too long at 200 ms.
#[test]
fn r28_after_one_answer_the_next_may_take_twice_as_long() {
    let mut solo = Solo::new(3, Tuning { inquiries: 1, ..fast() });
    let asks = |solo: &mut Solo| {
        let asked =
            (0..5_000).any(|_| pre_vote_causes(&solo.wait(ms(1))).contains(&Cause::Inquiry));
        assert!(asked, "it asks");
    };
    solo.hear(1, Message::Append(append(1, 1, (0, 0), &[])));
    asks(&mut solo);
    solo.wait(ms(8));
    let answer = Append { round: 2, question: 1, ..append(1, 1, (0, 0), &[]) };
    solo.hear(1, Message::Append(answer));
    asks(&mut solo);
    let given_up = |event: &Event| matches!(event, Event::LeaderGivenUp { .. });
    let waited = (1..500).find(|_| {
        solo.wait(ms(1));
        solo.events(given_up) > 0
    });
    // It asked within a millisecond, so its way is 8 to 9.
    assert!(matches!(waited, Some(16..=18)), "{waited:?} ms");
}

/// A leader's answer repeats the number of the question, so that its way can be measured.
#[test]
fn r28_an_answer_names_its_question() {
    let mut solo = Solo::leading(3, asking());
    let (term, last) = (solo.raft().term() + 1, solo.raft().log().last());
    for question in [1, 7, 0] {
        let asks = PreVote { term, last, cause: Cause::Inquiry, question };
        let answers = appends(&solo.hear(1, Message::PreVote(asks)));
        assert_eq!(answers.iter().map(|append| append.question).collect::<Vec<_>>(), [question]);
    }
    let sent = appends(&solo.wait(ms(3_000)));
    assert!(!sent.is_empty() && sent.iter().all(|append| append.question == 0), "{sent:?}");
}

/// Much is lost where many questions are needed. Then most suspicions are wrong, and the first
/// question alone ends them.
#[test]
fn r28_of_many_questions_the_first_may_be_answered_before_the_others_leave() {
    let left = |inquiries| {
        let gap = |asked| inquiry_gap(Micros(320_000), inquiries, asked).0 / 1_000;
        (1..inquiries).map(gap).collect::<Vec<_>>()
    };
    assert_eq!(left(2), [80]);
    assert_eq!(left(3), [224, 20]);
    assert_eq!(left(18), [[224].as_slice(), &[3; 16]].concat());
    assert_eq!(inquiries_take(Micros(320_000), 18), Micros(320_000 + 224_000 + 16 * 3_333));
    assert_eq!(inquiries_take(Micros(320_000), 1), Micros(320_000));
}

/// On a long way an inquiry does not wait for the answer to the one before.
#[test]
fn r28_on_a_long_way_inquiries_overlap() {
    assert_eq!(inquiry_gap(Micros(300_000), 2, 1), Micros(75_000));
    assert_eq!(inquiry_gap(Micros(5_000), 2, 1), Micros(3_000));
    assert_eq!(inquiry_gap(Micros(1_500), 2, 1), Micros(1_500));
}

/// The leader knows the loss rate, and sets its followers' number of inquiries.
#[test]
fn r29_a_leader_says_how_often_it_is_to_be_asked() {
    let asked = |own, stated| {
        let mut solo = Solo::new(3, Tuning { inquiries: own, ..fast() });
        solo.wait(ms(10));
        let heard = Append { inquiries: stated, ..append(1, 1, (0, 0), &[1]) };
        solo.hear(1, Message::Append(heard));
        let sent = solo.wait(ms(5_000));
        let asks = pre_vote_causes(&sent).into_iter();
        asks.take_while(|cause| *cause == Cause::Inquiry).count()
    };
    assert_eq!([asked(2, 0), asked(2, 7), asked(2, 1)], [2, 7, 2]);
    assert_eq!(asked(0, 7), 0, "whoever does not ask is not made to");
    let mut solo = Solo::new(3, asking());
    solo.hear(1, Message::Append(Append { inquiries: 21, ..append(1, 1, (0, 0), &[1]) }));
    assert_eq!(solo.disposition(), Disposition::Implausible);
}

/// A leader's stated timeout is clamped, so it can neither cause constant elections nor prevent
/// them forever.
#[test]
fn r29_a_stated_timeout_counts_within_bounds() {
    for (stated, least, most) in
        [(1, 20_000, 31_000), (300_000, 300_000, 470_000), (119_000_000, 119_000_000, 184_000_000)]
    {
        let mut solo = Solo::new(3, Tuning { shared_acknowledgements: false, ..asking() });
        solo.wait(ms(10));
        let heard = Append { election_timeout: Micros(stated), ..append(1, 1, (0, 0), &[1]) };
        solo.hear(1, Message::Append(heard));
        let waits = solo.raft().deadline().since(solo.now).0;
        assert!((least..=most).contains(&waits), "{stated} us stated: waits {waits} us");
    }
    let mut solo = Solo::new(3, asking());
    let absurd = Append { election_timeout: ms(120_001), ..append(1, 1, (0, 0), &[1]) };
    solo.hear(1, Message::Append(absurd));
    assert_eq!(solo.disposition(), Disposition::Implausible);
}

/// A duplicate of an old append does not extend the timeout (rule R21).
#[test]
fn r29_an_old_append_states_nothing() {
    let mut solo = Solo::new(3, asking());
    solo.wait(ms(10));
    let timeout = |round, micros| Append {
        round,
        election_timeout: Micros(micros),
        ..append(1, 1, (0, 0), &[1])
    };
    solo.hear(1, Message::Append(timeout(2, 300_000)));
    let before = solo.raft().deadline();
    solo.hear(1, Message::Append(timeout(1, 60_000_000)));
    assert_eq!(solo.raft().deadline(), before);
}

/// Under load the batches state a short timeout and ask for a short promise. A dead leader is
/// replaced soon after, and when the load has ended heartbeats bring the long ones back.
#[test]
fn r29_under_load_a_dead_leader_is_missed_sooner() {
    let tuning = Tuning {
        promise_under_load_us: 150_000,
        election_timeout_under_load_us: 300_000,
        ..asking()
    };
    for seed in 0..test_seeds::count(20) {
        let (mut cluster, leader) = Cluster::elected(5, seed, tuning.clone());
        cluster.put_many(leader, 50, ms(40));
        let mark = cluster.records.len();
        cluster.run_for(ms(5_000));
        let opened = cluster.messages(mark);
        cluster.run_for(ms(5_000));
        let idle = cluster.messages(mark) - opened;
        assert!(opened <= idle + 8, "the end of the load costs {opened} against {idle}");
        assert_eq!(cluster.caused(mark, Cause::Inquiry), 0);
        cluster.put_many(leader, 50, ms(40));
        cluster.kill(leader);
        let died = cluster.now;
        cluster.elect();
        let took = cluster.now.since(died);
        assert!(took < ms(600), "seed {seed}: {took}");
    }
}

/// f watchers hear from an idle leader: f + 1 messages an interval, and now and then one more that
/// relieves a watcher.
#[test]
fn r30_watchers_cost_f_plus_1_messages_an_interval() {
    for (count, f) in [(3, 1), (5, 2), (7, 3), (21, 10)] {
        let (mut cluster, leader) = Cluster::led_for(ms(3_000), count, 1, watched());
        let mark = cluster.records.len();
        cluster.run_for(ms(500_000));
        let a_second = cluster.messages(mark) as f64 / 500.0;
        let floor = f64::from(f + 1) / 1.28;
        println!("n = {count}: {a_second:.2} messages a second, floor {floor:.2}");
        assert!(a_second <= floor * 1.04, "n = {count}: {a_second}");
        assert!(count != 5 || a_second <= 2.4);
        assert_eq!(cluster.leader(), Some(leader));
        assert_eq!(terms(&cluster, mark), 0);
    }
}

/// Whichever f - 1 followers crash with the leader, a watcher remains.
#[test]
fn r30_the_death_of_a_leader_and_f_minus_1_others_is_noticed() {
    for seed in 0..test_seeds::count(20) {
        let (mut cluster, leader) = Cluster::led_for(ms(20_000 + 977 * seed), 5, seed, watched());
        let also = cluster.others(leader)[seed as usize % 4];
        let died = cluster.now;
        cluster.kill(leader);
        cluster.kill(also);
        cluster.elect();
        let took = cluster.now.since(died);
        assert!(took < ms(2_300), "seed {seed}: {took}");
    }
}

/// The watcher falls silent and the leader crashes soon after. By then another follower must have
/// become a watcher.
#[test]
fn r30_a_watcher_that_falls_silent_is_replaced_at_once() {
    let (mut cluster, leader) = Cluster::led_for(ms(20_000), 3, 1, watched());
    let mark = cluster.records.len();
    cluster.run_for(ms(1_300));
    let to = |record: &laconic_records::Record| match record.fact {
        Fact::Sent { to: To::Member(to), why: Why::Own(Cause::Heartbeat), .. } => Some(to),
        _ => None,
    };
    let watcher = cluster.since(mark).iter().find_map(to).expect("a heartbeat");
    cluster.kill(watcher);
    cluster.run_for(ms(1_350));
    let died = cluster.now;
    cluster.kill(leader);
    let stands = |cluster: &Cluster| {
        cluster.events(mark, |event| matches!(event, Event::BecamePreCandidate { .. })).count() > 0
    };
    assert!(cluster.run_until(ms(10_000), stands), "nobody watches");
    let took = cluster.now.since(died);
    assert!(took < ms(2_100), "{took}");
}

/// The watcher's replies are lost, so the leader appoints another. That message may be lost too, so
/// the first must not be relieved when it asks. (The heartbeat table showed a crash that went
/// unnoticed for a minute.)
#[test]
fn r30_a_watch_is_not_handed_to_one_that_may_not_know() {
    let mut solo = Solo::leading(3, watched());
    let sent = appends(&solo.wait(ms(1_300)));
    let watcher = sent.iter().find(|append| append.cause == Cause::Heartbeat).expect("a heartbeat");
    let watcher = watcher.route.first().expect("a receiver");
    let suspected = |event: &Event| *event == Event::Suspected { member: watcher };
    while solo.events(suspected) == 0 {
        solo.wait(ms(1));
    }
    let other = appends(&solo.wait(ms(200)));
    let has_new_watcher = other.iter().any(|append| append.route.first() != Some(watcher));
    assert!(has_new_watcher, "another is to watch");
    let last = solo.raft().log().last();
    let asks = PreVote { term: solo.raft().term() + 1, last, cause: Cause::Inquiry, question: 1 };
    let told = appends(&solo.hear(watcher.0, Message::PreVote(asks))).remove(0);
    assert!(told.election_timeout < ms(10_000), "{told:?}");
}

/// A watcher asks before its replacement has replied. It must keep watching, because the message to
/// the replacement may have been lost.
#[test]
fn r30_a_replaced_watcher_continues_until_its_successor_confirms() {
    let mut solo = Solo::leading(3, watched());
    let told = |append: &Append| append.election_timeout >= ms(10_000);
    let mut watcher = None;
    let mut relief = None;
    let mut is_off_duty = false;
    for _ in 0..100_000 {
        let sent = solo.wait(ms(1));
        is_off_duty |= appends(&sent).iter().any(told);
        // A heartbeat also notifies a follower that it need not watch.
        let is_beat = |append: &Append| append.cause == Cause::Heartbeat && !told(append);
        let beat = appends(&sent).into_iter().find(is_beat);
        let to = beat.as_ref().and_then(|append| append.route.first());
        if is_off_duty && watcher.is_some() && to.is_some() && watcher != to {
            relief = beat;
            break;
        }
        watcher = watcher.or(to);
        solo.acknowledge(&sent);
    }
    let beat = relief.expect("another is to watch");
    let (watcher, other) = (watcher.expect("a watcher"), beat.route.first().expect("a receiver"));
    let mut answer = |from: Member, message| appends(&solo.hear(from.0, message)).remove(0);
    let request =
        PreVote { term: beat.term + 1, last: beat.previous, cause: Cause::Inquiry, question: 1 };
    let asks = Message::PreVote(request);
    assert!(!told(&answer(watcher, asks.clone())), "the other may not know yet");
    assert!(!told(&answer(other, asks.clone())), "it is to watch");
    solo.hear(other.0, accepted(&beat, beat.through()));
    let answer = appends(&solo.hear(watcher.0, asks)).remove(0);
    assert!(told(&answer), "it is off duty: {answer:?}");
}

/// After a retuning to heartbeats for everyone, former non-watchers must get them at once.
/// Otherwise a crashed watcher is never replaced. A fault campaign found this.
#[test]
fn r30_a_non_watcher_gets_heartbeats_when_they_go_to_all() {
    let scenario = Scenario { requests: 5, ..Scenario::load("simple-1").expect("embedded") };
    let tuning = watched();
    let everyone = Tuning { heartbeat_to: HeartbeatTo::Everyone, ..tuning.clone() };
    let retuning = Retuning { at: ms(15_000), tuning: everyone };
    let options =
        VirtualOptions { precise: true, records: Keep::Memory, ..VirtualOptions::new(1, tuning) };
    let run = run_observed(&scenario, &options, Some(&retuning), &mut ()).expect("no files");
    let late = run.records.iter().filter(|record| record.at > ms(20_000));
    let heard =
        late.filter(|record| matches!(record.fact, Fact::Received { kind: Kind::Append, .. }));
    let heard: BTreeSet<Member> = heard.map(|record| record.source).collect();
    assert_eq!(heard.len(), scenario.replicas - 1, "{heard:?}");
}

/// The leader has crashed, and the only other member has a shorter log and cannot win. If the
/// non-watcher kept its timeout of minutes, there would be no leader.
#[test]
fn r30_a_non_watcher_waits_no_longer_in_a_new_term() {
    let mut solo = Solo::new(3, Tuning { pre_vote: false, ..fast() });
    let told = Append { election_timeout: Micros::from_seconds(120), ..append(1, 1, (0, 0), &[1]) };
    solo.hear(1, Message::Append(told));
    solo.wait(Micros::from_seconds(10));
    assert_eq!(solo.role(), RoleName::Follower, "it was told to wait");
    assert!(!vote(&solo.hear(2, vote_request(2, (0, 0)))).0, "its own log is longer");
    solo.wait(Micros(fast().election_timeout_max_us));
    assert_eq!((solo.role(), solo.raft().term()), (RoleName::Candidate, 3));
}

#[test]
fn r30_in_the_quiet_nothing_is_sent_and_the_first_request_is_served_soon() {
    let mut longest = Micros(0);
    for seed in 0..test_seeds::count(20) {
        let (mut cluster, leader) = Cluster::led_for(ms(1_000), 5, seed, quiet());
        assert_eq!(cluster.messages_during(ms(40_000)), 0, "seed {seed}");
        assert_eq!(cluster.leader(), Some(leader));
        let name = cluster.put(leader, "k", "still there");
        cluster.run_for(ms(3));
        assert!(cluster.is_ok(name));
        cluster.run_for(ms(10_000));
        cluster.kill(leader);
        let at = cluster.others(leader)[seed as usize % 4];
        let asked = cluster.now;
        let mut name = cluster.put(at, "k", "after the crash");
        let answered = |cluster: &Cluster| !cluster.outcomes(name).is_empty();
        assert!(cluster.run_until(ms(5_000), answered), "seed {seed}: no answer");
        if !cluster.is_ok(name) {
            // Another has won, and the client is sent there.
            let there = Member(cluster.asked(name).answers[0].3.0 as u8);
            cluster.run_for(Micros(ONE_WAY.0 * 2));
            name = cluster.put(there, "k", "after the crash");
            assert!(cluster.run_until(ms(5_000), |cluster| cluster.is_ok(name)), "seed {seed}");
        }
        let took = cluster.now.since(asked);
        let bound = Micros(ONE_WAY.0 * 20) + ms(10);
        longest = longest.max(took);
        assert!(took <= bound, "seed {seed}: {took} of {bound}");
    }
    println!("first request after a crash in the quiet: at most {longest}");
}

/// A follower that is asked in the quiet asks its leader, which lives, and sends the client there.
#[test]
fn r30_a_request_in_the_quiet_costs_two_messages_and_no_election() {
    let (mut cluster, leader) = Cluster::led_for(ms(20_000), 5, 1, quiet());
    let at = cluster.others(leader)[2];
    let mark = cluster.records.len();
    let name = cluster.put(at, "k", "v");
    cluster.run_for(ms(2));
    assert_eq!(cluster.asked(name).answers[0].3.0, u16::from(leader.0), "sent to the leader");
    assert_eq!(cluster.messages(mark), 2);
    assert_eq!(terms(&cluster, mark), 0);
}

/// A leader without heartbeats gives up when something waits and no quorum answers, and not before.
#[test]
fn r30_a_quiet_leader_steps_down_only_over_what_waits() {
    for tuning in [quiet(), watched()] {
        let (mut cluster, old) = Cluster::led_for(ms(5_000), 5, 3, tuning.clone());
        let others = cluster.others(old);
        cluster.cut(&[&[old], &others]);
        if tuning.quiet {
            cluster.run_for(ms(30_000));
            assert_eq!(cluster.raft(old).status().role, RoleName::Leader, "nothing waits");
        }
        cluster.put(old, "k", "lost");
        cluster.run_for(ms(1_400));
        assert_eq!(cluster.raft(old).status().role, RoleName::Follower);
        let name = cluster.put(others[1], "k", "kept");
        assert!(cluster.run_until(ms(5_000), |cluster| !cluster.outcomes(name).is_empty()));
        cluster.heal();
        cluster.run_for(ms(90_000));
        cluster.check();
    }
}

/// The lease of a round is as long as the promise that this round asked for, less the margin.
#[test]
fn r31_each_round_brings_the_lease_that_it_asked_for() {
    let tuning = Tuning { promise_under_load_us: 200_000, ..asking() };
    let (mut cluster, leader) = Cluster::led_for(ms(5_000), 3, 1, tuning);
    // The heartbeat's promise of 800 ms still holds: the put's of 200 ms does not shorten it.
    let before = cluster.raft(leader).status().lease_until;
    cluster.put(leader, "k", "v");
    cluster.run_for(ms(2));
    assert!(cluster.raft(leader).status().lease_until >= before);
    // After puts for a second only their promises are left.
    let mut asked = Micros(0);
    for put in 0..20 {
        asked = cluster.now;
        cluster.put(leader, "k", &format!("{put}"));
        cluster.run_for(ms(50));
    }
    let until = cluster.raft(leader).status().lease_until.expect("a lease");
    assert_eq!(until, asked + ms(150), "200 ms less 50");
    let mark = cluster.records.len();
    let name = cluster.get(leader, "k");
    cluster.run_for(ms(2));
    assert_eq!(cluster.value(name), Some("19".into()));
    assert_eq!(cluster.count(mark, |_, why| why == Why::Own(Cause::Confirm)), 0);
}

#[test]
fn a_setting_that_needs_inquiries_is_refused_without_them() {
    let key = |tuning: Tuning| tuning.check().expect_err("refused").key;
    assert_eq!(key(Tuning { inquiries: 0, ..quiet() }), "quiet");
    let patient = Tuning {
        election_timeout_min_us: 3_000_000,
        election_timeout_max_us: 4_000_000,
        promise_us: 1_500_000,
        lease_margin_us: 50_000,
        ..watched()
    };
    assert_eq!(patient.check(), Ok(()));
    assert_eq!(key(Tuning { inquiries: 0, ..patient }), "heartbeat_to");
    let short = Tuning { election_timeout_under_load_us: 1_299_000, ..fast() };
    assert_eq!(key(short), "election_timeout_under_load_us");
    assert_eq!(key(Tuning { promise_under_load_us: 900_000, ..asking() }), "promise_under_load_us");
    assert_eq!(key(Tuning { promise_under_load_us: 40_000, ..asking() }), "promise_under_load_us");
}
