//! Reads a message log, line by line.

use std::collections::BTreeMap;
use std::io::{self, BufRead, Read};

use laconic_raft::{Deposed, Event, Index, Member, MemberSet};
use laconic_records::{Address, AnswerKind, Fact, Record, SIMULATOR, Text, request_id};
use laconic_util::nearest::did_you_mean;
use laconic_util::text_file::printable;
use serde::Deserialize;
use serde_json::{Map, Value};

use super::keys::{
    EVENT_KEYS, Header, MESSAGE_KEYS, MessageLine, REQUEST_KEYS, RequestLine, VERSION, moment,
    position,
};
use super::line::{Line, Request};
use super::words::{answer_called, fate, kind_called, micros, parse_word, short, why, word};
use crate::message::SeenMessage;
use crate::names::{Names, TooMany};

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
        for name in &header.replicas {
            let name = word(name).ok_or_else(|| reader.wrong("a replica has no name"))?;
            reader.names.add(&name).map_err(|error| reader.wrong(error))?;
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
            let hint = did_you_mean(key, known());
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
        let line = if object.contains_key("event") || object.contains_key("fact") {
            self.fact(&object)
        } else if object.contains_key("operation") {
            self.request(object)
        } else {
            self.message(object)
        };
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

    fn member(&mut self, name: &Value) -> Result<Member, String> {
        let name = word(name).ok_or("a replica's name must be a string or a number")?;
        self.names.add(&name).map_err(|error: TooMany| error.to_string())
    }

    fn note(&mut self, others: impl IntoIterator<Item = String>) {
        for key in others {
            if self.unknown.len() < 20 {
                self.unknown.entry(key).or_insert(self.line);
            }
        }
    }

    fn message(&mut self, object: Map<String, Value>) -> Result<Line, String> {
        let line = MessageLine::deserialize(&object).map_err(|error| {
            // serde does not name the key of a wrong value.
            let mut reasons = ["term", "index", "commit"].map(|key| optional(&object, key).err());
            reasons.iter_mut().find_map(Option::take).unwrap_or_else(|| short(&error))
        })?;
        let is_heartbeat = line.kind.to_lowercase().ends_with("heartbeat");
        self.note(line.others.into_keys());
        let why = match &line.cause {
            Some(cause) => Some(why(cause, line.form.as_deref())?),
            None => None,
        };
        let (from, to) = (self.member(&line.from)?, self.member(&line.to)?);
        if from == to {
            return Err("from and to are the same replica".to_owned());
        }
        Ok(Line::Message(SeenMessage {
            called: kind_called(&line.kind).is_none().then(|| line.kind.as_str().into()),
            kind: kind_called(&line.kind),
            number: line.n,
            term: line.term,
            index: line.index,
            entries: line.entries.or(is_heartbeat.then_some(0)),
            commit: line.commit,
            yes: line.yes,
            answers: line.answers,
            bytes: line.bytes,
            why,
            fate: line.fate.as_deref().map(fate).transpose()?,
            ended_at: line.ended_at_us.map(micros).transpose()?,
            ..SeenMessage::new(micros(line.at_us)?, from, to)
        }))
    }

    fn request(&mut self, object: Map<String, Value>) -> Result<Line, String> {
        let line = RequestLine::deserialize(Value::Object(object)).map_err(|e| short(&e))?;
        self.note(line.others.into_keys());
        let client = word(&line.client).ok_or("a client's name must be a string or a number")?;
        let next = Address((self.clients.len() as u16).saturating_add(0x100));
        let client = match client.parse() {
            Ok(address) => address,
            Err(_) => *self.clients.entry(client).or_insert(next),
        };
        let operation = parse_word(&line.operation.to_lowercase(), "operation", &["get", "put"])?;
        let answer = match (line.answered_at_us, &line.answer) {
            (None, _) => None,
            (Some(at), None) => Some((micros(at)?, AnswerKind::Ok)),
            (Some(at), Some(kind)) => Some((micros(at)?, answer_called(kind)?)),
        };
        let to = line.to.as_ref().map(|name| self.member(name)).transpose()?;
        Ok(Line::Request(Request {
            at: micros(line.at_us)?,
            client,
            mid: word(&line.request).ok_or("a request's name must be a string or a number")?.into(),
            operation,
            key: line.key.into(),
            value: line.value.map(Text::from),
            to,
            answer,
            by: line.by.as_ref().map(|name| self.member(name)).transpose()?,
            leader: line.leader.as_ref().map(|name| self.member(name)).transpose()?,
            entry: None,
        }))
    }

    /// Parses a fault or a state change.
    fn fact(&mut self, object: &Map<String, Value>) -> Result<Line, String> {
        let name = object.get("event").or(object.get("fact")).and_then(Value::as_str);
        let name = name.ok_or("an event's name must be a string")?;
        self.note(object.keys().filter(|key| !EVENT_KEYS.contains(&key.as_str())).cloned());
        let number = |key: &str| required(object, name, key);
        let at = moment(object.get("at_us").ok_or("an event needs at_us")?);
        let at = micros(at.map_err(|error| format!("at_us: {error}"))?)?;
        let replica = object.get("replica");
        let replica = replica.map(|name| self.member(name)).transpose()?;
        let own = |fact: Fact| -> Result<Record, String> {
            let source = replica.ok_or_else(|| needs(name, "replica"))?;
            Ok(Record { at, source, fact })
        };
        let state = |event: Event| own(Fact::State(event));
        let by_simulator = |fact| Ok(Record { at, source: SIMULATOR, fact });
        let record = match name {
            "killed" | "ended" => {
                let member = own(Fact::Woken)?.source;
                by_simulator(Fact::Killed { member, by_itself: name == "ended" })
            }
            "healed" => by_simulator(Fact::Partitioned { majority: MemberSet::EMPTY }),
            "partitioned" => {
                let names = object.get("majority").and_then(Value::as_array);
                let names = names.ok_or("a partition needs majority, a list of replicas")?;
                let majority: Result<MemberSet, String> =
                    names.iter().map(|name| self.member(name)).collect();
                by_simulator(Fact::Partitioned { majority: majority? })
            }
            "pre_candidate" => state(Event::BecamePreCandidate { term: number("term")? }),
            "candidate" => state(Event::BecameCandidate { term: number("term")? }),
            "leader" => {
                // A new leader has at least the entries that are committed.
                let heard_commit = optional(object, "commit")?.unwrap_or(self.committed);
                let opened = optional(object, "index")?.unwrap_or(self.committed);
                state(Event::BecameLeader { term: number("term")?, heard_commit, opened })
            }
            "stepped_down" => {
                let lost = object.get("reason").and_then(Value::as_str) == Some("no_quorum");
                let reason = if lost { Deposed::NoQuorum } else { Deposed::HigherTerm };
                state(Event::SteppedDown { term: number("term")?, reason })
            }
            "committed" => {
                let through = number("index")?;
                self.committed = self.committed.max(through);
                state(Event::Committed { through })
            }
            "batch" => state(Event::BatchSent { first: number("first")?, last: number("index")? }),
            "woken" => own(Fact::Woken),
            "asked" | "taken" | "answered" => own(request_fact(name, object)?),
            other => {
                let known = ["killed", "ended", "partitioned", "healed", "leader", "committed"];
                Err(format!("no event is called {other:?}{}", did_you_mean(other, known)))
            }
        };
        record.map(Line::Fact)
    }
}

