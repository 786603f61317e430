//! Joins the journals of each member, and adds its history to the evidence.

use std::collections::BTreeMap;

use laconic_history::counts::Observation;
use laconic_history::{Evidence, MemberHistory, MemberSetup, Period};
use laconic_raft::Micros;
use xxhash_rust::xxh3::xxh3_64;

use super::entry::LogEvent;
use super::journal::{Journal, Record};
use super::members::Members;
use super::naming::names;
use super::overview::{HealthEvidence, correct_clock_step};
use super::past;
use super::replay::Replay;
use super::stream::Stream;
use crate::registry::parse_id;

/// The log lines of one member.
struct Log {
    /// The name of the log's origin.
    label: String,
    setup: MemberSetup,
    period: Period,
    records: Vec<Record>,
}

/// Overwrites the values in `setup` with those that `other` has.
fn update(setup: &mut MemberSetup, other: &MemberSetup) {
    setup.name = other.name.clone().or(setup.name.take());
    setup.directory = other.directory.clone().or(setup.directory.take());
    setup.peer_url = other.peer_url.clone().or(setup.peer_url.take());
}

impl Log {
    fn new(label: String, Journal { id, mut records }: Journal, members: &Members) -> Log {
        correct_clock_step(&mut records);

        let mut setup = MemberSetup::default();
        for record in &records {
            if let LogEvent::Start { setup: stated, .. } | LogEvent::Setting(stated) = &record.entry
            {
                update(&mut setup, stated);
            }
        }
        setup.id = id.or_else(|| members.id_at(setup.peer_url.as_ref()?));

        let periods =
            records.iter().map(|record| Period::new(record.first_at, record.last_at + Micros(1)));
        Log { label, setup, period: periods.reduce(Period::joined).unwrap_or_default(), records }
    }

    fn is_replaced_by(&self, other: &Log) -> bool {
        let names = self.setup.name.as_ref().zip(other.setup.name.as_ref());
        names.is_some_and(|(one, other)| one == other) && self.period.until <= other.period.from
    }

    /// Whether `other` belongs to the same member. One member does not write two files at a time.
    fn is_continued_by(&self, other: &Log) -> bool {
        if other.setup.id.is_some() || self.setup.id == Some(Journal::UNKNOWN_WRITER) {
            return self.setup.id == other.setup.id;
        }
        let names = self.setup.name.as_ref().zip(other.setup.name.as_ref());
        let is_same = names.map_or(self.label == other.label, |(one, other)| one == other);
        let is_meanwhile =
            |it: &Record| (other.period.from..other.period.until).contains(&it.last_at);
        is_same
            && !self.records.iter().any(is_meanwhile)
            && (self.label == other.label || !self.period.overlaps(other.period))
    }
}

/// The log of each member, by its ID. Also records the members' names in `members`.
fn logs_by_member(streams: Vec<Stream>, members: &mut Members) -> BTreeMap<u64, Log> {
    let labels = names(&Vec::from_iter(streams.iter().map(|stream| stream.origin.clone())));
    let mut parts = Vec::new();
    for (stream, label) in streams.into_iter().zip(labels) {
        parts.extend(stream.into_journals().map(|it| Log::new(label.clone(), it, members)));
    }
    parts.sort_by_key(|log| (log.setup.id.is_none(), log.period));

    let mut logs = Vec::<Log>::new();
    for part in parts {
        if let Some(log) = logs.iter_mut().rfind(|log| log.is_continued_by(&part)) {
            update(&mut log.setup, &part.setup);
            log.period = log.period.joined(part.period);
            log.records.extend(part.records);
        } else {
            logs.push(part);
        }
    }

    let mut ids = Vec::new();
    for (place, log) in logs.iter().enumerate() {
        let id = log.setup.id.unwrap_or_else(|| xxh3_64(&place.to_le_bytes()));
        let is_shared = logs.iter().filter(|other| other.label == log.label).count() > 1;
        let label = match log.setup.id {
            Some(Journal::UNKNOWN_WRITER) => "some member".to_owned(),
            _ if !is_shared => log.label.clone(),
            Some(id) => format!("{id:x}"),
            None => format!("{}-{}", log.label, place + 1),
        };
        members.add_logged(id, log.setup.name.clone(), label);
        ids.push(id);
    }
    ids.into_iter().zip(logs).collect()
}

