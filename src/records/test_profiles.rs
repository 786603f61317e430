//! The built-in profiles, for unit tests. The full profile reader is in a higher crate.

use std::fs;
use std::path::{Path, PathBuf};

use laconic_raft::Tuning;

/// Crates at different depths include this file.
fn directory() -> PathBuf {
    let above = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors();
    above.map(|it| it.join("profiles")).find(|it| it.is_dir()).unwrap()
}

pub fn names() -> Vec<String> {
    let files = fs::read_dir(directory()).unwrap().map(|file| file.unwrap().file_name());
    let mut names: Vec<String> =
        files.filter_map(|file| Some(file.to_str()?.strip_suffix(".toml")?.to_owned())).collect();
    names.sort();
    names
}

pub fn load(name: &str) -> Tuning {
    settings(name).try_into().unwrap()
}

fn settings(name: &str) -> toml::Table {
    let text = fs::read_to_string(directory().join(format!("{name}.toml"))).unwrap();
    let mut own: toml::Table = text.parse().unwrap();
    own.remove("budget");
    let mut all = own.remove("base").map_or_default(|base| settings(base.as_str().unwrap()));
    all.extend(own);
    all
}
