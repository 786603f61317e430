//! `laconic sim`: scenarios in virtual time or over real UDP.

mod arguments;
mod engines;
mod printed;
mod programs;
mod series;
mod size;

use std::hash::{BuildHasher, RandomState};
use std::io::IsTerminal;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use laconic_sim::directory;
use laconic_sim::scenario::COURSE;
use laconic_util::text_file::shell_word;

use super::budget::Results;
use super::failure::{ExitStatus, Failure};
use super::output::{check_files, claim, complain, open, print, write};
use super::overrides::Overrides;
use super::trace::{DrawingOptions, draw_run};
use arguments::Job;
use engines::{Done, Engine};
use series::Series;

pub use arguments::SimArguments;
pub(super) use arguments::parse_seed;
pub(super) use engines::whole_real_run;

/// Runs what the arguments ask for.
pub fn run(arguments: &SimArguments) -> Result<ExitStatus, Failure> {
    check_replicas(arguments)?;
    let mut jobs = jobs(arguments)?;
    let single = jobs.len() == 1;
    let asked = [(&arguments.report, "--report"), (&arguments.trace, "--trace")];
    if let Some((_, flag)) = asked.into_iter().find(|(file, _)| file.is_some() && !single) {
        return Err(Failure::input(format!(
            "{flag} needs a single run: save several runs with --out DIR, for laconic budget and \
             trace"
        )));
    }
    if !single && (arguments.metrics.is_some() || arguments.open_metrics.is_some()) {
        return Err(Failure::input("--metrics and --open-metrics need a single run"));
    }
    let engine = Engine::new(arguments, single)?;
    check_outputs(arguments)?;
    jobs.iter()
        .filter_map(|job| job.out.as_deref())
        .try_for_each(|out| claim(out, arguments.force))?;
    if let Some(warning) = size::warning(&jobs, arguments.real) {
        complain(warning);
    }
    if !arguments.replicas.is_empty() {
        return programs::run(arguments, &jobs);
    }
    if let [job] = jobs.as_mut_slice() {
        return run_one(arguments, &engine, job);
    }
    let directories = jobs.len();
    let series = Series::new(has_several(arguments), arguments.repeat, arguments.json);
    let status = series.run(&engine, jobs)?;
    if let Some(out) = arguments.out.as_ref().filter(|_| !arguments.json) {
        let out = out.display();
        print(&format!("Written: {out}, {directories} directories (next: laconic budget DIR)\n"))?;
    }
    Ok(status)
}

/// `--replicas` names programs, but is easily taken for the size of the cluster.
fn check_replicas(arguments: &SimArguments) -> Result<(), Failure> {
    let Some(first) = arguments.replicas.first() else { return Ok(()) };
    if !first.exists()
        && let Ok(size) = first.to_string_lossy().parse::<u64>()
    {
        return Err(Failure::input(format!(
            "--replicas names programs; to change the scenario's key, use --set replicas={size}"
        )));
    }
    if !arguments.real {
        return Err(Failure::input("--replicas runs other programs, which needs --real"));
    }
    Ok(())
}

/// Checks the files that a single run writes besides its directory.
fn check_outputs(arguments: &SimArguments) -> Result<(), Failure> {
    let files = [&arguments.report, &arguments.trace, &arguments.metrics, &arguments.open_metrics];
    let files: Vec<&Path> = files.into_iter().flatten().map(PathBuf::as_path).collect();
    let mut others = vec![PathBuf::from(&arguments.profile)];
    others.extend(arguments.scenarios.iter().map(PathBuf::from));
    others.extend(arguments.replica.clone());
    // The run rewrites the files that --force removes.
    let kept = arguments.out.as_ref().map(|out| directory::files_of_a_run(out));
    others.extend(kept.transpose().map_err(Failure::environment)?.into_iter().flatten());
    check_files(&files, &others)
}

/// Does a single run, draws its trace if asked to, and reports it.
fn run_one(
    arguments: &SimArguments,
    engine: &Engine,
    job: &mut Job,
) -> Result<ExitStatus, Failure> {
    let Some(output) = &arguments.trace else {
        return print_result(arguments, engine, job, engine.run(job)?);
    };
    // The trace is drawn from the files in the run's directory.
    let scratch = directory::scratch().map_err(Failure::environment)?;
    let directory = job.out.get_or_insert_with(|| scratch.path().to_owned()).clone();
    let done = engine.run(job)?;
    let (_, problems) = draw_run(&directory, output, DrawingOptions::whole(output))?;
    problems.iter().for_each(complain);
    print_result(arguments, engine, job, done)
}

