//! Names the members whose logs do not have their names.

use std::path::{Path, PathBuf};

use laconic_history::counts::printable;

/// These names of files say nothing about the member.
const PLAIN_FILES: [&str; 6] = ["current", "previous", "log", "logs", "-", "stdin"];

/// Where some lines were found.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Origin {
    pub path: PathBuf,
    /// The heading above the lines, and the names in their prefix.
    pub labels: Vec<String>,
}

/// The name of the file at `path`, without what a rotation adds; `None` if nothing else is left.
fn name_without_rotation_suffix(path: &Path) -> Option<&str> {
    let name = path.file_name()?.to_str()?;
    let stem = name.split_once(".log").or(name.rsplit_once('.')).map_or(name, |(stem, _)| stem);
    // kubelet numbers the files of each container.
    let is_numbered = stem.parse::<u32>().is_ok() && path.parent()?.ends_with("etcd");
    (!is_numbered && !PLAIN_FILES.contains(&stem)).then_some(stem)
}

impl Origin {
    /// The origin's parts, the most specific first. The rotated files of one member have the same
    /// parts.
    fn parts(&self) -> Vec<&str> {
        let labels = self.labels.iter().flat_map(|label| label.split('/'));
        let directories = self.path.iter().rev().skip(1).filter_map(|directory| directory.to_str());
        labels.chain(name_without_rotation_suffix(&self.path)).chain(directories).collect()
    }

    /// Whether the origin is a container, a unit or a log with etcd's name.
    pub fn names_etcd(&self) -> bool {
        let is_log = self.path.to_string_lossy().contains("log") || !self.labels.is_empty();
        let is_etcd = |part: &&str| part.starts_with("etcd") && !part.contains("operator");
        is_log && self.parts().iter().filter(|part| **part != "logs").take(1).any(is_etcd)
    }
}

/// A name for each of the `origins`, made of the parts that distinguish it from the others.
pub fn names(origins: &[Origin]) -> Vec<String> {
    let all = Vec::from_iter(origins.iter().map(Origin::parts));
    let name = |own: &Vec<&str>| {
        let mut others = Vec::from_iter(all.iter().filter(|other| *other != own));
        let mut telling = Vec::new();
        for (place, part) in own.iter().enumerate() {
            if others.extract_if(.., |other| other.get(place) != Some(part)).count() > 0 {
                telling.push(*part);
            }
        }

        let first = own.first().filter(|part| part.parse::<u32>().is_err() && **part != "logs");
        let name = if telling.is_empty() {
            first.unwrap_or(&"etcd").to_string()
        } else {
            telling.join("/")
        };
        printable(name.as_bytes())
    };
    all.iter().map(name).collect()
}
