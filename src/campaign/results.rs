//! A campaign's results, one line per block of seeds. A line includes the block's failures and is
//! written whole, so a resumed campaign counts no seed twice. Passing seeds are not listed, because
//! each can be run again.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::{Path, PathBuf};

use laconic_util::journal;
use laconic_util::journal::{Journal, JournalError, Shard};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// How many seeds a block has. Shards take whole blocks in turn.
pub const BLOCK: u64 = 250;

/// Version of the results' form.
const SCHEMA: u64 = 1;

/// What the good runs of a campaign covered.
pub trait Tally: Default + Serialize + DeserializeOwned + Send {
    /// Names the campaign in its results. The course's campaign has no name there.
    const SUBJECT: Option<&str> = None;
    /// The seeds in one line of the results: a divisor of [`BLOCK`]. A line is the work of one
    /// thread and is lost if the campaign stops, so slow runs need short lines.
    const SEEDS_PER_LINE: u64 = BLOCK;

    /// The number of good runs.
    fn runs(&self) -> u64;

    /// Adds the runs of `other`.
    fn join(&mut self, other: &Self);

    /// Whether so many runs should have covered more.
    fn is_too_weak(&self) -> bool {
        false
    }
}

/// A seed whose run was wrong.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failure {
    /// The seed.
    pub seed: u64,
    /// The kind of violation.
    pub kind: String,
    /// When it was seen, in microseconds, if that was before the end.
    pub at_us: Option<u64>,
    /// The details.
    pub detail: String,
    /// How many faults, events and requests are left in the smallest run that shows it.
    pub smallest: Option<usize>,
}

/// The results of a block of seeds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Block<T> {
    /// Its first seed.
    pub first: u64,
    /// What its runs have covered.
    #[serde(flatten)]
    pub tally: T,
    /// The runs that were wrong.
    pub failures: Vec<Failure>,
}

/// A campaign's seeds, and the shard that this process runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    /// The seeds, the last one left out.
    pub seeds: Range<u64>,
    /// The part of them: every N-th block.
    pub shard: Shard,
}

impl Plan {
    /// The first line of the results.
    pub fn head(&self) -> Value {
        let Range { start, end } = self.seeds;
        let shard = self.shard;
        json!({ "campaign": SCHEMA, "first": start, "end": end, "block": BLOCK, "shard": shard })
    }

    /// The blocks of this part, in order.
    pub fn blocks(&self) -> impl Iterator<Item = Range<u64>> + Send {
        let Range { start, end } = self.seeds;
        let Shard { number, of } = self.shard;
        let count = (end - start).div_ceil(BLOCK);
        (number - 1..count).step_by(of as usize).map(move |block| {
            let first = start + block * BLOCK;
            first..first.saturating_add(BLOCK).min(end)
        })
    }

    /// How many seeds this part has.
    pub fn count(&self) -> u64 {
        let Range { start, end } = self.seeds;
        let Shard { number, of } = self.shard;
        let count = (end - start).div_ceil(BLOCK);
        if count < number {
            return 0;
        }
        let last = (end - start) - (count - 1) * BLOCK;
        let blocks = (count - number) / of + 1;
        let has_last = (count - number).is_multiple_of(of);
        // An endless campaign would overflow.
        blocks.saturating_mul(BLOCK) - if has_last { BLOCK - last } else { 0 }
    }
}

/// All that was found.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Found<T> {
    /// What the runs covered.
    pub tally: T,
    /// The runs that were wrong, by seed.
    pub failures: Vec<Failure>,
}

impl<T: Tally> Found<T> {
    /// Adds a block.
    pub fn add(&mut self, block: Block<T>) {
        self.tally.join(&block.tally);
        self.failures.extend(block.failures);
        self.failures.sort_by_key(|failure| failure.seed);
    }

    /// Whether so many runs should have covered more.
    pub fn is_too_weak(&self) -> bool {
        self.tally.is_too_weak()
    }
}

