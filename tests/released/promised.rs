//! What the user docs of the latest release show keeps working: command lines, JSON keys, metrics
//! and Rust examples. The files in that release's directory `promised` are frozen. A line may leave
//! them only with an upgrade step in the changelog.

use std::error::Error;
use std::fs;

use serde_json::Value;

use crate::{LATEST, laconic_in, of, read, told, unpack};

#[path = "../../examples/budget.rs"]
mod budget;
#[path = "../../examples/core.rs"]
mod core;
#[path = "../../examples/scenario.rs"]
mod scenario;

/// The lines of a frozen file, without its comments.
fn lines(name: &str) -> Vec<String> {
    let text = read(LATEST, &format!("promised/{name}"));
    text.lines().filter(|line| !line.starts_with('#')).map(str::to_owned).collect()
}

/// The help that the program prints after it has accepted the arguments in `line`.
#[cfg(all(feature = "lab", feature = "serve", feature = "top"))]
fn help(line: &str) -> String {
    told(&Vec::from_iter(line.split(' ').chain(["--help"])))
}

#[test]
fn the_rust_examples_run() -> Result<(), Box<dyn Error>> {
    core::main()?;
    scenario::main()?;
    budget::main()
}

/// The examples of the repository double as the frozen ones. Before you edit one, copy it into
/// `promised`, run that copy above, and change its path in `examples.txt`. Documentation tests
/// run `examples/core-only` and the examples on the library's front page.
#[test]
fn the_rust_examples_are_those_of_the_release() {
    for line in lines("examples.txt") {
        let (checksum, path) = line.split_once(' ').unwrap();
        let mut code = fs::read_to_string(path).unwrap();
        if path == "src/lib.rs" {
            // Only the fenced blocks of the front page are frozen.
            code = code.split("```").skip(1).step_by(2).collect();
        }
        let mut crc = flate2::Crc::new();
        crc.update(code.as_bytes());
        assert_eq!(format!("{:08x}", crc.sum()), checksum, "{path}");
    }
}

#[test]
#[cfg(all(feature = "lab", feature = "serve", feature = "top"))]
fn every_command_line_is_accepted() {
    for line in lines("commands.txt") {
        assert!(help(&line).contains("Usage:"), "{line}");
    }
}

#[test]
#[cfg(all(feature = "lab", feature = "serve", feature = "top"))]
fn every_command_has_its_flags_and_variables() {
    for line in lines("flags.txt") {
        let (command, flags) = line.split_once(':').unwrap();
        let help = help(command);
        let is_in_name = |letter: char| letter.is_alphanumeric() || "-_".contains(letter);
        let words = Vec::from_iter(help.split(|letter| !is_in_name(letter)));
        for flag in flags.split_whitespace() {
            assert!(words.contains(&flag), "{command} {flag}");
        }
    }
}

/// Whether `value` has the nested `keys`. In a list, one element must have them.
fn has(value: &Value, keys: &[&str]) -> bool {
    match (value, keys) {
        (_, []) => true,
        (Value::Array(elements), _) => elements.iter().any(|element| has(element, keys)),
        (_, [key, inner @ ..]) => value.get(key).is_some_and(|value| has(value, inner)),
    }
}

#[test]
#[cfg(feature = "serve")]
#[ignore = "slow"]
fn slow_every_documented_json_key_is_written() {
    let directory = tempfile::tempdir().unwrap();
    let directory = directory.path();
    unpack(&of(LATEST, "boxes"), &directory.join("boxes"));
    for file in fs::read_dir(of(LATEST, "")).unwrap().map(Result::unwrap) {
        if file.file_name() != "boxes" {
            std::os::unix::fs::symlink(file.path(), directory.join(file.file_name())).unwrap();
        }
    }
    let run = |command: &str| laconic_in(directory, &Vec::from_iter(command.split(' '))).stdout;
    run("sim crash.json --seed 1 --profile textbook --out wasteful");

    for paragraph in lines("json-keys.txt").split(String::is_empty) {
        let [command, paths @ ..] = paragraph else { continue };
        let output = run(command);
        let values = serde_json::Deserializer::from_slice(&output).into_iter::<Value>();
        let values = Value::from_iter(values.map(Result::unwrap));
        for path in paths.iter().flat_map(|line| line.split_whitespace()) {
            assert!(has(&values, &Vec::from_iter(path.split('.'))), "{command}: {path}");
        }
    }
}

/// Many families occur only in some clusters. The manual's tables have them all, and
/// `tests/project` checks that those tables are generated from the code.
#[test]
fn every_metric_has_its_type_and_labels() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("run.om").display().to_string();
    told(&["sim", "simple-1", "--seed", "1", "--set", "lifetime=5", "--open-metrics", &file]);
    let samples = fs::read_to_string(file).unwrap();
    let manual = include_str!("../../docs/reference/metrics.md");

    for line in lines("metrics.txt") {
        let [place, name, kind, labels @ ..] = &Vec::from_iter(line.split(' '))[..] else {
            panic!("{line}");
        };
        let row = manual.lines().find(|row| row.starts_with(&format!("| `{name}` | {kind} |")));
        let cell = row.and_then(|row| row.split('|').nth(3)).expect(&line);
        assert!(labels.iter().all(|label| cell.contains(&format!("`{label}`"))), "{line}");

        let start =
            if *kind == "histogram" { format!("{name}_sum{{") } else { format!("{name}{{") };
        assert!(*place != "sim" || samples.lines().any(|it| it.starts_with(&start)), "{line}");
    }
}
