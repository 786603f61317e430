//! Matches a program's log entries to client requests.

use laconic_raft::{Index, Member};
use laconic_records::Text;
use rustc_hash::FxHashMap;
use serde_json::Value;

use crate::lexicon::path::{entries_at, texts};

/// Identifies an entry.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Identity {
    /// The place of its request among the lines.
    Request(usize),
    /// Its content, if it names no request.
    Text(String),
}

/// The requests and entries that were seen so far.
#[derive(Debug, Default)]
pub(super) struct Entries {
    /// By the request's MID.
    by_mid: FxHashMap<Text, usize>,
    /// For programs that do not keep the MID: the newest put that a replica got on a key.
    by_key: FxHashMap<(Member, Text), usize>,
    /// The newest put on a key at any replica.
    by_key_alone: FxHashMap<Text, usize>,
    /// Indexes for programs that send none.
    indexes: FxHashMap<Identity, Index>,
}

impl Entries {
    /// The request at `place` came to `to`. Gets are entries too in some programs.
    pub fn on_request(&mut self, place: usize, to: Member, mid: &Text, put_on: Option<&Text>) {
        self.by_mid.insert(mid.clone(), place);
        if let Some(key) = put_on {
            self.by_key.insert((to, key.clone()), place);
            self.by_key_alone.insert(key.clone(), place);
        }
    }

    /// The line index of the request in `entry`, which `from` sent.
    pub fn request(&self, from: Member, entry: &Value) -> Option<usize> {
        let texts: Vec<Text> = texts(entry).iter().map(|text| Text::from(text.as_str())).collect();
        let by_mid = texts.iter().find_map(|text| self.by_mid.get(text));
        let by_key = || texts.iter().find_map(|text| self.by_key.get(&(from, text.clone())));
        let by_key_alone = || texts.iter().find_map(|text| self.by_key_alone.get(text));
        by_mid.or_else(by_key).or_else(by_key_alone).copied()
    }

    /// The index before the first of the entries `sent` by `from`. A resent entry keeps its index.
    pub fn index_before(&mut self, from: Member, sent: &Value) -> Index {
        let mut first = None;
        for entry in entries_at(sent) {
            let identity = match self.request(from, &entry) {
                Some(place) => Identity::Request(place),
                None => Identity::Text(entry.to_string()),
            };
            let next = self.indexes.len() as Index + 1;
            let index = *self.indexes.entry(identity).or_insert(next);
            first.get_or_insert(index);
        }
        first.map_or(0, |index| index - 1)
    }
}
