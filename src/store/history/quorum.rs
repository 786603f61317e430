//! The status of its quorum that a member reports without a login. Without a leader a member cannot
//! check a login, so this is all that the doctor gets from a cluster that has authentication and
//! has lost its majority.

use std::collections::{BTreeMap, BTreeSet};

use laconic_raft::Micros;
use serde::{Deserialize, Serialize};

use crate::counts::{Observation, Peer};
use crate::evidence::{AbsentMember, Evidence};

/// The length of the period that is assumed for the answers. They describe one moment, but evidence
/// covers a period.
const ASSUMED_PERIOD: Micros = Micros::from_seconds(1);

/// The members that one member can reach. The report names no key, no client and no URL.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Quorum {
    /// The cluster's ID, in hexadecimal digits.
    pub cluster: String,
    /// The member's rank.
    pub rank: u8,
    /// The current members, by rank.
    pub members: BTreeMap<u8, Peer>,
    /// The ranks of the members to which this member has a connection, and its own rank.
    pub connected: BTreeSet<u8>,
    /// Whether a leader answers the member.
    pub has_leader: bool,
    /// Whether the member's data directory was deleted or moved. Versions up to 0.4.0 do not say
    /// that.
    #[serde(default)]
    #[serde(rename = "lacks_folder")]
    pub lacks_directory: bool,
}

impl Evidence {
    /// Makes evidence from these `answers`, which came at the Unix time `now`. Returns `None`
    /// unless they show an outage, because they say too little to call a cluster healthy.
    pub fn of_outage(answers: &[Quorum], now: Micros) -> Option<Evidence> {
        let first = answers.first()?;
        if answers.iter().any(|answer| answer.has_leader || answer.cluster != first.cluster) {
            return None;
        }
        let observation = |answer: &Quorum| Observation {
            cluster: answer.cluster.clone(),
            rank: answer.rank,
            members: answer.members.clone(),
            is_leaderless: true,
            started_us: now.since(ASSUMED_PERIOD).0,
            until: ASSUMED_PERIOD,
            ..Observation::default()
        };
        let is_reached = |rank| answers.iter().any(|answer| answer.connected.contains(rank));
        let missing = first.members.keys().filter(|rank| !is_reached(rank));
        let reason = "the members that answer have no connection to it";
        let problem = "A member without a leader cannot check a login, so this answer has only \
                       what /status and /metrics show to everyone. For a member's history, run \
                       `laconic doctor DIR` on its machine";
        let mut evidence = Evidence {
            absent: missing.map(|&rank| AbsentMember { rank, reason: reason.to_owned() }).collect(),
            is_live: true,
            problems: vec![problem.to_owned()],
            ..Evidence::default()
        };
        evidence.add_observations(&Vec::from_iter(answers.iter().map(observation)));

        for member in &mut evidence.members {
            let rank = member.state.rank;
            let lacks_directory = answers.iter().any(|it| it.rank == rank && it.lacks_directory);
            for slice in &mut member.slices {
                slice.disk.lacks_directory = lacks_directory.into();
            }
        }
        Some(evidence)
    }
}
