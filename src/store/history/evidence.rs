//! The histories of all members, on one clock. `doctor --out` saves them as gzipped JSON.

use std::collections::BTreeMap;
use std::io::{self, Read, Write};

use flate2::Compression;
use flate2::read::MultiGzDecoder;
use flate2::write::GzEncoder;
use laconic_mvcc::control::Goals;
use laconic_raft::Micros;
use laconic_util::packing::Packing;
use serde::{Deserialize, Serialize};

use crate::counts::Observation;
use crate::etcd::Etcd;
use crate::events::{Event, MachineKills};
use crate::levels::PrefixLimit;
use crate::period::Period;
use crate::slice::Slice;

/// The version of a saved file. Version 1 is still written for Laconic, so that 0.3 reads it.
const VERSION: u32 = 2;
const MAX_JSON_BYTES: u64 = 256 << 20;

/// One member's history of measurements and events.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct MemberHistory {
    /// The member's latest name, role and settings. The counts are empty.
    pub state: Observation,
    /// The version of the member's program.
    pub version: String,
    /// A request that takes longer than this is slow.
    pub latency_goal: Micros,
    /// The time within which the member compacts the history by itself, if it does.
    pub compacts_within: Option<Micros>,
    /// Whether the member takes clients only on loopback, although it advertises another address.
    pub is_only_local: bool,
    /// The limit on open files, if that allows fewer connections than `--max-connections`.
    pub open_files: Option<u64>,
    /// The values of the flags that limit clients, by the flag's name. Version 0.5.0 does not
    /// report them.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub flags: BTreeMap<String, u64>,
    /// The time at which the member returned the slices, on the same clock as the slices.
    pub now: Micros,
    /// How far the member's time of day is ahead of the reader's, in microseconds.
    pub clock_ahead_us: i64,
    /// How far [`MemberHistory::align`] has moved the times, in microseconds.
    #[serde(skip)]
    pub shift_us: i64,
    /// When a client last had a slow or failed request before these slices.
    pub suffered_before: Option<Micros>,
    /// When the member last sent a whole backup.
    pub last_backup: Option<Micros>,
    /// The limits by prefix.
    pub prefix_limits: Vec<PrefixLimit>,
    /// The machine's count of out-of-memory kills. The next process compares it with the new count,
    /// to learn whether this process was killed.
    pub machine_kills: Option<MachineKills>,
    /// The time slices, in order. During a gap the member did not run, or a crash has lost that
    /// part.
    pub slices: Vec<Slice>,
}

impl MemberHistory {
    /// The latency goal of a member that states none.
    pub const DEFAULT_LATENCY_GOAL: Micros = Goals::LATENCY;

    /// The slices that overlap `period`.
    pub fn during(&self, period: Period) -> &[Slice] {
        let first = self.slices.partition_point(|slice| slice.period.until <= period.from);
        let rest = &self.slices[first..];
        &rest[..rest.partition_point(|slice| slice.period.from < period.until)]
    }

    /// Moves all times to the reader's clock, on which the member answered during `asked`.
    pub fn align(&mut self, asked: Period) {
        let shift = self.now.clamp(asked.from, asked.until).0 as i64 - self.now.0 as i64;
        self.clock_ahead_us -= shift;
        self.shift_us += shift;

        let move_time = |time: &mut Micros| time.0 = time.0.saturating_add_signed(shift);
        move_time(&mut self.now);
        if let Some(at) = &mut self.suffered_before {
            move_time(at);
        }
        if let Some(at) = &mut self.last_backup {
            move_time(at);
        }

        for slice in &mut self.slices {
            move_time(&mut slice.period.from);
            move_time(&mut slice.period.until);
            for (at, _) in &mut slice.events {
                move_time(at);
            }
        }
    }

    /// Whether the times of the slices never go back.
    fn is_in_order(&self) -> bool {
        self.slices.iter().flat_map(|slice| [slice.period.from, slice.period.until]).is_sorted()
    }
}

/// A member that was asked, and did not answer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct AbsentMember {
    /// The member's rank.
    pub rank: u8,
    /// The error of the attempt to reach the member.
    pub reason: String,
}

/// The input of a diagnosis: the members' histories, and what is known about their collection.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Evidence {
    /// The history of each member that answered, or whose directory was read.
    pub members: Vec<MemberHistory>,
    /// The members that did not answer. Evidence from a data directory says nothing about the other
    /// members.
    pub absent: Vec<AbsentMember>,
    /// The given endpoints that belong to another cluster.
    pub foreign: Vec<String>,
    /// The given endpoints that did not answer, and are no member's: each with its error.
    pub dead_endpoints: Vec<String>,
    /// Whether the members were running when the evidence was fetched, so that their states are
    /// those at the end of the period.
    pub is_live: bool,
    /// The period that the evidence was fetched for. The slices begin earlier, for comparison.
    pub asked: Option<Period>,
    /// The reasons why the evidence is incomplete.
    pub problems: Vec<String>,
    /// Set if the cluster is etcd.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub etcd: Option<Etcd>,
}

#[derive(Serialize, Deserialize)]
struct EvidenceFile<E> {
    laconic_evidence: u32,
    #[serde(flatten)]
    evidence: E,
}

