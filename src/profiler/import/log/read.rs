//! Reads a message log, line by line.

use std::collections::BTreeMap;
use std::io::{self, BufRead, Read};

use laconic_raft::{Deposed, Event, Index, Member, MemberSet};
use laconic_records::{Address, AnswerKind, Fact, Record, SIMULATOR, Text, request_id};
use laconic_util::nearest::did_you_mean;
use laconic_util::text_file::printable;
use serde::Deserialize;
use serde_json::Value;

use super::keys::{
    EVENT_KEYS, Header, Keys, MESSAGE_KEYS, REQUEST_KEYS, VERSION, count, name, position, text,
    time, truth,
};
use super::line::{Line, Request};
use super::words::{answer_called, fate, kind_called, parse_word, short, why};
use crate::message::SeenMessage;
use crate::names::Names;

/// The maximum length of a line.
const MAX_LINE_BYTES: u64 = 1 << 20;

/// Why a log cannot be read. Each prints as one line.
#[derive(Debug, thiserror::Error)]
pub enum LogError {
    /// The system reported an error.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// A line is not one of this format.
    #[error("line {line}: {reason}")]
    Line {
        /// The line's number, from 1.
        line: u64,
        /// What is wrong with it.
        reason: String,
    },
}

/// Reads a log, line by line.
#[derive(Debug)]
pub struct LogReader<R> {
    input: R,
    line: u64,
    text: Vec<u8>,
    names: Names,
    clients: BTreeMap<String, Address>,
    states: bool,
    run: Option<Value>,
    /// Unknown keys, each with the first line that has it.
    unknown: BTreeMap<String, u64>,
    /// What the first line says, unless it is a header.
    first: Option<Value>,
    /// The highest index that an event has reported as committed.
    committed: Index,
}

impl<R: BufRead> LogReader<R> {
    /// Reads the header of `input`, if it has one.
    ///
    /// # Errors
    /// If it cannot be read, or its first line is not one of this format.
    pub fn new(input: R) -> Result<LogReader<R>, LogError> {
        let mut reader = LogReader {
            input,
            line: 0,
            text: Vec::new(),
            names: Names::default(),
            clients: BTreeMap::new(),
            states: false,
            run: None,
            unknown: BTreeMap::new(),
            first: None,
            committed: 0,
        };
        let Some(first) = reader.next_value()? else {
            return Err(reader.wrong("the log is empty"));
        };
        if first.get("message_log").is_none() {
            reader.first = Some(first);
            return Ok(reader);
        }
        let header = Header::deserialize(first).map_err(|error| reader.wrong(error))?;
        if header.message_log != VERSION {
            let found = header.message_log;
            let words = format!("a log of version {found}, this program reads {VERSION}");
            return Err(reader.wrong(words));
        }
        (reader.states, reader.run) = (header.states, header.run);
        for replica in &header.replicas {
            let replica = name(replica).map_err(|_| reader.wrong("a replica has no name"))?;
            reader.member(&replica).map_err(|error| reader.wrong(error))?;
        }
        reader.names.close_if_any();
        Ok(reader)
    }

    /// Whether each change of a replica's state has a line.
    pub const fn tells_states(&self) -> bool {
        self.states
    }

    /// `run.json` of the run that the log was made of.
    pub fn run(&mut self) -> Option<Value> {
        self.run.take()
    }

    /// The names of the replicas that were seen so far.
    pub const fn names(&self) -> &Names {
        &self.names
    }

    /// One warning for each unknown key.
    pub fn remarks(&self) -> Vec<String> {
        let known = || MESSAGE_KEYS.into_iter().chain(REQUEST_KEYS).chain(EVENT_KEYS);
        let tell = |(key, line): (&String, &u64)| {
            let hint = did_you_mean(key, known().chain(["message_log"]));
            format!("line {line}: unknown key {:?} is ignored{hint}", printable(key))
        };
        self.unknown.iter().map(tell).collect()
    }

