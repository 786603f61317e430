//! Reads the settings from the command line, the variables and the configuration file.

use std::collections::BTreeMap;
use std::path::Path;

use clap::{Arg, Command, CommandFactory, Parser};
use laconic_common::Failure;
use laconic_util::text_file;
use yaml_rust2::{Yaml, YamlLoader};

use super::profile::Profile;
use super::supported::{ETCD_VERSION, Flags};
use super::unsupported;

/// A flag's value, and the place where the operator wrote it.
pub(super) struct Setting {
    pub value: String,
    /// The flag, the variable, or the file and its key that gave the value. Error messages name it.
    source: String,
}

/// Settings by the name of their flag, without dashes.
pub(super) type Settings = BTreeMap<String, Setting>;

/// Environment variables by their name.
pub type Environment = BTreeMap<String, String>;

/// The action that the command line asks for.
pub enum Invocation {
    /// Print this help or version.
    Print(String),
    /// Run a member.
    Serve {
        /// The member's settings.
        flags: Box<Flags>,
        /// A line for each setting that is ignored.
        warnings: Vec<String>,
    },
}

/// The variables of this process.
pub fn environment() -> Environment {
    let variables = std::env::vars_os().filter_map(|(name, value)| {
        Some((name.into_string().ok()?, value.to_string_lossy().into_owned()))
    });
    variables.collect()
}

/// Combines all sources as etcd does: a flag overrides a variable, and a file replaces both.
pub fn read(arguments: &[String], environment: &Environment) -> Result<Invocation, Failure> {
    let mut command = Flags::command();
    let given = from_arguments(arguments, &command)?;
    if given.contains_key("help") || given.contains_key("h") {
        return Ok(Invocation::Print(command.render_help().to_string()));
    }
    if given.contains_key("version") {
        let own = env!("CARGO_PKG_VERSION");
        return Ok(Invocation::Print(format!("etcd Version: {ETCD_VERSION}\nLaconic {own}\n")));
    }
    let mut warnings = Vec::new();
    let settings = effective_settings(given, environment, Path::new(""), &mut warnings)?;
    let supported = supported_arguments(&settings, &command, &mut warnings)?;
    let mut flags = Flags::try_parse_from(supported).map_err(|error| as_one_line(&error))?;
    flags.adopt_listed_peer_urls();
    if flags.enable_distributed_tracing && flags.collector().is_none() {
        flags.enable_distributed_tracing = false;
        let rule = "must be HOST:PORT, without TLS";
        warnings.push(format!("no spans are exported: --distributed-tracing-address {rule}"));
    }
    if flags.profile.is_none()
        && let Some(name) = environment.get("LACONIC_PROFILE").filter(|name| !name.is_empty())
    {
        // An unknown profile is only a warning, because the replica for the course's simulator
        // reads the same variable and has other profiles.
        match Profile::load(name) {
            Ok(profile) => flags.profile = Some(profile),
            Err(cause) => warnings.push(format!("LACONIC_PROFILE is ignored: {cause}")),
        }
    }
    Ok(Invocation::Serve { flags: Box::new(flags), warnings })
}

/// The effective settings of a process that runs in the directory `base`.
pub(super) fn effective_settings(
    mut given: Settings,
    environment: &Environment,
    base: &Path,
    warnings: &mut Vec<String>,
) -> Result<Settings, Failure> {
    // `--check` says what to do with the other settings, so a configuration file does not replace
    // it.
    let check = given.remove_entry("check");
    let mut settings = from_environment(environment);
    settings.extend(given);
    // Our systemd unit sets `--marker-file`, so a configuration file does not replace it.
    let marker = settings.remove_entry("marker-file");
    if let Some(file) = settings.remove("config-file").filter(|file| !file.value.is_empty()) {
        for Setting { source, .. } in settings.values() {
            warnings.push(format!("{source} is ignored: --config-file replaces it"));
        }
        settings = from_file(&base.join(file.value))?;
    }
    if let Some((name, setting)) = marker {
        settings.entry(name).or_insert(setting);
    }
    settings.extend(check);
    Ok(settings)
}

/// The supported settings as arguments for clap. Each other one gets a warning or an error.
fn supported_arguments(
    settings: &Settings,
    command: &Command,
    warnings: &mut Vec<String>,
) -> Result<Vec<String>, Failure> {
    let mut arguments = Vec::new();
    for (name, Setting { value, source }) in settings {
        // Templates leave the values empty that should keep their default.
        if value.is_empty() {
            continue;
        }
        let name = name.trim_start_matches("experimental-");
        if let Some(flag) = find_flag(command, name) {
            if flag.get_value_delimiter().is_some() {
                let items = value.split(',').map(str::trim).filter(|item| !item.is_empty());
                arguments.extend(items.map(|item| format!("--{name}={item}")));
            } else {
                arguments.push(format!("--{name}={value}"));
            }
        } else if let Some(alternative) = unsupported::alternative(name) {
            let is_off = ["false", "off", "0"].contains(&value.to_lowercase().as_str());
            if !is_off {
                return Err(Failure::Input(format!("{source} is not supported: {alternative}")));
            }
        } else if let Some(reason) = unsupported::ignored_because(name) {
            warnings.push(format!("{source} is ignored: {reason}"));
        } else if source.starts_with("--") {
            return Err(Failure::input(source, "unknown flag; `laconic serve --help` lists all"));
        } else {
            // Container platforms set variables of their own, and etcd skips unknown keys.
            warnings.push(format!("{source} is ignored: there is no such flag"));
        }
    }
    Ok(arguments)
}

