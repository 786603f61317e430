//! The consensus core with a custom transport: three members in one thread, connected by a queue.
//! The caller supplies the time; here the clock jumps to the next deadline.
//!
//!     cargo run --example core

use std::collections::VecDeque;
use std::error::Error;

use laconic::raft::{Input, Member, Message, Micros, Output, Raft};
use laconic::tuning_file;

const MEMBERS: usize = 3;

/// A message in flight: sender, receiver and content.
type Letter = (Member, Member, Message);

/// Passes `input` to a member and carries out its outputs.
fn step(raft: &mut Raft, now: Micros, input: Input, network: &mut VecDeque<Letter>) {
    let me = raft.status().member;
    let mut outputs = Vec::new();
    raft.step(now, input, &mut outputs);
    for output in outputs {
        match output {
            Output::Send { to, message, why } => {
                println!("{now} s  {me} sends {}: {}", message.kind().name(), why.words());
                for receiver in to.receivers(me, MEMBERS).iter() {
                    network.push_back((me, receiver, message.clone()));
                }
            }
            Output::Commit { through } => println!("{now} s  {me} has committed through {through}"),
            Output::Refused(ticket, leader) => println!("{ticket} refused, ask {leader:?}"),
            Output::ReadReady(_) | Output::Event(_) => {}
        }
    }
}

pub(crate) fn main() -> Result<(), Box<dyn Error>> {
    let tuning = tuning_file::load("course")?.tuning;
    let mut now = Micros(0);
    let start = |rank| Raft::new(Member(rank), MEMBERS, tuning.clone(), 1, now);
    let mut rafts: Vec<Raft> = (0..MEMBERS as u8).map(start).collect();
    let mut network: VecDeque<Letter> = VecDeque::new();
    let mut asked = 0;
    while !rafts.iter().all(|raft| raft.commit() > 3) {
        if let Some((from, to, message)) = network.pop_front() {
            let input = Input::Message { from, message };
            step(&mut rafts[to.rank()], now, input, &mut network);
        } else if let Some(leader) = rafts.iter_mut().find(|raft| raft.is_leader() && asked < 3) {
            asked += 1;
            let command = format!("command {asked}").into_bytes().into();
            step(leader, now, Input::Propose { ticket: asked, command }, &mut network);
        } else if let Some(next) = rafts.iter_mut().min_by_key(|raft| raft.deadline()) {
            now = now.max(next.deadline());
            step(next, now, Input::Wake, &mut network);
        }
    }
    for entry in (1..=rafts[0].commit()).filter_map(|index| rafts[0].log().entry(index)) {
        println!("term {}: {:?}", entry.term, String::from_utf8_lossy(&entry.command));
    }
    Ok(())
}