/// What a replica did with a client's request.
fn request_fact(name: &str, object: &Map<String, Value>) -> Result<Fact, String> {
    let number = |key: &str| required(object, name, key);
    let text = |key: &str| object.get(key).and_then(word).ok_or_else(|| needs(name, key));
    let client = text("client")?.parse().map_err(|error| format!("{error}"))?;
    let request = text("request")?;
    let request = u64::from_str_radix(&request, 16).unwrap_or_else(|_| request_id(&request));
    Ok(match name {
        "asked" => {
            let operation = parse_word(&text("operation")?, "operation", &["get", "put"])?;
            Fact::Asked { client, request, operation }
        }
        "taken" => Fact::Taken { client, request, index: number("index")?, term: number("term")? },
        _ => {
            let outcome = answer_called(&text("answer")?)?;
            let (index, term) = (number("index")?, number("term")?);
            Fact::Answered { client, request, outcome, index, term }
        }
    })
}

/// The term or index under `key`, if the line has one.
fn optional(object: &Map<String, Value>, key: &str) -> Result<Option<u64>, String> {
    let value = object.get(key).unwrap_or(&Value::Null);
    position(value).map_err(|error| format!("{key}: {error}"))
}

/// The term or index under `key`, without which the `event` means nothing.
fn required(object: &Map<String, Value>, event: &str, key: &str) -> Result<u64, String> {
    optional(object, key)?.ok_or_else(|| needs(event, key))
}

fn needs(event: &str, key: &str) -> String {
    format!("the event {event} needs {key}")
}
