//! The results of a campaign on the course's replica.

use indicatif::HumanCount;
use laconic_campaign::results::Found;
use laconic_sim::campaign::driver::ENOUGH_RUNS;
use laconic_sim::campaign::{Options, Tally};

use super::progress::{Printed, failures};

impl Printed for Options {
    fn results(found: &Found<Tally>) -> String {
        let tally = &found.tally;
        let row = |runs: &str, branch: &str| format!("{runs:<11}  {branch}\n");
        let mut text = row("runs with", "a branch of the core (src/raft/state/mark.rs)");
        for (mark, count) in tally.rarest_first() {
            text += &row(&HumanCount(count).to_string(), mark.name());
        }
        text += &failures(found);
        let missing: Vec<&str> = tally.missing().into_iter().map(|mark| mark.name()).collect();
        if !missing.is_empty() {
            let many = if tally.runs >= ENOUGH_RUNS { "" } else { " (that takes more runs)" };
            text += &format!("Never taken{many}: {}\n", missing.join(", "));
        }
        let [good, wrong, requests, messages, stale] = [
            tally.runs,
            found.failures.len() as u64,
            tally.requests,
            tally.messages,
            tally.stale_reads,
        ]
        .map(HumanCount);
        text + &format!(
            "{good} runs good, {wrong} wrong; {requests} requests, {messages} messages\n\
             Stale reads in {stale} runs whose clocks or setting changes make leases unsafe\n"
        )
    }
}
