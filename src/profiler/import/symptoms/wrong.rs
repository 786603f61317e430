//! Finds incorrect answers, with the events that led to them.

use std::collections::BTreeMap;

use laconic_raft::{Member, Micros, Term};
use laconic_records::{AnswerKind, OperationKind, Text};
use laconic_util::words::counted;

use super::lost::Lost;
use super::symptom::{Seen, Symptom, SymptomKind, seconds, symptom};
use crate::log::Request;

/// A put that was answered `ok`.
#[derive(Clone, Debug)]
struct Put {
    client: laconic_records::Address,
    value: Text,
    answered_at: Micros,
    by: Member,
    holders: Option<usize>,
}

/// Checks answers against acknowledged puts.
#[derive(Clone, Debug, Default)]
pub(super) struct Wrong {
    others: usize,
    /// For each key the acknowledged puts, by the time of their answers.
    puts: BTreeMap<Text, Vec<Put>>,
    /// Leader changes and crashes.
    turns: Vec<(Micros, String)>,
    early: Seen,
    all: u64,
    old: Seen,
    lost: Lost,
}

impl Wrong {
    pub fn new(replicas: usize) -> Wrong {
        Wrong { others: replicas - 1, ..Wrong::default() }
    }

    pub fn on_leader(&mut self, at: Micros, leader: Member, term: Term) {
        self.lost.on_leader(at, leader);
        self.turns.push((at, format!("At {} {leader} became leader in term {term}.", seconds(at))));
    }

    pub fn on_killed(&mut self, at: Micros, member: Member) {
        self.turns.push((at, format!("At {} {member} died.", seconds(at))));
    }

    pub fn on_answered(
        &mut self,
        at: Micros,
        by: Member,
        request: &Request,
        holders: Option<usize>,
    ) {
        let is_ok = request.answer.is_some_and(|(_, kind)| kind == AnswerKind::Ok);
        match request.operation {
            OperationKind::Put if is_ok => self.on_put(at, by, request, holders),
            OperationKind::Get if is_ok => self.on_get(at, by, request),
            _ => {}
        }
    }

    fn on_put(&mut self, at: Micros, by: Member, request: &Request, holders: Option<usize>) {
        self.all += 1;
        let is_safe = holders.is_some_and(|holders| holders >= self.others.div_ceil(2));
        self.lost.on_put(at, by, request, is_safe);
        if let Some(holders) = holders.filter(|_| !is_safe) {
            let others = self.others;
            self.early.note(|| {
                format!(
                    "At {} {by} answered ok to a put of client {}, which {holders} of {others} \
                     others had by then.",
                    seconds(at),
                    request.client
                )
            });
        }
        // Without a value, no get can be checked against it.
        let Some(value) = request.value.clone() else { return };
        let put = Put { client: request.client, value, answered_at: at, by, holders };
        self.puts.entry(request.key.clone()).or_default().push(put);
    }

    /// A get is stale if it returns nothing, or a value older than the latest put acknowledged
    /// before the get was sent.
    fn on_get(&mut self, at: Micros, by: Member, request: &Request) {
        let Some(puts) = self.puts.get(&request.key) else {
            return;
        };
        let told = request.value.as_ref().filter(|value| !value.is_empty());
        let before = puts.iter().filter(|put| put.answered_at < request.at);
        let Some(latest) = before.clone().max_by_key(|put| put.answered_at) else {
            return;
        };
        let was_put = before.clone().any(|put| Some(&put.value) == told);
        if told == Some(&latest.value) || (told.is_some() && !was_put) {
            return;
        }
        self.old.times += 1;
        if self.old.example.is_empty() {
            let had = latest.holders.map_or(String::new(), |holders| {
                format!(" {holders} of {} others had been sent it by then.", self.others)
            });
            let mut story = vec![format!(
                "At {} {} answered ok to a put of client {} on key {}.{had}",
                seconds(latest.answered_at),
                latest.by,
                latest.client,
                request.key
            )];
            let between = |turn: &&(Micros, String)| turn.0 > latest.answered_at && turn.0 <= at;
            story.extend(self.turns.iter().filter(between).take(6).map(|(_, line)| line.clone()));
            let value = if told.is_some() { "an older value" } else { "no value" };
            story.push(format!("At {} {by} answered a get of that key with {value}.", seconds(at)));
            self.old.example = story;
        }
    }

    pub fn finish(self) -> Vec<Symptom> {
        let mut found = Vec::new();
        if self.old.times > 0 {
            let gets = counted(self.old.times, "get", "gets");
            let what = format!("{gets} returned a value that had been overwritten.");
            let change = "Answer a put only when a majority has its entry; vote only for a \
                          candidate whose log is at least as up to date; answer gets only as a \
                          leader that has applied all that is committed.";
            found.push(symptom(SymptomKind::OldValue, what, &self.old.example, change));
        }
        if self.early.times * 50 > self.all {
            // In other programs, a put that seems to lack a majority was only not recognised.
            found.extend(self.lost.finish());
            let what = format!(
                "{} of {} puts were answered ok before a majority had them. If the leader \
                     dies then, they are lost.",
                self.early.times, self.all
            );
            let change = "Keep the client waiting until a majority has confirmed the entry, and \
                          answer then.";
            found.push(symptom(SymptomKind::EarlyOk, what, &self.early.example, change));
        }
        found
    }
}