impl Evidence {
    /// The time from the first slice to the last.
    pub fn period(&self) -> Period {
        let ends = self.members.iter().flat_map(|it| [it.slices.first(), it.slices.last()]);
        ends.flatten().map(|slice| slice.period).reduce(Period::joined).unwrap_or_default()
    }

    /// `asked`, with its edges moved to those of the finest slices there. Counts exist only for
    /// whole slices, so this is the period that they describe.
    pub fn in_whole_slices(&self, asked: Period) -> Period {
        // Slices end just after a whole second. The few milliseconds must not add a whole slice.
        let is_barely_in = |slice: Period| {
            let shared = slice.until.min(asked.until).since(slice.from.max(asked.from));
            10 * shared.0 < slice.length().min(asked.length()).min(Micros::from_seconds(1)).0
        };
        // A log of etcd has one slice for hours of silence, which is no reason to move an edge.
        let has_counts = |slice: &&Slice| self.etcd.is_none() || slice.total.requests > 0;
        let slices = self.members.iter().flat_map(|member| member.during(asked));
        let slices = slices.filter(has_counts).map(|slice| slice.period);
        let firsts = slices.clone().filter(|slice| slice.from <= asked.from);
        let lasts = slices.filter(|slice| slice.until >= asked.until);
        let from = firsts.map(|it| if is_barely_in(it) { it.until } else { it.from }).max();
        let until = lasts.map(|it| if is_barely_in(it) { it.from } else { it.until }).min();
        Period::new(from.unwrap_or(asked.from), until.unwrap_or(asked.until))
    }

    /// The history of the member with this rank.
    pub fn member(&self, rank: u8) -> Option<&MemberHistory> {
        self.members.iter().find(|member| member.state.rank == rank)
    }

    /// The member whose list of members and settings are trusted: the leader, or else the member
    /// with the latest history.
    pub fn authoritative_member(&self) -> Option<&MemberHistory> {
        self.members.iter().max_by_key(|member| {
            let is_member = member.state.rank != Etcd::SNAPSHOT_RANK;
            // A member that was forced to form a cluster of its own is a leader too, so the larger
            // cluster wins.
            let leads = self.is_live && member.state.is_leader;
            let led_members = leads.then_some(member.state.members.len());
            (is_member, led_members, member.now)
        })
    }

    /// When each member saw a removal, and the rank and the name of the removed one.
    pub fn removals(&self) -> impl Iterator<Item = (Micros, u8, &str)> {
        let slices = self.members.iter().flat_map(|member| &member.slices);
        slices.flat_map(|slice| &slice.events).filter_map(|(at, event)| match event {
            Event::Removed { rank, name } => Some((*at, *rank, name.as_str())),
            _ => None,
        })
    }

    /// The name of the member with this rank.
    pub fn name_of(&self, rank: u8) -> String {
        let mut knowers = self.member(rank).into_iter().chain(self.authoritative_member());
        if let Some(knower) = knowers.find(|member| member.state.members.contains_key(&rank)) {
            return knower.state.name_of(rank);
        }

        let removal = self.removals().filter(|(_, removed, _)| *removed == rank).last();
        removal.map_or("a former member", |(.., name)| name).to_owned()
    }

    /// The content of a file with this evidence.
    pub fn encode(&self) -> Vec<u8> {
        let version = if self.etcd.is_some() { VERSION } else { 1 };
        let saved = EvidenceFile { laconic_evidence: version, evidence: self };
        let json = serde_json::to_vec(&saved).expect("its maps have simple keys");

        let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
        encoder.write_all(&json).and_then(|()| encoder.finish()).expect("memory has room")
    }

    /// Reads a file that [`Evidence::encode`] has made, also after it was unpacked.
    ///
    /// # Errors
    /// The reason why `input` is no such file, in words.
    pub fn decode(mut input: impl io::BufRead) -> Result<Evidence, String> {
        const NOT_AN_EVIDENCE_FILE: &str = "not a file of `laconic doctor --out`";

        let start = input.fill_buf().map_err(|it| it.to_string())?;
        let is_packed = Packing::of(start) == Some(Packing::Gzip);
        // Another file may be very large, and JSON has no zero bytes.
        if !is_packed && start.contains(&0) {
            return Err(NOT_AN_EVIDENCE_FILE.to_owned());
        }
        let input: Box<dyn Read> =
            if is_packed { Box::new(MultiGzDecoder::new(input)) } else { Box::new(input) };
        let mut json = Vec::new();
        let read = input.take(MAX_JSON_BYTES).read_to_end(&mut json);
        read.map_err(|error| format!("cannot be read to its end: {error}"))?;
        let json = json.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&json);

        // The version is read alone, because the rest of a later format may not parse.
        #[derive(Deserialize)]
        struct VersionHeader {
            laconic_evidence: u32,
        }
        let head: VersionHeader = serde_json::from_slice(json).map_err(|_| NOT_AN_EVIDENCE_FILE)?;
        if head.laconic_evidence > VERSION {
            return Err("was saved by a later version of Laconic".to_owned());
        }

        let evidence: Evidence = serde_json::from_slice(json)
            .map_err(|error| format!("{NOT_AN_EVIDENCE_FILE}: {error}"))?;
        if evidence.members.is_empty() || !evidence.members.iter().all(MemberHistory::is_in_order) {
            return Err(format!(
                "{NOT_AN_EVIDENCE_FILE}: it has no members, or their times go back"
            ));
        }
        Ok(evidence)
    }
}
