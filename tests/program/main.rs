//! Tests that run the program. They share one executable, so that tests which wait for real
//! replicas overlap with tests which compute.

mod black_box;
mod cli;
mod desk;
mod engine_sentences;
mod operations;
mod real;
mod runs;
mod shell;
mod spans;
mod trace;
mod tune;
mod virtual_runs;
