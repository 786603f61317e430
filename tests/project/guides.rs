//! The commands of the tutorial and of the guides work when they are pasted in order, and print
//! what the page shows. `tests/serve/` does the same for the README and the operator's guides.
//!
//! The words after a block's opening fence say what is done with it:
//!
//! | block | meaning |
//! | --- | --- |
//! | `sh` | is always run |
//! | `sh slow` | takes real time or needs further tools, and is run by `.ci/run guides` |
//! | `sh manual` | needs something that no test has, such as Docker or the reader's own files |
//! | `text` | each line except `...` must be in the output of the `sh` block before it |
//! | `text varies` | is the output of one real run, and is not compared |

use std::os::unix::fs::symlink;
use std::process::Command;
use std::{env, fs};

use crate::{PROGRAM, read, root};

const PAGES: [&str; 6] = [
    "docs/tutorial.md",
    "docs/guides/simulate-and-trace.md",
    "docs/guides/profile-and-tune.md",
    "docs/guides/grafana.md",
    "docs/guides/course.md",
    "docs/guides/other-programs.md",
];

/// The script prints this line after each block.
const SEPARATOR: &str = "-- end of block --";

/// On a busy machine, these commands work but report slow requests or an exceeded budget.
const VERDICTS: [&str; 2] = ["1 laconic doctor ", "3 laconic budget --endpoints "];

#[derive(Clone, Copy, PartialEq)]
enum Blocks {
    Quick,
    AlsoSlow,
}

/// A block of commands, and the lines that the page shows as its output.
struct Step<'a> {
    commands: &'a str,
    shown: Vec<&'a str>,
}

fn steps(page: &str, blocks: Blocks) -> Vec<Step<'_>> {
    let (mut steps, mut is_run) = (Vec::<Step>::new(), false);
    for block in page.split("```").skip(1).step_by(2) {
        let (kind, text) = block.split_once('\n').unwrap();
        match kind {
            "sh" | "sh slow" | "sh manual" => {
                is_run = kind == "sh" || (kind == "sh slow" && blocks == Blocks::AlsoSlow);
                steps.extend(is_run.then_some(Step { commands: text, shown: Vec::new() }));
            }
            "text" if is_run => {
                let lines = text.lines().filter(|line| line.trim() != "...");
                steps.last_mut().unwrap().shown.extend(lines);
            }
            "text" | "text varies" | "json" | "toml" | "yaml" | "promql" => {}
            _ => panic!("a block of the unknown kind {kind:?}: {text}"),
        }
    }
    steps
}

/// Runs `script` in a new directory that stands in for the repository's root. Returns its output,
/// and the status and text of each command that failed.
fn run(script: &str, blocks: Blocks) -> (String, String) {
    let directory = tempfile::tempdir().unwrap();
    let path = |name| directory.path().join(name);
    for name in ["laconic", "4730kvstore"] {
        symlink(PROGRAM, path(name)).unwrap();
    }
    for name in ["scenarios", "tests"] {
        symlink(root().join(name), path(name)).unwrap();
    }
    let mut bash = Command::new("bash");
    let mut setup = String::new();
    if blocks == Blocks::AlsoSlow {
        // The namespaces free the usual ports, and end all processes with the script.
        bash = Command::new("unshare");
        bash.args(["--map-root-user", "--net", "--pid", "--fork", "--mount-proc", "bash"]);
        setup = format!("ip link set lo up; cp -r '{}/dashboards' .", root().display());
    }
    let trap = r#"trap 'echo "$? $BASH_COMMAND" >>failed' ERR"#;
    bash.arg("-c").arg(format!("exec >output 2>&1; : >failed; {trap}\n{setup}\n{script}"));
    bash.env("PATH", format!("{}:{}", directory.path().display(), env::var("PATH").unwrap()));
    assert!(bash.env("COLUMNS", "80").current_dir(&directory).status().unwrap().success());
    (fs::read_to_string(path("output")).unwrap(), fs::read_to_string(path("failed")).unwrap())
}

fn check(name: &str, blocks: Blocks) {
    let page = read(name);
    let steps = steps(&page, blocks);
    let script = steps.iter().map(|step| format!("{}echo {SEPARATOR}\n", step.commands));
    let (output, failed) = run(&String::from_iter(script), blocks);
    let is_verdict = |line: &str| VERDICTS.iter().any(|verdict| line.starts_with(verdict));
    assert!(failed.lines().all(is_verdict), "{name}: these failed:\n{failed}\n{output}");
    assert_eq!(output.matches(SEPARATOR).count(), steps.len(), "{name}: {output}");
    for (step, printed) in steps.iter().zip(output.split(SEPARATOR)) {
        for line in &step.shown {
            assert!(printed.contains(line), "{name} shows\n{line}\nbut it is not in\n{printed}");
        }
    }
}

#[test]
fn the_quick_commands_print_what_is_shown() {
    for page in PAGES {
        check(page, Blocks::Quick);
    }
}

#[test]
#[ignore = "takes minutes, and needs etcdctl, Prometheus and namespaces"]
fn all_commands_work_in_order() {
    for page in PAGES {
        check(page, Blocks::AlsoSlow);
    }
}
