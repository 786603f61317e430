//! The key `program` in the `run.json` of another program's run.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::ground::Ground;
use super::symptom::Symptom;

/// What the input of an import does not say. Records have no empty numbers, so in such a run a
/// recorded 0 stands for an unknown index, number of entries or length.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Unknown {
    /// No message names its term. The records count the leaderships from 1 instead.
    Terms,
    /// The index of some messages.
    Indexes,
    /// The number of entries in some appends.
    Entries,
    /// The length of some messages.
    Bytes,
    /// Which entries were sent together. The minimum of a commit depends on that.
    Batches,
    /// How many puts there were.
    Puts,
    /// The election timeout, because no follower timed out.
    ElectionTimeout,
}

/// The result of analysing a program's messages.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Program {
    /// The command line that repeats the run, or the import.
    pub command: String,
    /// The replicas' own names, by rank; empty if these are their IDs.
    #[serde(default)]
    pub names: Vec<String>,
    /// The number of messages for each kind of evidence.
    pub grounds: BTreeMap<Ground, u64>,
    /// Messages that are not part of Raft, by what the program calls them.
    #[serde(default)]
    pub others: BTreeMap<String, u64>,
    /// Their bytes, as far as these are known.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub others_bytes: BTreeMap<String, u64>,
    /// The same messages by link, if a packet capture shows them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub others_by_link: Vec<LinkCount>,
    /// Its bugs and inefficiencies, worst first.
    pub symptoms: Vec<Symptom>,
    /// Gaps in the input, one sentence each. Findings that they could affect are left out.
    #[serde(default)]
    pub missing: Vec<String>,
    /// Warnings about uncertain results, one sentence each.
    #[serde(default)]
    pub doubts: Vec<String>,
    /// What the input does not say.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub unknown: BTreeSet<Unknown>,
}

/// Some messages of one replica to another.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LinkCount {
    /// The ranks of the sender and of the receiver.
    pub link: (u8, u8),
    /// How many they are.
    pub messages: u64,
    /// Their size.
    pub bytes: u64,
}

impl Unknown {
    /// What is unknown in the run with this `run.json`.
    pub fn of_run(run: &serde_json::Value) -> BTreeSet<Unknown> {
        BTreeSet::deserialize(&run["program"]["unknown"]).unwrap_or_default()
    }

    /// The key of a record's JSON in which 0 stands for this unknown number.
    pub const fn record_key(self) -> Option<&'static str> {
        match self {
            Unknown::Indexes => Some("first"),
            Unknown::Entries => Some("entries"),
            Unknown::Bytes => Some("bytes"),
            Unknown::Terms | Unknown::Batches | Unknown::Puts | Unknown::ElectionTimeout => None,
        }
    }
}

impl Program {
    /// Whether the messages come from a packet capture, which has neither clients nor their times.
    pub fn is_captured(&self) -> bool {
        self.command.starts_with("laconic import etcd ")
    }

    /// Messages that are not part of Raft.
    pub fn others(&self) -> u64 {
        self.others.values().sum()
    }
}
