//! Shell integration (completions, man pages, opening a browser, progress bars) and imperfect input
//! (hand-written files, programs that cannot start).

use std::fs::{self, File, OpenOptions};
use std::io::Read;
use std::os::fd::OwnedFd;
use std::os::unix::fs::PermissionsExt;
use std::process::Stdio;

use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};

use crate::workdir::{Done, Workdir, wait_until};

#[test]
fn shells_complete_every_command() {
    let workdir = Workdir::new();
    for shell in ["bash", "zsh", "fish", "elvish", "powershell"] {
        let done = workdir.run_cleanly(&format!("completions {shell}"));
        for word in ["postmortem", "calibrate", "repeat", "verify"] {
            assert!(done.out.contains(word), "{shell}: no {word}");
        }
    }
    assert_eq!(workdir.run("completions tcsh").status, 2);
}

#[test]
fn the_manual_has_a_page_a_command_with_its_flags() {
    let workdir = Workdir::new();
    let done = workdir.run("man share/man1");
    assert_eq!((done.status, done.out.as_str(), done.err.as_str()), (0, "", ""));
    let page = |name: &str| workdir.read(&format!("share/man1/{name}.1"));
    assert!(page("laconic").contains("laconic\\-sim(1)"));
    assert!(page("laconic-sim").contains("\\-\\-open\\-metrics"));
    assert!(page("laconic-sim").contains("Exit status: 0 success"));
    assert!(page("laconic-budget-diff").contains("second run"));
    workdir.write("file", "");
    workdir.run("man file").assert_refused(4, &["laconic: file: ", "exists"]);
}

/// A program takes the place of the user's browser: it notes which page it is given. The `command`
/// ends with the flag that names the page.
fn check_page_opens(command: &str) {
    let workdir = Workdir::new();
    let name = if cfg!(target_os = "macos") { "open" } else { "xdg-open" };
    let opener = "#!/bin/sh\necho \"$1\" > opened.draft\nmv opened.draft opened\n";
    workdir.write_program(&format!("bin/{name}"), opener);
    let run = |words: &str, path: &str| {
        let path = format!("{}/{path}:/usr/bin:/bin", workdir.path().display());
        let path = if words.contains("none") { "nowhere".to_owned() } else { path };
        Done::of(workdir.command(words).env("PATH", path).output().unwrap())
    };
    let opened = || {
        let file = workdir.join("opened");
        wait_until("something is opened", || file.exists());
        let text = fs::read_to_string(&file).unwrap();
        fs::remove_file(&file).unwrap();
        text
    };
    assert_eq!(workdir.run("sim simple-1 --seed 1 --set requests=0 --out run").status, 0);
    let done = run(&format!("{command} page.html --open"), "bin");
    assert_eq!((done.status, done.err.as_str()), (0, ""));
    assert_eq!(opened(), "page.html\n");

    let done = run(&format!("{command} none.html --open"), "");
    assert_eq!((done.status, done.err.lines().count()), (0, 1), "{done:?}");
    let line = format!(
        "laconic: --open: {name}: No such file or directory (os error 2); the page is none.html\n"
    );
    assert_eq!(done.err, line);
    assert!(workdir.join("none.html").exists());
}

#[test]
fn a_page_opens_in_the_program_that_the_user_has_and_is_there_without_one() {
    check_page_opens("budget run --seeds 0 --format html --output");
}

#[test]
#[ignore = "slow"]
fn slow_the_page_of_a_simulation_opens_too() {
    // `--report` searches for advice.
    check_page_opens("sim simple-1 --seed 1 --set requests=0 --report");
}

/// The progress bar is shown on a terminal, and nowhere else.
#[test]
fn a_terminal_shows_how_many_of_the_runs_are_over() {
    let workdir = Workdir::new();
    let user = openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY).unwrap();
    grantpt(&user).unwrap();
    unlockpt(&user).unwrap();
    let name = ptsname(&user, Vec::new()).unwrap().into_string().unwrap();
    let terminal = OpenOptions::new().read(true).write(true).open(name).unwrap();
    let mut command = workdir.command("sim simple-1 --repeat 10 --set requests=50 --seed 1");
    command.stdout(Stdio::piped()).stderr(Stdio::from(OwnedFd::from(terminal)));
    let child = command.spawn().unwrap();
    // Dropping the command closes this process's last copy of the terminal.
    drop(command);
    let reader = std::thread::spawn(move || {
        let mut seen = Vec::new();
        // When the other side closes the terminal at the end, the reader gets an error.
        let _ = File::from(user).read_to_end(&mut seen);
        String::from_utf8_lossy(&seen).into_owned()
    });
    let output = child.wait_with_output().unwrap();
    let out = String::from_utf8(output.stdout).unwrap();
    assert!(output.status.success(), "{out}");
    assert!(out.ends_with("out of 10 runs\n") && !out.contains("left"), "{out}");
    let seen = reader.join().unwrap();
    assert!(seen.contains("/10 runs, "), "{seen:?}");
    assert_eq!(workdir.run("sim simple-1 --repeat 3 --seed 1").err, "");
}

