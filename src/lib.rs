//! Laconic: a Raft key-value replica that knows why it sent every message, with a simulator and a
//! message-budget profiler.
//!
//! This package contains the program ([`cli`]) and re-exports the library. Only these re-exported
//! paths are stable (`docs/promises.md`). Each crate is a folder below `src/`.
//! Read them in this order:
//!
//! | crate | job | re-exported as |
//! | --- | --- | --- |
//! | `raft` | the consensus core, without I/O | [`raft`] |
//! | `tools` | text, files, signals and HTTP | [`columns`], [`interrupt`], [`journal`], [`nearest`], [`text_file`] |
//! | `replica` | the key-value replica, its datagrams, records and disk format | [`replica`], [`clock`], [`control`], [`interface`], [`kv`], [`record`], [`store`], [`wire`] |
//! | `archive` | the files of a kept run | [`archive`] |
//! | `budget` | the profiler, its reports, and profiles | [`budget`], [`tuning_file`] |
//! | `sim` | the simulator, and experiments that run on it | [`sim`], [`campaign`], [`tune`] |
//! | `foreign` | explains the messages of other programs | [`foreign`] |
//! | `instruments` | black boxes, traces, metrics, the terminal view | [`metrics`], [`recorder`], [`trace`], `top` |
//! | `service` | a replica as a process | [`service`] |
//! | `lab` | the simulator as a web page | not exported |
//! | `store/mvcc` | a multi-version store with etcd's semantics, without I/O | not exported |
//! | `store/sim` | fault campaigns for that store | not exported |
//! | `store/server` | that store as a process, with gRPC and TLS | not exported |
//!
//! Two principles apply everywhere. The core is pure, and every fact is recorded once. Counts,
//! checks and charts are all computed from the records.
//!
//! In comments, "design §5" is a section of `docs/research/design.md`, "interface §4" is a section
//! of `docs/interface.md`, and "R7" is a rule in `docs/rules.md`.

pub mod cli;

pub use laconic_archive as archive;
pub use laconic_budget::{self as budget, tuning_file};
pub use laconic_foreign as foreign;
#[cfg(feature = "top")]
pub use laconic_instruments::top;
pub use laconic_instruments::{metrics, recorder, trace};
pub use laconic_raft as raft;
pub use laconic_replica::{self as replica, clock, control, interface, kv, record, store, wire};
pub use laconic_service as service;
pub use laconic_sim::{self as sim, campaign, tune};
pub use laconic_tools::{columns, interrupt, journal, nearest, text_file};
