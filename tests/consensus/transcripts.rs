//! Stories as transcripts, in `tests/consensus/transcripts/`. Each can be read from its first line
//! to its last, and a change of the protocol shows as a difference. `UPDATE_EXPECT=1 cargo test
//! --test consensus transcripts` writes them again.

use std::fmt::Write;

use expect_test::expect_file;
use laconic_raft::tuning::{FanOut, Reads};
use laconic_raft::{Micros, Tuning};

use crate::cluster::{Cluster, Fate, fast, ms};

/// A story: what the test does to the cluster, and all that is recorded meanwhile.
struct Transcript {
    name: &'static str,
    text: String,
    told: usize,
}

impl Transcript {
    fn of(name: &'static str, cluster: &Cluster) -> Transcript {
        Transcript { name, text: String::new(), told: cluster.records.len() }
    }

    /// Adds what the test did, and all records since the last call.
    fn note(&mut self, cluster: &Cluster, what: &str) {
        let _ = writeln!(self.text, "# {what}");
        for record in &cluster.records[self.told..] {
            let _ = writeln!(self.text, "{record}");
        }
        self.told = cluster.records.len();
    }

    /// Adds the last note, and compares the transcript with the file of its name.
    fn end_with(mut self, cluster: &Cluster, what: &str) {
        self.note(cluster, what);
        let path = format!("{}/transcripts/{}.txt", env!("CARGO_MANIFEST_DIR"), self.name);
        expect_file![path].assert_eq(&self.text);
    }
}

#[test]
fn transcripts_of_an_election() {
    let mut cluster = Cluster::new(3, 1, fast());
    let transcript = Transcript::of("election", &cluster);
    cluster.elect();
    transcript.end_with(&cluster, "three members are switched on");
}

#[test]
fn transcripts_of_a_put() {
    for (name, fan_out) in [("put_thrifty", FanOut::Thrifty), ("put_chain", FanOut::Chain)] {
        let (mut cluster, leader) = Cluster::elected(5, 1, Tuning { fan_out, ..fast() });
        let transcript = Transcript::of(name, &cluster);
        cluster.put(leader, "k", "v");
        cluster.run_for(ms(5));
        transcript.end_with(&cluster, "the leader is asked to put k");
    }
}

#[test]
fn transcripts_of_a_batch_that_is_lost() {
    let (mut cluster, leader) = Cluster::elected(5, 1, fast());
    let mut transcript = Transcript::of("lost_batch", &cluster);
    cluster.obeys(|_| Fate::Lose);
    cluster.put(leader, "k", "v");
    cluster.run_for(Micros(1));
    transcript.note(&cluster, "all that the leader sends for a put is lost");
    cluster.calm();
    cluster.run_for(ms(20));
    transcript.end_with(&cluster, "from then on everything passes");
}

#[test]
fn transcripts_of_a_follower_that_dies() {
    let (mut cluster, leader) = Cluster::elected(3, 1, fast());
    let transcript = Transcript::of("dead_follower", &cluster);
    let dead = cluster.others(leader)[0];
    cluster.kill(dead);
    for put in ["v", "w"] {
        cluster.put(leader, "k", put);
        cluster.run_for(ms(50));
    }
    transcript.end_with(&cluster, &format!("{dead} is dead; two puts, 50 ms apart"));
}

/// The first candidate has a shorter log than another member, which then campaigns itself (rules
/// R18 and R25).
#[test]
fn transcripts_of_a_leaders_death() {
    let (mut cluster, leader) = Cluster::elected(5, 2, fast());
    cluster.put(leader, "k", "v");
    cluster.run_for(ms(5));
    let transcript = Transcript::of("dead_leader", &cluster);
    cluster.kill(leader);
    cluster.elect();
    transcript.end_with(&cluster, &format!("{leader}, which led, dies after a put"));
}

#[test]
fn transcripts_of_a_leader_that_was_cut_off() {
    let (mut cluster, old) = Cluster::led_for(ms(500), 3, 1, fast());
    let mut transcript = Transcript::of("cut_off", &cluster);
    cluster.cut(&[&cluster.others(old), &[old]]);
    cluster.put(old, "k", "lost");
    cluster.run_for(ms(100));
    transcript.note(&cluster, &format!("{old} leads, is cut off, and receives a put"));
    let elected = |cluster: &Cluster| cluster.leader().is_some_and(|leader| leader != old);
    assert!(cluster.run_until(ms(5_000), elected));
    transcript.note(&cluster, "until the others have elected one of them");
    cluster.heal();
    cluster.run_for(ms(900));
    transcript.end_with(&cluster, "the cut ends");
}

#[test]
fn transcripts_of_a_read_by_a_round() {
    let (mut cluster, leader) = Cluster::elected(3, 1, Tuning { reads: Reads::Confirm, ..fast() });
    let transcript = Transcript::of("read_by_a_round", &cluster);
    cluster.get(leader, "k");
    cluster.get(leader, "l");
    cluster.run_for(ms(5));
    transcript.end_with(&cluster, "two gets, no leases: one round for both");
}

#[test]
fn transcripts_of_one_acknowledgement_for_a_drain() {
    let star = Tuning { fan_out: FanOut::Star, ..fast() };
    let tuning = Tuning { shared_acknowledgements: true, batch_most_entries: 1, ..star };
    let (mut cluster, leader) = Cluster::elected(3, 1, tuning);
    let transcript = Transcript::of("shared_acknowledgement", &cluster);
    cluster.put(leader, "k", "v");
    cluster.put(leader, "l", "w");
    cluster.run_for(ms(5));
    transcript.end_with(&cluster, "two puts, one entry a batch; each drain is acknowledged once");
}

#[test]
fn transcripts_of_a_request_at_a_follower() {
    let (mut cluster, leader) = Cluster::elected(3, 1, fast());
    let mut transcript = Transcript::of("redirect", &cluster);
    let follower = cluster.others(leader)[0];
    cluster.get(follower, "k");
    transcript.note(&cluster, "a follower is asked");
    cluster.run_for(ms(50));
    cluster.get(follower, "k");
    transcript.note(&cluster, "the same client comes back with the same question");
    cluster.run_for(ms(500));
    transcript.end_with(&cluster, "until the leader is heard again");
}
