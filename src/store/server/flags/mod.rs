//! Reads etcd's flags, `ETCD_*` variables and configuration file.

mod supported;
mod unsupported;
mod url;

use std::collections::BTreeMap;
use std::path::Path;

use clap::{Arg, CommandFactory, Parser};
use laconic_store_budget::Profile;
use laconic_util::text_file;
use yaml_rust2::{Yaml, YamlLoader};

use crate::failure::Failure;

pub use supported::{ETCD_MINOR_VERSION, ETCD_VERSION, Flags};
pub use url::{Url, sorted};

/// A value, and the place where the operator wrote it.
struct Given {
    value: String,
    place: String,
}

type Values = BTreeMap<String, Given>;

/// What the command line asks for.
pub enum Invocation {
    Print(String),
    /// Run a member, after logging these warnings.
    Serve(Box<Flags>, Vec<String>),
}

pub fn read(arguments: &[String]) -> Result<Invocation, Failure> {
    let flags = from_arguments(arguments)?;
    let mut command = Flags::command();
    if flags.contains_key("help") || flags.contains_key("h") {
        return Ok(Invocation::Print(command.render_help().to_string()));
    }
    if flags.contains_key("version") {
        return Ok(Invocation::Print(format!(
            "etcd Version: {ETCD_VERSION}\nLaconic {}\n",
            env!("CARGO_PKG_VERSION")
        )));
    }
    let (mut values, mut warnings, mut accepted) = (from_environment(), Vec::new(), Vec::new());
    values.extend(flags);
    if let Some(file) = values.remove("config-file").filter(|file| !file.value.is_empty()) {
        warnings.extend(
            values
                .values()
                .map(|given| format!("{} is ignored: --config-file replaces it", given.place)),
        );
        values = from_file(Path::new(&file.value))?;
    }
    for (name, Given { value, place }) in values.iter().filter(|(_, given)| !given.value.is_empty())
    {
        let name = name.trim_start_matches("experimental-");
        if let Some(flag) = command.get_arguments().find(|flag| flag.get_long() == Some(name)) {
            let items = value.split(',').map(str::trim).filter(|item| !item.is_empty());
            match flag.get_value_delimiter() {
                Some(_) => accepted.extend(items.map(|item| format!("--{name}={item}"))),
                None => accepted.push(format!("--{name}={value}")),
            }
        } else if let Some(alternative) = unsupported::alternative(name) {
            if !["false", "off", "0"].contains(&value.to_lowercase().as_str()) {
                return Err(Failure::Input(format!("{place} is not supported: {alternative}")));
            }
        } else if let Some(reason) = unsupported::ignored_because(name) {
            warnings.push(format!("{place} is ignored: {reason}"));
        } else if place.starts_with("--") {
            return Err(Failure::input(place, "unknown flag; `laconic serve --help` lists all"));
        } else {
            // Container platforms set variables of their own, and etcd skips unknown keys.
            warnings.push(format!("{place} is ignored: there is no such flag"));
        }
    }
    let mut flags = Flags::try_parse_from(accepted).map_err(|error| {
        let text = error.to_string();
        let first = text.split("\n\n").next().unwrap_or_default().trim_start_matches("error:");
        Failure::Input(first.split_whitespace().collect::<Vec<_>>().join(" "))
    })?;
    flags.adopt_listed_peer_urls();
    // The course's replica reads this variable too, and has other profiles.
    let named = std::env::var("LACONIC_PROFILE").ok().filter(|name| !name.is_empty());
    if let Some(name) = named.filter(|_| flags.profile.is_none()) {
        match Profile::load(&name) {
            Ok(profile) => flags.profile = Some(profile),
            Err(cause) => warnings.push(format!("LACONIC_PROFILE is ignored: {cause}")),
        }
    }
    Ok(Invocation::Serve(Box::new(flags), warnings))
}

/// Reads flags as Go does: with one or two dashes, and with `true` for a switch without a value.
fn from_arguments(arguments: &[String]) -> Result<Values, Failure> {
    let is_flag = |word: &str| word.starts_with('-') && word.parse::<i64>().is_err();
    let command = Flags::command();
    let is_switch = |flag: &Arg| flag.get_value_names().is_some_and(|names| names == ["BOOL"]);
    let needs_value = |name: &str| {
        let mut all = command.get_arguments().filter(|flag| !is_switch(flag));
        name == "config-file" || all.any(|flag| flag.get_long() == Some(name))
    };
    let (mut words, mut values) = (arguments.iter().peekable(), Values::new());
    while let Some(word) = words.next() {
        if !is_flag(word) {
            return Err(Failure::input(word, "expected a flag such as --name"));
        }
        let flag = word.trim_start_matches('-');
        let pair =
            flag.split_once('=').or_else(|| Some((flag, words.next_if(|next| !is_flag(next))?)));
        if pair.is_none() && needs_value(flag) {
            return Err(Failure::input(word, "needs a value"));
        }
        let (name, value) = pair.unwrap_or((flag, "true"));
        values
            .insert(name.to_owned(), Given { value: value.to_owned(), place: format!("--{name}") });
    }
    Ok(values)
}

fn from_environment() -> Values {
    let given = std::env::vars_os().filter_map(|(variable, value)| {
        let (place, value) = (variable.into_string().ok()?, value.to_string_lossy().into_owned());
        let name = place.strip_prefix("ETCD_")?.to_lowercase().replace('_', "-");
        Some((name, Given { value, place }))
    });
    given.collect()
}

fn from_file(path: &Path) -> Result<Values, Failure> {
    let file = path.display();
    let content = text_file::read(path).map_err(|error| Failure::input(&file, error))?;
    let documents =
        YamlLoader::load_from_str(&content).map_err(|error| Failure::input(&file, error))?;
    let top = documents.first().and_then(Yaml::as_hash);
    let mut values = Values::new();
    let mut add = |name: String, value: &Yaml| {
        let place = format!("{file}: {name}");
        let value =
            text(value).ok_or_else(|| Failure::input(&place, "must be a value or a list"))?;
        values.insert(name, Given { value, place });
        Ok::<(), Failure>(())
    };
    for (key, value) in
        top.ok_or_else(|| Failure::input(&file, "must have lines such as `name: m1`"))?
    {
        let key = text(key).unwrap_or_default();
        let prefix = match key.as_str() {
            "client-transport-security" => "",
            "peer-transport-security" => "peer-",
            "socket-options" => "socket-",
            "discovery-config" => "discovery-",
            _ => {
                add(key, value)?;
                continue;
            }
        };
        for (key, value) in value.as_hash().into_iter().flatten() {
            let key = text(key).unwrap_or_default();
            let name = match (prefix, key.as_str()) {
                ("", "allowed-cn" | "allowed-hostname") => format!("client-cert-{key}"),
                ("peer-", "allowed-cn" | "allowed-hostname") => format!("peer-cert-{key}"),
                ("", "crl-file") => "client-crl-file".to_owned(),
                _ => format!("{prefix}{}", key.trim_start_matches("discovery-")),
            };
            add(name, value)?;
        }
    }
    Ok(values)
}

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
