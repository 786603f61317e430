//! What is kept in `run.json` of a program that is not ours, under the key `program`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::ground::Ground;
use super::symptom::Symptom;

/// What was learnt of a program from its messages.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Program {
    /// The command line that repeats the run, or the import.
    pub command: String,
    /// The replicas' own names, by rank; empty if these are their IDs.
    #[serde(default)]
    pub names: Vec<String>,
    /// How many messages rest on each ground.
    pub grounds: BTreeMap<Ground, u64>,
    /// Messages that are none of Raft's, by what the program calls them.
    #[serde(default)]
    pub others: BTreeMap<String, u64>,
    /// Their bytes, as far as these are known.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub others_bytes: BTreeMap<String, u64>,
    /// What is wrong with it, or costs messages, the worst first.
    pub symptoms: Vec<Symptom>,
    /// What the messages' source lacks, one sentence each. No advice depends on it.
    #[serde(default)]
    pub missing: Vec<String>,
    /// What could not be told, one sentence each.
    #[serde(default)]
    pub doubts: Vec<String>,
}

impl Program {
    /// How many of its messages have a cause that is stated, one that is sure, and one that is
    /// likely.
    pub fn sureness(&self) -> [u64; 3] {
        let mut counts = [0; 3];
        for (ground, count) in &self.grounds {
            let place = match ground {
                Ground::Stated => 0,
                ground if ground.is_sure() => 1,
                _ => 2,
            };
            counts[place] += count;
        }
        counts
    }

    /// Messages that are none of Raft's.
    pub fn others(&self) -> u64 {
        self.others.values().sum()
    }
}