    /// The next line; `None` at the end.
    ///
    /// # Errors
    /// If it cannot be read or is not one of this format.
    pub fn next_line(&mut self) -> Result<Option<Line>, LogError> {
        let value = match self.first.take() {
            Some(first) => first,
            None => match self.next_value()? {
                Some(value) => value,
                None => return Ok(None),
            },
        };
        let Value::Object(object) = value else {
            return Err(self.wrong("not an object"));
        };
        let event = object.get("event").or(object.get("fact"));
        let keys = Keys { object: &object, event: event.and_then(Value::as_str) };
        let (line, known) = if event.is_some() {
            (self.fact(&keys).map(Line::Fact), &EVENT_KEYS[..])
        } else if object.contains_key("operation") {
            (self.request(&keys).map(Line::Request), &REQUEST_KEYS[..])
        } else {
            (self.message(&keys).map(Line::Message), &MESSAGE_KEYS[..])
        };

        for key in object.keys().filter(|key| !known.contains(&key.as_str())) {
            if self.unknown.len() < 20 {
                self.unknown.entry(key.clone()).or_insert(self.line);
            }
        }
        line.map(Some).map_err(|reason| self.wrong(reason))
    }

    fn next_value(&mut self) -> Result<Option<Value>, LogError> {
        loop {
            self.text.clear();
            self.line += 1;
            let read =
                self.input.by_ref().take(MAX_LINE_BYTES).read_until(b'\n', &mut self.text)?;
            if read == 0 {
                return Ok(None);
            }
            if read as u64 == MAX_LINE_BYTES {
                return Err(self.wrong("longer than 1 MB: this is not a message log"));
            }
            let text = self.text.trim_ascii();
            // Logs that were joined have the byte-order mark of each part.
            let text = text.strip_prefix(b"\xef\xbb\xbf").unwrap_or(text);
            if !text.is_empty() {
                let value = serde_json::from_slice(text);
                let hint = match text {
                    [b'[', ..] => "; convert an array to one object per line with jq -c '.[]'",
                    _ => "",
                };
                return value.map(Some).map_err(|error| self.wrong(short(&error) + hint));
            }
        }
    }

    fn wrong(&self, reason: impl ToString) -> LogError {
        LogError::Line { line: self.line, reason: printable(&reason.to_string()) }
    }

    fn member(&mut self, name: &str) -> Result<Member, String> {
        self.names.add(name).map_err(|error| error.to_string())
    }

    /// The replica that `key` names, if the line has that key.
    fn member_at(&mut self, keys: &Keys<'_>, key: &str) -> Result<Option<Member>, String> {
        keys.optional(key, name)?.map(|name| self.member(&name)).transpose()
    }

    fn message(&mut self, keys: &Keys<'_>) -> Result<SeenMessage, String> {
        let from = self.member(&keys.required("from", name)?)?;
        let to = self.member(&keys.required("to", name)?)?;
        if from == to {
            return Err("from and to are the same replica".to_owned());
        }

        let called = keys.required("kind", text)?;
        let kind = kind_called(&called);
        let is_heartbeat = called.to_lowercase().ends_with("heartbeat");
        let (cause, form) = (keys.optional("cause", text)?, keys.optional("form", text)?);
        Ok(SeenMessage {
            at: keys.required("at_us", time)?,
            from,
            to,
            kind,
            called: kind.is_none().then(|| called.into()),
            number: keys.optional("n", count)?,
            term: keys.optional("term", position)?,
            index: keys.optional("index", position)?,
            entries: keys.optional("entries", count)?.or(is_heartbeat.then_some(0)),
            commit: keys.optional("commit", position)?,
            yes: keys.optional("yes", truth)?,
            answers: keys.optional("answers", count)?,
            bytes: keys.optional("bytes", count)?,
            why: cause.map(|cause| why(&cause, form.as_deref())).transpose()?,
            fate: keys.optional("fate", text)?.as_deref().map(fate).transpose()?,
            ended_at: keys.optional("ended_at_us", time)?,
        })
    }