pub(super) fn find_flag<'a>(command: &'a Command, name: &str) -> Option<&'a Arg> {
    command.get_arguments().find(|flag| flag.get_long() == Some(name))
}

/// Keeps only the first paragraph of clap's error. The others are about a command line that the
/// operator never typed.
fn as_one_line(error: &clap::Error) -> Failure {
    let text = error.to_string();
    let first = text.split("\n\n").next().unwrap_or_default().trim_start_matches("error:");
    Failure::Input(first.split_whitespace().collect::<Vec<_>>().join(" "))
}

/// Reads flags as Go does: with one or two dashes, and with `true` for a switch without a value.
pub(super) fn from_arguments(arguments: &[String], command: &Command) -> Result<Settings, Failure> {
    // A negative number is a value.
    let is_flag = |word: &str| word.starts_with('-') && word.parse::<i64>().is_err();
    let is_switch = |flag: &Arg| flag.get_value_names().is_some_and(|names| names == ["BOOL"]);
    let needs_value = |name: &str| {
        name == "config-file" || find_flag(command, name).is_some_and(|flag| !is_switch(flag))
    };
    let mut settings = Settings::new();
    let mut words = arguments.iter().peekable();
    while let Some(word) = words.next() {
        if !is_flag(word) {
            return Err(Failure::input(word, "expected a flag such as --name"));
        }
        let flag = word.trim_start_matches('-');
        let (name, value) = if let Some(pair) = flag.split_once('=') {
            pair
        } else if let Some(value) = words.next_if(|next| !is_flag(next)) {
            (flag, value.as_str())
        } else if needs_value(flag) {
            return Err(Failure::input(word, "needs a value"));
        } else {
            (flag, "true")
        };
        let setting = Setting { value: value.to_owned(), source: format!("--{name}") };
        settings.insert(name.to_owned(), setting);
    }
    Ok(settings)
}

fn from_environment(environment: &Environment) -> Settings {
    let settings = environment.iter().filter_map(|(variable, value)| {
        let name = variable.strip_prefix("ETCD_")?.to_lowercase().replace('_', "-");
        Some((name, Setting { value: value.clone(), source: variable.clone() }))
    });
    settings.collect()
}

fn from_file(path: &Path) -> Result<Settings, Failure> {
    let file = path.display();
    let content = text_file::read(path).map_err(|error| Failure::input(&file, error))?;
    let documents =
        YamlLoader::load_from_str(&content).map_err(|error| Failure::input(&file, error))?;
    let Some(top) = documents.first().and_then(Yaml::as_hash) else {
        return Err(Failure::input(&file, "must have lines such as `name: m1`"));
    };
    let mut entries = Vec::new();
    for (key, value) in top {
        let key = text(key).unwrap_or_default();
        let Some(prefix) = section_prefix(&key) else {
            entries.push((key, value));
            continue;
        };
        for (key, value) in value.as_hash().into_iter().flatten() {
            entries.push((flag_in_section(prefix, &text(key).unwrap_or_default()), value));
        }
    }
    let mut settings = Settings::new();
    for (name, value) in entries {
        let source = format!("{file}: {name}");
        let Some(value) = text(value) else {
            return Err(Failure::input(source, "must be a value or a list"));
        };
        settings.insert(name, Setting { value, source });
    }
    Ok(settings)
}

/// How the flags in a section of the file begin; `None` if `key` is not a section.
fn section_prefix(key: &str) -> Option<&'static str> {
    match key {
        "client-transport-security" => Some(""),
        "peer-transport-security" => Some("peer-"),
        "socket-options" => Some("socket-"),
        "discovery-config" => Some("discovery-"),
        _ => None,
    }
}

/// The flag for `key` in the section with this `prefix`. A few keys differ from their flags.
fn flag_in_section(prefix: &str, key: &str) -> String {
    match (prefix, key) {
        ("", "allowed-cn" | "allowed-hostname") => format!("client-cert-{key}"),
        ("peer-", "allowed-cn" | "allowed-hostname") => format!("peer-cert-{key}"),
        ("", "crl-file") => "client-crl-file".to_owned(),
        _ => format!("{prefix}{}", key.trim_start_matches("discovery-")),
    }
}

/// `value` as it would be written on the command line; `None` if it has keys of its own.
fn text(value: &Yaml) -> Option<String> {
    match value {
        Yaml::String(text) | Yaml::Real(text) => Some(text.clone()),
        Yaml::Integer(number) => Some(number.to_string()),
        Yaml::Boolean(is_on) => Some(is_on.to_string()),
        Yaml::Array(items) => Some(items.iter().map(text).collect::<Option<Vec<_>>>()?.join(",")),
        Yaml::Null => Some(String::new()),
        Yaml::Hash(pairs) if pairs.is_empty() => Some(String::new()),
        _ => None,
    }
}