/// Why results cannot be used or joined. Each prints as one line.
#[derive(Debug, thiserror::Error)]
pub enum MergeError {
    /// A file cannot be read.
    #[error(transparent)]
    Journal(#[from] JournalError),
    /// A file does not belong to the others, or repeats itself.
    #[error("{path}: {reason}")]
    NotMergeable {
        /// The file's path.
        path: PathBuf,
        /// Why it does not.
        reason: String,
    },
}

/// Blocks by their first seed.
type Blocks<T> = BTreeMap<u64, Block<T>>;

/// Adds to `blocks` those that the file `path` holds.
fn add_blocks<T>(
    blocks: &mut Blocks<T>,
    path: &Path,
    found: Vec<Block<T>>,
) -> Result<(), MergeError> {
    for block in found {
        let seed = block.first;
        if blocks.insert(seed, block).is_some() {
            let reason = format!("repeats the block of seed {seed}");
            return Err(MergeError::NotMergeable { path: path.to_owned(), reason });
        }
    }
    Ok(())
}

/// An open results file, and the blocks that it already has.
pub type Resumed<T> = (Journal<Block<T>>, Vec<Block<T>>);

/// Opens or creates the results `path` of `plan`, and returns the finished blocks. `force` replaces
/// another campaign's results.
///
/// # Errors
/// Those of [`Journal::open`], and if a block is there twice: its runs would count twice.
pub fn open<T: Tally>(path: &Path, plan: &Plan, force: bool) -> Result<Resumed<T>, MergeError> {
    let mut head = plan.head();
    if let Some(subject) = T::SUBJECT {
        head["subject"] = subject.into();
    }
    let (journal, found) = Journal::open(path, &head, force).map_err(|error| match error {
        JournalError::OtherWork { path, key } => {
            JournalError::OtherWork { path, key: in_words(&key).to_owned() }
        }
        other => other,
    })?;
    let mut blocks = Blocks::new();
    add_blocks(&mut blocks, path, found)?;
    Ok((journal, blocks.into_values().collect()))
}

/// The user's name for a key of the header line.
fn in_words(key: &str) -> &str {
    match key {
        "first" | "end" => "range of seeds (--seeds)",
        "subject" => "subject (--store)",
        other => other,
    }
}

/// The results of several shards of one campaign.
pub struct Shards<'a> {
    /// Their common first line, without the shard's number.
    head: Value,
    files: Vec<(&'a Path, Vec<Value>)>,
}

impl Shards<'_> {
    /// Reads the files `paths`.
    ///
    /// # Errors
    /// If a file cannot be read, or is of another campaign than the first.
    pub fn read(paths: &[PathBuf]) -> Result<Shards<'_>, MergeError> {
        let (mut campaign, mut files) = (None, Vec::new());
        for path in paths {
            let (mut head, lines) = journal::read(path)?;
            head.as_object_mut().and_then(|head| head.remove("shard"));
            let first = campaign.get_or_insert_with(|| head.clone());
            if let Some(key) = journal::difference(&head, first) {
                let reason =
                    format!("belongs to another campaign, with another {}", in_words(&key));
                return Err(MergeError::NotMergeable { path: path.clone(), reason });
            }
            files.push((path.as_path(), lines));
        }
        Ok(Shards { head: campaign.unwrap_or_default(), files })
    }

    /// The campaign's [`Tally::SUBJECT`].
    pub fn subject(&self) -> Option<&str> {
        self.head["subject"].as_str()
    }

    /// Returns all that was found, and how many seeds of the campaign are in none of the files.
    ///
    /// # Errors
    /// If a line is malformed, or repeats another.
    pub fn merge<T: Tally>(self) -> Result<(Found<T>, u64), MergeError> {
        let mut blocks = Blocks::new();
        for (path, lines) in self.files {
            let found = lines.into_iter().zip(2..).map(|(block, line)| {
                serde_json::from_value(block).map_err(|error| JournalError::Malformed {
                    path: path.into(),
                    line,
                    reason: error.to_string(),
                })
            });
            add_blocks(&mut blocks, path, found.collect::<Result<_, _>>()?)?;
        }
        let [first, end] = ["first", "end"].map(|key| self.head[key].as_u64().unwrap_or(0));
        let mut found = Found::<T>::default();
        blocks.into_values().for_each(|block| found.add(block));
        let tried = found.tally.runs() + found.failures.len() as u64;
        Ok((found, end.saturating_sub(first).saturating_sub(tried)))
    }
}