    fn request(&mut self, keys: &Keys<'_>) -> Result<Request, String> {
        let client = keys.required("client", name)?;
        let next = Address((self.clients.len() as u16).saturating_add(0x100));
        let client = client.parse().unwrap_or_else(|_| *self.clients.entry(client).or_insert(next));

        let operation = keys.required("operation", text)?.to_lowercase();
        let answer = match (keys.optional("answered_at_us", time)?, keys.optional("answer", text)?)
        {
            (None, _) => None,
            (Some(at), None) => Some((at, AnswerKind::Ok)),
            (Some(at), Some(kind)) => Some((at, answer_called(&kind)?)),
        };
        Ok(Request {
            at: keys.required("at_us", time)?,
            client,
            mid: keys.required("request", name)?.into(),
            operation: parse_word(&operation, "operation", &["get", "put"])?,
            key: keys.optional("key", text)?.unwrap_or_default().into(),
            value: keys.optional("value", text)?.map(Text::from),
            to: self.member_at(keys, "to")?,
            answer,
            by: self.member_at(keys, "by")?,
            leader: self.member_at(keys, "leader")?,
            entry: None,
        })
    }

    /// Parses a fault or a state change.
    fn fact(&mut self, keys: &Keys<'_>) -> Result<Record, String> {
        let event = keys.event.ok_or("an event's name must be a string")?;
        let at = keys.required("at_us", time)?;

        let fact = match event {
            "killed" | "ended" => {
                let member = self.member(&keys.required("replica", name)?)?;
                Fact::Killed { member, by_itself: event == "ended" }
            }
            "healed" => Fact::Partitioned { majority: MemberSet::EMPTY },
            "partitioned" => {
                let names = keys.object.get("majority").and_then(Value::as_array);
                let names = names.ok_or("a partition needs majority, a list of replicas")?;
                let members = names.iter().map(|replica| self.member(&name(replica)?));
                Fact::Partitioned { majority: members.collect::<Result<_, _>>()? }
            }
            "woken" => Fact::Woken,
            "asked" | "taken" | "answered" => request_fact(event, keys)?,
            _ => Fact::State(self.state(event, keys)?),
        };
        let source = match fact {
            Fact::Killed { .. } | Fact::Partitioned { .. } => SIMULATOR,
            _ => self.member(&keys.required("replica", name)?)?,
        };
        Ok(Record { at, source, fact })
    }

    fn state(&mut self, event: &str, keys: &Keys<'_>) -> Result<Event, String> {
        let number = |key| keys.required(key, position);
        Ok(match event {
            "pre_candidate" => Event::BecamePreCandidate { term: number("term")? },
            "candidate" => Event::BecameCandidate { term: number("term")? },
            "leader" => {
                // A new leader has at least the entries that are committed.
                let heard_commit = keys.optional("commit", position)?.unwrap_or(self.committed);
                let opened = keys.optional("index", position)?.unwrap_or(self.committed);
                Event::BecameLeader { term: number("term")?, heard_commit, opened }
            }
            "stepped_down" => {
                let lost = keys.object.get("reason").is_some_and(|reason| reason == "no_quorum");
                let reason = if lost { Deposed::NoQuorum } else { Deposed::HigherTerm };
                Event::SteppedDown { term: number("term")?, reason }
            }
            "committed" => {
                let through = number("index")?;
                self.committed = self.committed.max(through);
                Event::Committed { through }
            }
            "batch" => Event::BatchSent { first: number("first")?, last: number("index")? },
            other => {
                let known = ["killed", "ended", "partitioned", "healed", "leader", "committed"];
                return Err(format!("no event is called {other:?}{}", did_you_mean(other, known)));
            }
        })
    }
}

/// What a replica did with a client's request.
fn request_fact(event: &str, keys: &Keys<'_>) -> Result<Fact, String> {
    let number = |key| keys.required(key, position);
    let word = |key| keys.required(key, name);
    let client = word("client")?.parse().map_err(|error| format!("{error}"))?;
    let request = word("request")?;
    let request = u64::from_str_radix(&request, 16).unwrap_or_else(|_| request_id(&request));
    Ok(match event {
        "asked" => {
            let operation = parse_word(&word("operation")?, "operation", &["get", "put"])?;
            Fact::Asked { client, request, operation }
        }
        "taken" => Fact::Taken { client, request, index: number("index")?, term: number("term")? },
        _ => {
            let outcome = answer_called(&word("answer")?)?;
            let (index, term) = (number("index")?, number("term")?);
            Fact::Answered { client, request, outcome, index, term }
        }
    })
}