/// Reports a single run.
fn print_result(
    arguments: &SimArguments,
    engine: &Engine,
    job: &Job,
    mut done: Done,
) -> Result<ExitStatus, Failure> {
    let mut results = Results::default();
    if let (Some(path), Some(report)) = (&arguments.report, &mut done.budget) {
        let (page, measured) = engine.page(job, &done.outcome, report)?;
        results = measured;
        write(path, &page)?;
        if arguments.open {
            open(path);
        }
    }
    if arguments.json {
        print(&done.json_line())?;
    } else {
        if arguments.full || !std::io::stdout().is_terminal() {
            printed::print_whole(&done, &results)?;
        } else {
            printed::print_short(&done, &results)?;
        }
        print(&written(arguments))?;
    }
    if done.is_interrupted() {
        let seconds = done.outcome.conclusion.ended_at.as_seconds();
        return Err(Failure::interrupted(format!("interrupted at {seconds:.1} s")));
    }
    Ok(match done.outcome.passed {
        false => ExitStatus::CheckFailed,
        true if done.exceeds_budget() => ExitStatus::BudgetExceeded,
        true => ExitStatus::Good,
    })
}

/// The files that the single run has written, each with how to open it.
fn written(arguments: &SimArguments) -> String {
    let kept = |out: &PathBuf| {
        let directory = shell_word(&out.to_string_lossy());
        format!("{} (next: laconic budget {directory})", out.display())
    };
    let with_use = |path: &Option<PathBuf>, words: &str| {
        path.as_ref().map(|path| format!("{} ({words})", path.display()))
    };
    let files = [
        arguments.out.as_ref().map(kept),
        with_use(&arguments.report, "open it in a browser"),
        with_use(&arguments.trace, "open it at https://ui.perfetto.dev"),
        with_use(&arguments.open_metrics, "for Prometheus"),
    ];
    files.into_iter().flatten().map(|file| format!("Written: {file}\n")).collect()
}

/// Whether there are several scenarios.
fn has_several(arguments: &SimArguments) -> bool {
    arguments.scenarios.len() > 1 || arguments.scenarios.iter().any(|name| name == "all")
}

fn jobs(arguments: &SimArguments) -> Result<Vec<Job>, Failure> {
    let names = arguments.scenarios.iter().flat_map(|name| match name.as_str() {
        "all" => COURSE.to_vec(),
        name => vec![name],
    });
    let several = has_several(arguments) || arguments.repeat > 1;
    let mut jobs = Vec::new();
    let drawn = RandomState::new().hash_one("seed") >> 32;
    let overrides = Overrides::new(&arguments.set);
    for name in names {
        let (scenario, warnings) = overrides.load_scenario(name)?;
        if let Some(warning) = warnings.first().filter(|_| arguments.strict) {
            return Err(Failure::input(warning));
        }
        for warning in &warnings {
            complain(format!("{warning} ({})", warning.remedy()));
        }
        if let Some(key) = scenario.virtual_key().filter(|_| arguments.real) {
            let words = "only in virtual time: leave out --real, or the key";
            return Err(Failure::input(format!("{name}: {key}: {words}")));
        }
        if arguments.real && arguments.replica.is_none() && scenario.has_disks() {
            // A process that is killed without warning leaves gaps in its records.
            let words = "its replicas are killed and launched again: name their program with \
                         --replica, and set LACONIC_DATA if it is 4730kvstore";
            return Err(Failure::input(format!("{name}: {words}")));
        }
        if arguments.open_metrics.is_some() {
            size::check_open_metrics(&scenario)?;
        }
        let scenario = Arc::new(scenario);
        let first = arguments.seed.or(scenario.seed).unwrap_or(drawn);
        for seed in (0..arguments.repeat).map(|place| first.wrapping_add(place)) {
            let directory = |out: &PathBuf| {
                if several {
                    out.join(format!("{}-seed-{seed}", scenario.name))
                } else {
                    out.clone()
                }
            };
            let out = arguments.out.as_ref().map(directory);
            jobs.push(Job { scenario: scenario.clone(), seed, out });
        }
    }
    Ok(jobs)
}
