//! Reads the settings of a running member from /proc. Only /proc has all settings, because they may
//! be split across a systemd unit, its environment files and the command line.

use std::fs;
use std::path::{Path, PathBuf};

use clap::{Arg, CommandFactory};
use laconic_common::Failure;

use super::sources::{Environment, effective_settings, find_flag, from_arguments};
use super::supported::Flags;
use super::unsupported;

/// The programs between which a store can move.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Program {
    /// This program.
    Laconic,
    /// etcd 3.4 or later.
    Etcd,
}

/// Flags that were meant for one start, or for the earlier cluster, and are not carried over. A
/// name also stands for all flags that begin with it.
const DROPPED_FLAGS: [&str; 10] = [
    "bump-revision",
    "discovery",
    "force-new-cluster",
    "initial-cluster-state",
    "last-survivor",
    "mark-compacted",
    "restore",
    "skip-hash-check",
    "supervised",
    "wal-dir",
];

/// The settings of the member that runs as the process `pid`, as variables for `program`.
pub fn variables_of(pid: u32, program: Program) -> Result<Environment, Failure> {
    let process = PathBuf::from(format!("/proc/{pid}"));
    let failed = |error| Failure::input(format!("--pid {pid}"), error);
    let words = |name| {
        let content = fs::read(process.join(name)).map_err(failed)?;
        let text = String::from_utf8_lossy(&content);
        Ok::<_, Failure>(Vec::from_iter(text.split_terminator('\0').map(str::to_owned)))
    };
    let base = fs::read_link(process.join("cwd")).map_err(failed)?;
    let variables = words("environ")?;
    let pairs = variables.iter().filter_map(|variable| variable.split_once('='));
    let environment = pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
    let arguments = words("cmdline")?.into_iter().skip(1).skip_while(|word| word == "serve");
    merged_variables(&Vec::from_iter(arguments), &environment, &base, program)
}

/// The settings of a process with these `arguments` and this `environment`, in the directory
/// `base`.
pub fn merged_variables(
    arguments: &[String],
    environment: &Environment,
    base: &Path,
    program: Program,
) -> Result<Environment, Failure> {
    let command = Flags::command();
    let given = from_arguments(arguments, &command)?;
    let mut variables = Environment::new();
    for (name, setting) in effective_settings(given, environment, base, &mut Vec::new())? {
        let plain = name.trim_start_matches("experimental-");
        let flag = find_flag(&command, plain);
        let is_only_ours = flag.and_then(Arg::get_help_heading) == Some("Laconic only");
        // Keep the flags that Laconic ignores, for a migration back to etcd.
        let is_known = flag.is_some() || unsupported::ignored_because(plain).is_some();
        let is_left_behind = DROPPED_FLAGS.iter().any(|start| name.starts_with(start))
            || (is_only_ours && program == Program::Etcd);
        if setting.value.is_empty() || !is_known || is_left_behind {
            continue;
        }
        let kinds = flag.and_then(Arg::get_value_names);
        let is_path = kinds.is_some_and(|kinds| kinds == ["FILE"] || kinds == ["DIR"]);
        let value =
            if is_path { base.join(setting.value).display().to_string() } else { setting.value };
        variables.insert(format!("ETCD_{}", name.to_uppercase().replace('-', "_")), value);
    }
    let name = variables.get("ETCD_NAME").map_or("default", String::as_str);
    let directory = base.join(format!("{name}.etcd")).display().to_string();
    variables.entry("ETCD_DATA_DIR".into()).or_insert(directory);
    Ok(variables)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn moved(arguments: &str, program: Program) -> Vec<String> {
        let arguments = Vec::from_iter(arguments.split(' ').map(str::to_owned));
        let environment = [("ETCD_NAME", "m1"), ("ETCD_PORT", "tcp://x"), ("HOME", "/root")];
        let environment = environment.map(|(name, value)| (name.into(), value.into())).into();
        let variables =
            merged_variables(&arguments, &environment, Path::new("/srv"), program).unwrap();
        variables.iter().map(|(name, value)| format!("{name}={value}")).collect()
    }

    #[test]
    fn settings_move_with_whole_paths_and_without_those_of_one_start() {
        let arguments = "--cert-file pki/a.crt --force-new-cluster --wal-dir=/w --max-wals 3";
        let expected = [
            "ETCD_CERT_FILE=/srv/pki/a.crt",
            "ETCD_DATA_DIR=/srv/m1.etcd",
            "ETCD_MAX_WALS=3",
            "ETCD_NAME=m1",
        ];
        assert_eq!(moved(arguments, Program::Laconic), expected);
    }

    #[test]
    fn etcd_gets_no_setting_that_only_laconic_has() {
        let arguments = "--data-dir=/d --allow-plaintext --name m2";
        assert_eq!(moved(arguments, Program::Etcd), ["ETCD_DATA_DIR=/d", "ETCD_NAME=m2"]);
        assert_eq!(moved(arguments, Program::Laconic)[0], "ETCD_ALLOW_PLAINTEXT=true");
    }
}
