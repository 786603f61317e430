//! Laconic is a Raft key-value store that counts and explains every message that it sends. This
//! library lets your own program use its three main parts:
//!
//! | to do this | begin with | modules |
//! | --- | --- | --- |
//! | [run Raft](#drive-the-raft-core) over your transport | [`raft::Raft`] | [`raft`] |
//! | [simulate](#simulate-a-scenario) faults | [`sim::virtual_time`] | [`sim`], [`tuning_file`] |
//! | [explain messages](#read-the-message-budget) | [`budget::Analysis`] | [`budget`], [`record`] |
//!
//! The library has only what the examples below and in `examples/` lead to. [One page](all.html)
//! lists all its items.
//!
//! The server with etcd's API is not part of the library. Start it with `laconic serve`, and use
//! any etcd client.
//!
//! Laconic is not on crates.io, so depend on a clone. Without its default features, the package
//! leaves out the server, the lab and the terminal view, and builds sooner:
//!
//! ```toml
//! [dependencies]
//! laconic = { path = "../laconic", default-features = false }
//! ```
//!
//! The examples need Rust's edition 2024. The last two use `?`, so put them into a function that
//! returns `Result<(), Box<dyn std::error::Error>>`.
//!
//! # Drive the Raft core
//!
//! The core does no I/O and reads no clock. You give a member the time and one
//! [input](raft::Input), and it returns the [outputs](raft::Output) that you must carry out. Here
//! three members elect a leader and commit one command. Their network is a queue.
//!
//! ```
//! use std::collections::VecDeque;
//!
//! use laconic::raft::{Input, Member, Micros, Output, Raft, Tuning};
//!
//! let (mut now, seed) = (Micros(0), 7);
//! let start = |rank| Raft::new(Member(rank), 3, Tuning::default(), seed, now);
//! let mut cluster = [0, 1, 2].map(start);
//! let mut inputs = VecDeque::new();
//! let mut command = Some(b"x = 1".as_slice().into());
//!
//! // Entry 1 is the empty entry of a new leader, so our command becomes entry 2.
//! while cluster.iter().all(|raft| raft.commit() < 2) {
//!     if let Some(leader) = cluster.iter().find(|raft| raft.accepts_proposals(now))
//!         && let Some(command) = command.take()
//!     {
//!         inputs.push_back((leader.member(), Input::Propose { ticket: 1, command }));
//!     }
//!     // If no message is in flight, move the clock to the next timer.
//!     let (me, input) = inputs.pop_front().unwrap_or_else(|| {
//!         let next = cluster.iter().min_by_key(|raft| raft.deadline()).unwrap();
//!         now = now.max(next.deadline());
//!         (next.member(), Input::Wake)
//!     });
//!     let mut outputs = Vec::new();
//!     cluster[me.rank()].step(now, input, &mut outputs);
//!     for output in outputs {
//!         match output {
//!             // Each message comes with `why`, the cause for which it is sent.
//!             Output::Send { to, message, why } => {
//!                 for receiver in to.receivers(me, 3).iter() {
//!                     println!("{me} -> {receiver}: {} ({why})", message.kind().name());
//!                     let message = message.clone();
//!                     inputs.push_back((receiver, Input::Message { from: me, message }));
//!                 }
//!             }
//!             // A real program now applies these entries of the log to its own state.
//!             Output::Commit { through } => println!("{me} commits through entry {through}"),
//!             _ => {}
//!         }
//!     }
//! }
//!
//! let leader = cluster.iter().find(|raft| raft.is_leader()).unwrap();
//! assert_eq!(&*leader.log().entry(2).unwrap().command, b"x = 1");
//! ```
//!
//! The module [`raft`] explains the rest of the API, and how this Raft differs from the paper.
//!
//! # Simulate a scenario
//!
//! A [scenario](sim::scenario::Scenario) describes the load and the faults of a run. In `crash-4`,
//! five replicas serve 300 requests while two leaders crash. The run takes milliseconds, because
//! its time is simulated, and the same seed always gives the same run.
//!
//! ```
//! use laconic::sim::delays::Delays;
//! use laconic::sim::history;
//! use laconic::sim::scenario::Scenario;
//! use laconic::sim::virtual_time::{self, Keep, VirtualOptions};
//! use laconic::tuning_file;
//!
//! let scenario = Scenario::load("crash-4")?;
//! let options = VirtualOptions {
//!     seed: 1,
//!     tuning: tuning_file::load("course")?.tuning, // as in `laconic sim`
//!     precise: false,                              // keep the course's timing
//!     through_codec: false,                        // do not encode the messages as JSON
//!     delays: Delays::embedded(),
//!     records: Keep::Nothing,
//! };
//! let run = virtual_time::run(&scenario, &options)?;
//!
//! assert!(run.broken.is_none(), "Raft's invariants held after every step");
//! assert!(history::judge(&run.conclusion.history).is_linearizable());
//! println!("{} messages", run.fold.table.total());
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # Read the message budget
//!
//! A *message budget* counts a run's messages by type and cause, compares the total with a proven
//! minimum, and suggests better settings. The profiler computes it from the run's
//! [records](record::Record). This example profiles Raft as the paper describes it.
//!
//! ```
//! use laconic::budget::report::FindingVerdict;
//! use laconic::budget::{self, Analysis, RunInfo};
//! use laconic::sim::delays::Delays;
//! use laconic::sim::folder::{Tuned, client_requests, run_json};
//! use laconic::sim::outcome::{self, RunMeasurements, Setup};
//! use laconic::sim::scenario::Scenario;
//! use laconic::sim::virtual_time::{self, Keep, VirtualOptions};
//! use laconic::tuning_file;
//!
//! // Run the scenario as before, but keep the records.
//! let scenario = Scenario::load("simple-2")?;
//! let profile = tuning_file::load("textbook")?;
//! let options = VirtualOptions {
//!     seed: 1,
//!     tuning: profile.tuning.clone(),
//!     precise: false,
//!     through_codec: false,
//!     delays: Delays::embedded(),
//!     records: Keep::Memory,
//! };
//! let run = virtual_time::run(&scenario, &options)?;
//! let (measurements, records) = RunMeasurements::of_virtual(run);
//!
//! // Describe the run to the profiler, in the form of a saved run's `run.json`.
//! let setup =
//!     Setup { engine: "virtual", timing: "course", profile: "textbook".into(), foreign: false };
//! let outcome = outcome::judge(&scenario, setup, measurements);
//! let settings = Tuned { tuning: Some(&profile.tuning), budget: &profile.budget };
//! let info = RunInfo::from_json(&run_json(&scenario, settings, &outcome))?;
//!
//! let mut analysis = Analysis::new(info);
//! analysis.take_in(records);
//! let report = analysis.finish(&client_requests(&outcome.conclusion.history), Vec::new());
//!
//! for row in &report.table {
//!     println!("{:>5} {} ({})", row.count, row.kind, row.words); // "  960 append (heartbeat)"
//! }
//! for finding in report.findings.iter().filter(|it| it.verdict == FindingVerdict::Found) {
//!     println!("{}: save about {:.0} messages", finding.title, finding.expected_saving);
//! }
//! let per_commit = &report.figures[0];
//! assert!(per_commit.ratio.unwrap() > 4.0, "textbook Raft sends over four times the minimum");
//!
//! // The whole report as text.
//! println!("{}", budget::text(&budget::document(&report)));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # Further reading
//!
//! The repository's `examples/` has whole programs. One of them, `budget.rs`, profiles a protocol
//! that does not use our core. `docs/architecture.md` is a tour of the code, and
//! `docs/reference/promises.md` says which parts of this library stay compatible.
//!
//! The documentation cites three pages of the manual. "R7" is a rule in `docs/internals/rules.md`,
//! "design §5" is a section of `docs/internals/design.md`, and "interface §4" is a section of
//! `docs/reference/interface.md`. In the code, a minimum is often called a *floor*.

// The program `laconic` calls this module, which is no part of the library.
#[doc(hidden)]
pub mod cli;
mod library;

pub use library::*;
