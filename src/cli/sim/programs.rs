//! Runs many programs and compares them in one table, for course instructors.

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

use laconic_budget::{self as budget, html, markdown, page};
use laconic_import::symptoms::SymptomKind;
use laconic_util::blocks::{Block, Table, csv_line};
use laconic_util::interrupt;
use laconic_util::terminal::text;
use laconic_util::text_file::printable;
use laconic_util::words::failed_check;
use rustix::fs::{Access, access};

use super::arguments::{Job, SimArguments};
use super::engines::{Done, Engine};
use crate::cli::failure::{ExitStatus, Failure};
use crate::cli::output::{complain, print, print_styled, write};

/// The executable names that the course requires.
const USUAL_NAMES: [&str; 2] = ["4730kvstore", "3700kvstore"];

/// The columns of the table.
const HEAD: [&str; 7] =
    ["program", "scenario", "verdict", "what to fix first", "messages", "per put", "median ms"];

/// A program to run.
struct Program {
    name: String,
    path: PathBuf,
}

/// Runs all `jobs` with each program, and prints one table.
pub fn run(arguments: &SimArguments, jobs: &[Job]) -> Result<ExitStatus, Failure> {
    let programs = programs(&arguments.replicas)?;
    interrupt::watch().map_err(Failure::environment)?;
    let mut rows = Vec::new();
    let mut pages = Vec::new();
    let mut all_passed = true;
    let mut unwritten = None;
    for program in &programs {
        for job in jobs {
            if interrupt::seen() {
                break;
            }
            let file =
                format!("{:02}-{}-{}", rows.len() + 1, plain(&program.name), job.scenario.name);
            let done = run_one(arguments, program, job, &file);
            let row = match &done {
                Ok(done) => row(program, job, done),
                Err(failure) => {
                    let verdict = format!("not run: {}", failure.message);
                    let mut row = vec![program.name.clone(), job.scenario.name.clone(), verdict];
                    row.resize(HEAD.len(), "-".to_owned());
                    row
                }
            };
            all_passed &= done.as_ref().is_ok_and(|done| done.outcome.passed);
            complain(format!("{} in {}: {}", row[0], row[1], row[2]));
            let report = done.as_ref().ok().and_then(|done| done.budget.as_ref());
            let page = arguments.out.as_ref().zip(report).map(|(out, report)| {
                let name = format!("{file}.html");
                write(&out.join(&name), &html(std::slice::from_ref(report)))?;
                Ok(name)
            });
            // The other programs still have their rows and pages.
            pages.push(page.and_then(|page| written(page, &mut unwritten)));
            rows.push(row);
        }
    }
    let table = Table { head: HEAD.to_vec(), rows, left: 4, bars: None };
    print_styled(&text(&[Block::Table(table.clone())]))?;
    if let Some(out) = &arguments.out
        && written(keep(out, &table, &pages), &mut unwritten).is_some()
    {
        let page = out.join("index.html");
        print(&format!("Written: {}, with table.csv and table.md\n", page.display()))?;
    }
    if let Some(failure) = unwritten {
        return Err(failure);
    }
    Ok(if interrupt::seen() {
        ExitStatus::Interrupted
    } else if all_passed {
        ExitStatus::Good
    } else {
        ExitStatus::CheckFailed
    })
}

/// Returns the value of `result`. On failure, keeps the first error in `unwritten`.
fn written<T>(result: Result<T, Failure>, unwritten: &mut Option<Failure>) -> Option<T> {
    match result {
        Ok(value) => Some(value),
        Err(failure) => {
            unwritten.get_or_insert(failure);
            None
        }
    }
}

fn run_one(
    arguments: &SimArguments,
    program: &Program,
    job: &Job,
    file: &str,
) -> Result<Done, Failure> {
    let arguments = SimArguments { replica: Some(program.path.clone()), ..arguments.clone() };
    let out = arguments.out.as_ref().map(|out| out.join(file));
    Engine::new(&arguments, true)?.run(&Job { out, ..job.clone() })
}

fn row(program: &Program, job: &Job, done: &Done) -> Vec<String> {
    let outcome = &done.outcome;
    let failed = outcome.conclusion.checks.iter().filter(|check| !check.passed);
    let failed: Vec<&str> = failed.map(|check| failed_check(check.name)).collect();
    let verdict = match (done.is_interrupted(), failed.first()) {
        (true, _) => "interrupted".to_owned(),
        (false, None) => "passed".to_owned(),
        (false, Some(first)) if outcome.failed_by_chance_alone => {
            format!("failed by chance, on this seed every program would: {first}")
        }
        (false, Some(first)) if failed.len() == 1 => format!("failed: {first}"),
        (false, Some(first)) => format!("failed: {first}, and {} more", failed.len() - 1),
    };
    let messages = outcome.messages.counted;
    let puts = outcome.conclusion.counts.acknowledged_puts;
    let per_put =
        if puts > 0 { format!("{:.2}", messages as f64 / puts as f64) } else { "-".into() };
    let median = outcome.conclusion.median_latency;
    let median = median.map_or("-".to_owned(), |median| format!("{:.1}", median.0 as f64 / 1e3));
    let symptoms = done.budget.iter().filter_map(|report| report.program.as_ref());
    let first = symptoms.flat_map(|program| &program.symptoms).next();
    let is_checked = done.budget.is_some() && outcome.passed;
    let otherwise = if is_checked { "nothing found" } else { "unknown" };
    let first = first.map_or(otherwise.to_owned(), |symptom| match symptom.disease {
        // The error is more useful than the generic title.
        SymptomKind::Failed | SymptomKind::Exited | SymptomKind::FailedCheck => {
            symptom.example.first().unwrap_or(&symptom.what).clone()
        }
        disease => disease.title().to_owned(),
    });
    let scenario = job.scenario.name.clone();
    vec![program.name.clone(), scenario, verdict, first, messages.to_string(), per_put, median]
}

