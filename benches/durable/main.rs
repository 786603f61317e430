//! What a put costs where it must survive a crash: three replicas with a disk each, over real UDP.
//! All ratios are of one run, since disks and machines differ.
//!
//! - One put at a time, beside the least that there can be: a *bare star* of the same shape, whose
//!   leader and one follower write and sync (`fdatasync`) at once and do nothing else (see
//!   `benches/cold/star.rs`). Both take turns, in blocks.
//! - Many puts in flight: how many a second, and what each costs the disks. The floor is two syncs
//!   for all puts that are there together.
//! - The same of a cluster of etcd, if the program is there, asked over HTTP.
//! - All replicas are killed with a long log, and started again: how long until the next put is
//!   answered.
//!
//! `cargo bench --bench durable`: two minutes. The folders are made below the current one, since
//! `/tmp` may be memory.

mod cluster;
mod etcd;
#[path = "../load/replica.rs"]
mod replica;
#[path = "../cold/star.rs"]
mod star;
mod usage;

use std::env;
use std::error::Error;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use clap::Parser;
use cluster::{Cluster, Program};

/// Puts in a row before the other program has its turn.
const BLOCK: u64 = 100;

/// Benchmarks replicas with disks.
#[derive(Parser)]
struct Options {
    /// Pairs of blocks with one put in flight
    #[arg(long, default_value_t = 20)]
    pairs: usize,
    /// Entries in the log when all are killed
    #[arg(long, default_value_t = 1_000_000)]
    entries: u64,
    /// Passed by Cargo and ignored
    #[arg(long, hide = true)]
    bench: bool,
    /// Only check that the program works
    #[arg(long, hide = true)]
    test: bool,
}

fn main() -> ExitCode {
    let done = if env::var_os(star::VARIABLE).is_some() { star::run() } else { measure() };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("durable: {error}");
            ExitCode::FAILURE
        }
    }
}

fn measure() -> Result<(), Box<dyn Error>> {
    let mut options = Options::parse();
    if options.test {
        (options.pairs, options.entries) = (1, 1_000);
    }
    let folder = tempfile::tempdir_in(".")?;
    let mut ours = Cluster::start(Program::Replica, &folder.path().join("ours"))?;
    one_at_a_time(&mut ours, &folder.path().join("star"), options.pairs)?;

    println!(
        "\n{:<10}{:>10}{:>12}{:>14}{:>16}",
        "program", "in flight", "puts/s", "syncs a put", "bytes a put"
    );
    let scale = if options.test { 100 } else { 1 };
    for (in_flight, puts) in [(1, 2_000), (64, 50_000), (4_096, 200_000)] {
        let puts = puts / scale;
        let before = ours.usage()?;
        let begun_at = Instant::now();
        ours.put(puts, in_flight)?;
        usage::print(
            "laconic",
            in_flight as u64,
            puts,
            begun_at.elapsed(),
            ours.usage()?.since(&before),
        );
    }
    let further = options.entries.saturating_sub(ours.answered());
    ours.put(further, 1_024)?;
    ours.kill();
    let begun_at = Instant::now();
    ours.begin_again()?;
    ours.put(1, 1)?;
    println!(
        "\nserving again {:.2} s after all were killed with {} puts in their logs",
        begun_at.elapsed().as_secs_f64(),
        ours.answered()
    );
    drop(ours);
    println!();
    etcd::measure(&folder.path().join("etcd"), scale)
}

/// One put in flight, by both programs in turn.
fn one_at_a_time(
    ours: &mut Cluster,
    folder: &std::path::Path,
    pairs: usize,
) -> Result<(), Box<dyn Error>> {
    let mut star = Cluster::start(Program::Star, folder)?;
    let mut ratios = Vec::new();
    let (mut our_times, mut star_times) = (Vec::new(), Vec::new());
    for _ in 0..pairs {
        let (one, other) = (median(ours.put(BLOCK, 1)?), median(star.put(BLOCK, 1)?));
        ratios.push(one.as_secs_f64() / other.as_secs_f64());
        our_times.push(one);
        star_times.push(other);
    }
    ratios.sort_by(f64::total_cmp);
    let (ours, least) = (median(our_times), median(star_times));
    println!("one put at a time: {ours:?}, bare star {least:?}");
    let (middle, low, high) = (ratios[pairs / 2], ratios[0], ratios[pairs - 1]);
    println!("median ratio of {pairs} pairs {middle:.2} ({low:.2} to {high:.2}), aim 1.20");
    Ok(())
}

fn median(mut times: Vec<Duration>) -> Duration {
    times.sort_unstable();
    times.get(times.len() / 2).copied().unwrap_or_default()
}