/// Adds the `slices` of a log to `evidence`, before any that were sampled from that member.
fn add_history(evidence: &mut Evidence, mut history: MemberHistory) {
    let known = evidence.members.iter_mut().find(|it| it.state.rank == history.state.rank);
    match known {
        Some(sampled) => {
            let first = sampled.slices.first().map_or(Micros::NEVER, |slice| slice.period.from);
            history.slices.retain(|slice| slice.period.until <= first);
            sampled.slices.splice(..0, history.slices);
        }
        None => evidence.members.push(history),
    }
}

/// Adds the history of each member in `streams` to `evidence`, unless that is of another cluster.
pub fn add_histories(
    evidence: &mut Evidence,
    streams: Vec<Stream>,
    mut members: Members,
) -> Result<(), String> {
    let sampled = evidence.authoritative_member().map(|member| member.state.clone());
    let id = sampled.as_ref().and_then(|state| parse_id(&state.cluster));
    if id.is_some_and(|id| !members.clusters.is_empty() && !members.clusters.contains(&id)) {
        return Err("--endpoints: the logs are of another cluster".to_owned());
    }
    let end = if sampled.is_some() { evidence.period().until } else { Micros::NEVER };
    let mut etcd = evidence.etcd.take().unwrap_or_default();
    etcd.has_assumed_times = streams.iter().any(Stream::has_assumed_times);

    let logs = logs_by_member(streams, &mut members);
    members.find_readers(logs.values().flat_map(|log| &log.records).map(|record| &record.entry));
    let peers = members.rank_all();
    let current = sampled.map_or_else(|| members.peers.clone(), |state| state.members);
    etcd.are_members_known = members.are_all_known();
    etcd.is_single = current.len() == 1 && members.are_all_known();

    // A member that was added again has a new ID, and none of the old one's faults.
    let replaced = logs.iter().filter(|(_, log)| logs.values().any(|it| log.is_replaced_by(it)));
    let replaced = Vec::from_iter(replaced.map(|(id, _)| members.rank_of(*id)));

    let mut proofs = Vec::new();
    for (id, Log { mut setup, mut records, .. }) in logs {
        records.retain(|record| record.last_at < end);
        records.sort_by_key(|record| record.last_at);
        let rank = members.rank_of(id);
        let changed_at;
        (setup.timers, changed_at) = past::timers(&records);
        etcd.timers_changed_at = etcd.timers_changed_at.max(changed_at);
        let others = current.len().saturating_sub(1) as u64;
        etcd.silences.extend(past::silences(rank, &records, others));

        let (slices, proof) = Replay::run(id, records, &mut members, &mut etcd);
        let Some(now) = slices.last().map(|last| last.period.until) else { continue };

        // A removed member still needs its name.
        let mut known = current.clone();
        known.entry(rank).or_insert_with(|| peers[&rank].clone());
        let state =
            Observation { rank, members: known, is_leaderless: true, ..Observation::default() };
        add_history(evidence, MemberHistory { state, now, slices, ..MemberHistory::default() });
        if id == Journal::UNKNOWN_WRITER {
            etcd.unknown_writer = Some(rank);
            setup.id = None;
        }
        etcd.logged.push(rank);
        etcd.setups.insert(rank, setup);
        if !replaced.contains(&rank) {
            proofs.push(proof);
        }
    }

    for remark in etcd.remarks.iter_mut().filter(|remark| replaced.contains(&remark.rank)) {
        remark.is_open = false;
    }
    etcd.is_inconclusive =
        proofs.contains(&HealthEvidence::Waiting) || !proofs.contains(&HealthEvidence::Serving);
    etcd.elections = past::elections(evidence, &members.elections);
    evidence.etcd = Some(etcd);
    Ok(())
}
