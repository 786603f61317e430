//! A load test over real UDP. One thread forwards the replicas' datagrams and another plays the
//! clients. The request rate rises in steps far beyond capacity, then drops again.
//!
//! Each row shows requests due and sent, their outcomes (`ok`, `fail`, no answer), losses in full
//! sockets, latency, messages per commit, the leader's memory, leader changes, and how busy the
//! leader and both threads were.
//!
//! All processes share the machine, so the saturation rate depends on it. Look at the shape: beyond
//! that rate, throughput stays high, refusals are quick, memory is stable and the leader stays. The
//! last row should match the first.
//!
//! `cargo bench --bench load` runs 3, 5 and 9 replicas for a minute each. `-- --soak 600 --rate
//! 1000` holds one rate for 600 seconds, prints ten rows, and reports the leader's memory growth.
//! The log is never compacted, so it grows with the puts.

mod cluster;
mod replica;
mod step;

use std::error::Error;
use std::process::ExitCode;
use std::time::Duration;

use clap::Parser;
use cluster::Cluster;
use step::Step;

const LADDER: [u64; 10] = [250, 1_000, 4_000, 8_000, 16_000, 32_000, 64_000, 128_000, 256_000, 250];

/// Real replicas under more and more load.
#[derive(Parser)]
struct Options {
    /// Numbers of replicas
    #[arg(long, value_delimiter = ',', default_values_t = [3, 5, 9])]
    replicas: Vec<u16>,
    /// Seconds a step
    #[arg(long, default_value_t = 5)]
    seconds: u64,
    /// Hold one rate for this many seconds instead
    #[arg(long)]
    soak: Option<u64>,
    /// Requests a second of a soak
    #[arg(long, default_value_t = 1_000)]
    rate: u64,
    /// How many of ten requests are puts
    #[arg(long, default_value_t = 8)]
    puts: u64,
    /// Rates to ask at, one after the other
    #[arg(long, value_delimiter = ',', default_values_t = LADDER)]
    ladder: Vec<u64>,
    /// Passed by Cargo and ignored
    #[arg(long, hide = true)]
    bench: bool,
    /// Only check that the program works
    #[arg(long, hide = true)]
    test: bool,
}

fn main() -> ExitCode {
    match climb() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("load: {error}");
            ExitCode::FAILURE
        }
    }
}

fn climb() -> Result<(), Box<dyn Error>> {
    let options = Options::parse();
    let seconds = Duration::from_secs(options.seconds.max(1));
    let (replicas, steps): (Vec<u16>, Vec<(u64, Duration)>) = match options.soak {
        _ if options.test => (vec![3], vec![(200, Duration::from_millis(500))]),
        Some(soak) => {
            let tenth = Duration::from_secs((soak / 10).max(1));
            (options.replicas.into_iter().take(1).collect(), vec![(options.rate, tenth); 10])
        }
        None => (options.replicas, options.ladder.iter().map(|rate| (*rate, seconds)).collect()),
    };
    for count in replicas {
        let of_ten = options.puts;
        println!("{count} replicas, profile course, {of_ten} of 10 are puts, values of 32 bytes");
        println!("{}", Step::HEADER);
        let mut cluster = Cluster::start(count, options.puts)?;
        let mut first = None;
        let mut puts = 0;
        for (rate, span) in &steps {
            let step = cluster.ask(*rate, *span)?;
            println!("{step}");
            puts += if first.is_some() { step.commits } else { 0 };
            let grown = step.memory_kib.saturating_sub(*first.get_or_insert(step.memory_kib));
            if options.soak.is_some() && puts > 0 {
                println!("{:>9} bytes of memory a put since the first row", grown * 1024 / puts);
            }
        }
        println!();
    }
    Ok(())
}
