//! Uses only the Raft core. This is the example of its README.

use std::collections::VecDeque;

use laconic_raft::{Input, Member, Micros, Output, Raft, Tuning};

fn main() {
    let mut now = Micros(0);
    let mut cluster = [0, 1, 2].map(|rank| Raft::new(Member(rank), 3, Tuning::default(), 7, now));
    let mut inputs = VecDeque::new();
    let mut command = Some(b"x = 1".as_slice().into());
    loop {
        if let Some(leader) = cluster.iter().find(|raft| raft.accepts_proposals(now))
            && let Some(command) = command.take()
        {
            inputs.push_back((leader.member(), Input::Propose { ticket: 1, command }));
        }
        // With nothing to deliver, skip to the next timer.
        let (me, input) = inputs.pop_front().unwrap_or_else(|| {
            let next = cluster.iter().min_by_key(|raft| raft.deadline()).unwrap();
            now = now.max(next.deadline());
            (next.member(), Input::Wake)
        });
        let (raft, mut outputs) = (&mut cluster[me.rank()], Vec::new());
        raft.step(now, input, &mut outputs);
        for output in outputs {
            match output {
                Output::Send { to, message, why } => {
                    for to in to.receivers(me, 3).iter() {
                        println!("{me} -> {to}: {} ({why})", message.kind().name());
                        let message = message.clone();
                        inputs.push_back((to, Input::Message { from: me, message }));
                    }
                }
                // Entry 1 is the leader's empty first entry.
                Output::Commit { through: 2 } => {
                    assert_eq!(&*raft.log().entry(2).unwrap().command, b"x = 1");
                    return println!("committed after {now} s");
                }
                _ => {}
            }
        }
    }
}
