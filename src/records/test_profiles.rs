//! The built-in profiles, for unit tests. The full profile reader is in a higher crate.

use std::fs;

use laconic_raft::Tuning;

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../profiles");

pub fn names() -> Vec<String> {
    let files = fs::read_dir(FOLDER).unwrap().map(|file| file.unwrap().file_name());
    let mut names: Vec<String> =
        files.filter_map(|file| Some(file.to_str()?.strip_suffix(".toml")?.to_owned())).collect();
    names.sort();
    names
}

pub fn load(name: &str) -> Tuning {
    knobs(name).try_into().unwrap()
}

fn knobs(name: &str) -> toml::Table {
    let text = fs::read_to_string(format!("{FOLDER}/{name}.toml")).unwrap();
    let mut own: toml::Table = text.parse().unwrap();
    own.remove("budget");
    let mut all = own.remove("base").map(|base| knobs(base.as_str().unwrap())).unwrap_or_default();
    all.extend(own);
    all
}
