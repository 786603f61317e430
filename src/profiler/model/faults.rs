//! The faults of a simulated run that leave no record.

use laconic_raft::Member;
use laconic_util::text_file::printable;
use laconic_util::words::{spaced, time};
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The key of `run.json` that lists the applied faults.
pub const APPLIED_FAULTS: &str = "applied_faults";

/// One of a scenario's `network.faults`, as the simulator has applied it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppliedFault {
    /// Its type, as in the scenario.
    #[serde(rename = "type")]
    pub kind: String,
    /// The rank of the replica that it hit; `None` for a fault of the network.
    pub replica: Option<u8>,
    /// When it began, on the run's clock.
    pub at_us: u64,
    /// How long it lasted.
    pub lasts_us: u64,
}

impl AppliedFault {
    /// The faults that the content of a `run.json` lists, in order of time.
    pub fn all_of(run: &Value) -> Vec<AppliedFault> {
        Vec::deserialize(&run[APPLIED_FAULTS]).unwrap_or_default()
    }

    /// Whether a replica's process stood still.
    pub fn is_pause(&self) -> bool {
        self.kind == "pause"
    }

    /// What has happened, as a part of a sentence.
    pub fn words(&self) -> String {
        let who = self.replica.map_or("the network".to_owned(), |rank| Member(rank).to_string());
        let lasts = time(self.lasts_us as f64);
        if self.is_pause() {
            format!("{who} was paused for {lasts}")
        } else {
            format!("{who} had a fault ({}) for {lasts}", spaced(&printable(&self.kind)))
        }
    }
}
