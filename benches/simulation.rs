//! One virtual run of simple-2: 37 simulated seconds, with the invariants after every step, the
//! check of the history and the message table, and without files. `cargo bench --bench simulation`.

use divan::{Bencher, black_box};
use laconic_model::tuning_file;
use laconic_sim::outcome::{RunMeasurements, RunOutcome, Setup, judge};
use laconic_sim::report::RunReport;
use laconic_sim::scenario::Scenario;
use laconic_sim::virtual_time::{VirtualOptions, run};

const AIMS: &str = "
Aim, simple-2: 4 ms a run of 37 simulated seconds, 9,000 times real time.";

fn main() {
    divan::main();
    println!("{AIMS}");
}

fn judged(scenario: &Scenario, options: &VirtualOptions) -> RunOutcome {
    let run = run(scenario, options).expect("no files to write");
    let setup =
        Setup { engine: "virtual", timing: "course", profile: "course".into(), foreign: false };
    judge(scenario, setup, RunMeasurements::of_virtual(run).0)
}

#[divan::bench(args = ["simple-2", "advanced-4"])]
fn virtual_run(bencher: Bencher, name: &str) {
    let scenario = Scenario::load(name).expect("an embedded scenario");
    let options =
        VirtualOptions::new(1, tuning_file::load("course").expect("an embedded profile").tuning);
    bencher.bench(|| black_box(RunReport(&judged(&scenario, &options)).to_string()));
}
