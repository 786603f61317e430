//! Tests that run the program. They share one executable, so that tests which wait for real
//! replicas overlap with tests which compute.

mod black_box;
mod budget;
#[cfg(feature = "serve")]
mod campaigns;
mod cli;
#[cfg(feature = "serve")]
mod cluster;
mod engine_sentences;
mod escapes;
mod import;
mod metrics;
mod operations;
mod process;
mod real;
mod runs;
mod shell;
mod spans;
#[cfg(feature = "top")]
mod top;
mod trace;
mod tune;
mod virtual_runs;
mod workdir;