/// Writes the table as a page with links, as CSV and as Markdown.
fn keep(out: &Path, table: &Table, pages: &[Option<String>]) -> Result<(), Failure> {
    let blocks = [Block::Table(table.clone())];
    let mut index = page("Programs", &[], &blocks);
    for (row, page) in table.rows.iter().zip(pages) {
        if let Some(page) = page {
            let name = budget::escaped(&row[0]);
            let cell = format!("<td class=\"text\">{name}</td>");
            let linked = format!("<td class=\"text\"><a href=\"{page}\">{name}</a></td>");
            index = index.replacen(&cell, &linked, 1);
        }
    }
    write(&out.join("index.html"), &index)?;
    write(&out.join("table.md"), &markdown(&blocks))?;
    let head: Vec<String> = table.head.iter().map(|&cell| cell.to_owned()).collect();
    let lines = std::iter::once(&head).chain(&table.rows).map(|row| csv_line(row));
    write(&out.join("table.csv"), &lines.collect::<String>())
}

/// A portable file name.
fn plain(name: &str) -> String {
    let plain = |letter: char| if letter.is_ascii_alphanumeric() { letter } else { '-' };
    name.chars().take(40).map(plain).collect()
}

/// Finds the programs in these files and directories: executables, and subdirectories that contain
/// a program with the usual name. A program without execute permission is included, so that its row
/// shows the error.
fn programs(paths: &[PathBuf]) -> Result<Vec<Program>, Failure> {
    let mut programs = Vec::new();
    for path in paths {
        if !path.is_dir() {
            programs.push(program(path));
            continue;
        }
        let wrong = |error| Failure::input_at(path, error);
        let entries: Result<Vec<PathBuf>, _> =
            std::fs::read_dir(path).map_err(wrong)?.map(|entry| entry.map(|e| e.path())).collect();
        let mut entries = entries.map_err(wrong)?;
        entries.sort();
        let before = programs.len();
        for entry in entries {
            let inner = USUAL_NAMES.map(|name| entry.join(name));
            let found = inner.into_iter().chain([entry]).find(|path| is_program(path));
            programs.extend(found.as_deref().map(program));
        }
        if programs.len() == before {
            let words = "holds no program: a file that can be executed (chmod +x), or a directory \
                         with a 4730kvstore";
            return Err(Failure::input_at(path, words));
        }
    }
    name_apart(&mut programs);
    Ok(programs)
}

fn is_program(path: &Path) -> bool {
    let is_usual =
        path.file_name().is_some_and(|name| USUAL_NAMES.iter().any(|usual| name == *usual));
    let has_runner = || {
        let mut start = [0; 2];
        File::open(path).and_then(|mut file| file.read_exact(&mut start)).is_ok() && start == *b"#!"
    };
    path.is_file() && (access(path, Access::EXEC_OK).is_ok() || is_usual || has_runner())
}

/// Programs with the same name are named after their directories.
fn name_apart(programs: &mut [Program]) {
    let names: Vec<String> = programs.iter().map(|program| program.name.clone()).collect();
    for program in programs {
        let is_shared = names.iter().filter(|name| **name == program.name).count() > 1;
        let directory = program.path.parent().and_then(Path::file_name).filter(|_| is_shared);
        if let Some(directory) = directory {
            program.name = printable(&directory.to_string_lossy());
        }
    }
}

/// A program with the usual name is named after its directory.
fn program(path: &Path) -> Program {
    let name = |path: &Path| path.file_name().map(|name| name.to_string_lossy().into_owned());
    let own = name(path).unwrap_or_default();
    let is_usual = USUAL_NAMES.contains(&own.as_str());
    let directory = path.parent().and_then(name).filter(|_| is_usual);
    Program { name: printable(&directory.unwrap_or(own)), path: path.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn programs_of_one_name_are_called_as_their_directories() {
        let paths = ["class/ada/raft.py", "class/bob/raft.py", "class/cyd.py"].map(PathBuf::from);
        let found = programs(&paths).ok().unwrap();
        let names: Vec<&str> = found.iter().map(|program| program.name.as_str()).collect();
        assert_eq!(names, ["ada", "bob", "cyd.py"]);
    }

    #[test]
    fn programs_are_found_in_directories_and_called_as_people_know_them() {
        use std::os::unix::fs::PermissionsExt;
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name);
        std::fs::create_dir(path("ada")).unwrap();
        for name in ["ada/4730kvstore", "bob.py", "notes.txt"] {
            std::fs::write(path(name), "").unwrap();
            let mode = if name == "notes.txt" { 0o644 } else { 0o755 };
            std::fs::set_permissions(path(name), PermissionsExt::from_mode(mode)).unwrap();
        }
        let found = programs(&[directory.path().to_owned(), path("notes.txt")]).ok().unwrap();
        let names: Vec<&str> = found.iter().map(|program| program.name.as_str()).collect();
        assert_eq!(names, ["ada", "bob.py", "notes.txt"]);
        // Without the permission it has a row that says what to do.
        std::fs::create_dir(path("cyd")).unwrap();
        std::fs::write(path("cyd/4730kvstore"), "").unwrap();
        std::fs::write(path("dan.py"), "#!/usr/bin/env python3\n").unwrap();
        let found = programs(&[directory.path().to_owned()]).ok().unwrap();
        let names: Vec<&str> = found.iter().map(|program| program.name.as_str()).collect();
        assert_eq!(names, ["ada", "bob.py", "cyd", "dan.py"]);
        std::fs::create_dir(path("empty")).unwrap();
        assert!(programs(&[path("empty")]).err().unwrap().message.contains("holds no program"));
    }
}