#[test]
fn a_program_that_cannot_be_started_is_told_with_what_to_do() {
    let workdir = Workdir::new();
    let refused = |text: Option<&str>, mode: u32, words: &[&str]| {
        if let Some(text) = text {
            workdir.write("replica", text);
            let mode = fs::Permissions::from_mode(mode);
            fs::set_permissions(workdir.join("replica"), mode).unwrap();
        }
        let refused = workdir.run("sim simple-2 --real --replica ./replica");
        refused.assert_refused(4, &[&["replica: cannot be launched: "], words].concat());
    };
    refused(None, 0, &["there is no such file", "--replica ./4730kvstore"]);
    refused(Some("#!/bin/sh\n"), 0o644, &["chmod +x ./replica"]);
    // macOS may give such a file to the shell.
    #[cfg(target_os = "linux")]
    refused(Some("import json\n"), 0o755, &["no #! line", "#!/usr/bin/env python3"]);
    refused(Some("#!/bin/sh\r\n"), 0o755, &["Windows line endings"]);
    refused(Some("#!/no/python\n"), 0o755, &["its first line names /no/python"]);
}

/// Runs our own replica as a foreign program, so its causes are inferred.
#[test]
fn another_program_has_a_report_and_a_trace() {
    let workdir = Workdir::new();
    let program = format!("#!/bin/sh\nexec {} replica \"$@\"\n", env!("CARGO_BIN_EXE_laconic"));
    workdir.write_program("any", program);
    let short = scenario_with(r#""lifetime": 5, "replicas": 3, "requests": 60, "mix": 0.5"#);
    workdir.write("short.json", short);
    let told = workdir.run(
        "sim short.json --seed 1 --real --replica ./any --report x.html --trace x.json --out run",
    );
    assert!(told.out.contains("Messages per commit"), "{told:?}");
    assert!(told.out.contains("Written: run"), "{told:?}");
    assert!(workdir.read("x.html").contains("Confidence in the causes"));
    assert!(workdir.read("x.json").contains("replicate"));
    let lexicon = workdir.run("lexicon suggest run").out;
    assert!(lexicon.contains("kind = \"append_reply\""), "{lexicon}");
}

/// A scenario that lasts five seconds, with these keys.
fn scenario_with(keys: &str) -> String {
    format!(
        r#"{{{keys}, "start_wait": 1, "tests": {{"benchmarks": {{
        "total_msgs": [900, 2000, 5000], "failures": [0, 1, 50],
        "duplicates": [0, 2, 50], "median_latency": [0.0004, 0.002, 0.05]}}}}}}"#
    )
}

#[test]
fn files_are_read_as_people_type_and_save_them() {
    let workdir = Workdir::new();
    let plain = scenario_with(r#""lifetime": 5, "replicas": 5, "requests": 50, "mix": 0.2"#);
    let told = |text: &[u8]| {
        workdir.write("mine.json", text);
        let done = workdir.run_cleanly("sim mine.json --seed 1 --json");
        done.out
    };
    let expected = told(plain.as_bytes());
    let typed = r#""lifetime": 5.0, "replicas": "5", "requests": "50", "mix": "0.2""#;
    assert_eq!(told(scenario_with(typed).as_bytes()), expected);
    let utf_16: Vec<u8> =
        format!("\u{feff}{plain}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    assert_eq!(told(&utf_16), expected);
    workdir
        .write("mine.toml", b"base = \"course\"\n# f\xfcr das \xdcbungsnetz\nlinger_us = 2000\n");
    let run = || workdir.run("sim simple-1 --profile mine.toml");
    run().assert_refused(2, &["mine.toml: line 2: ", "Windows-1252", "save it as UTF-8"]);
    workdir.write("mine.toml", "base = \"course\"\nlinger_us = 2ms\n");
    run().assert_refused(2, &["mine.toml:2: linger_us takes microseconds: 2000"]);
}

fn check_idle_cluster(flags: &str) {
    let workdir = Workdir::new();
    workdir.write("idle.json", scenario_with(r#""lifetime": 10, "replicas": 5, "requests": 0"#));
    let done = workdir.run_cleanly(&format!("sim idle.json --seed 1 {flags}"));
    assert!(done.out.contains("Idle messages per second"), "{}", done.out);
}

#[test]
fn without_requests_an_idle_cluster_shows_what_it_says() {
    check_idle_cluster("");
}

#[test]
#[ignore = "slow"]
fn slow_without_requests_an_idle_cluster_gets_a_page() {
    check_idle_cluster("--report idle.html");
}
