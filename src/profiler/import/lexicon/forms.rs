//! The forms of a program's messages, and how a datagram is read with them.

use std::collections::BTreeMap;

use laconic_raft::{Cause, Index, Kind, Member, Why};
use laconic_util::nearest::shorten_unknown_field;
use laconic_util::words::value as text_of;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::path::{Path, entries, truth, whole};
use crate::log::parse_word;
use crate::message::SeenMessage;
use crate::symptoms::Fields;

/// A condition on a value, for a form to match.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
#[serde(untagged)]
pub enum Condition {
    /// One of these.
    AnyOf(Vec<Value>),
    /// Whether it is there at all, and whether there is anything in it.
    Shape {
        /// Whether the key is there.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        present: Option<bool>,
        /// Whether it is null, 0, or an empty list, text or object.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        empty: Option<bool>,
    },
    /// Exactly this value.
    Is(Value),
}

impl Condition {
    fn fits(&self, found: Option<&Value>) -> bool {
        let same = |wanted: &Value| {
            found.is_some_and(|found| found == wanted || text_of(found) == text_of(wanted))
        };
        match self {
            Condition::Is(wanted) => same(wanted),
            Condition::AnyOf(all) => all.iter().any(same),
            Condition::Shape { present, empty } => {
                let is_empty = found.is_none_or(|found| entries(found) == 0);
                present.is_none_or(|wanted| wanted == found.is_some())
                    && empty.is_none_or(|wanted| wanted == is_empty)
            }
        }
    }
}

/// Whether an answer says yes.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
#[serde(untagged)]
pub enum Yes {
    /// A constant.
    Always(bool),
    /// The value at this path.
    At(Path),
}

/// How one kind of message is written. A kind can have several forms; the first that fits counts.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Form {
    /// `append`, `append_reply`, `pre_vote`, `pre_vote_reply`, `vote` or `vote_reply`.
    pub kind: String,
    /// Why such messages are sent, where the type says it: a cause, such as `commit` or
    /// `heartbeat`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<String>,
    /// What must hold, by path.
    #[serde(default)]
    pub when: BTreeMap<Path, Condition>,
    /// The term.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub term: Option<Path>,
    /// Of an append: the entries.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub entries: Option<Path>,
    /// Of an append: whether the entries are always the whole log.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub whole_log: bool,
    /// An index: of an append that before its entries, of an answer the last that it confirms, of a
    /// request for a vote the last of the log.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub index: Option<Path>,
    /// The index after that one, where the program writes this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_index: Option<Path>,
    /// Of an append: the commit index.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub commit: Option<Path>,
    /// Of an answer: whether it says yes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub yes: Option<Yes>,
}

/// A program's lexicon.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Lexicon {
    /// The index that the program gives to the first entry of its log.
    #[serde(default = "one")]
    pub first_index: i64,
    /// The forms of its messages.
    #[serde(default)]
    pub message: Vec<Form>,
}

const fn one() -> i64 {
    1
}

impl Lexicon {
    /// Reads a lexicon from the text of a TOML file.
    ///
    /// # Errors
    /// If the lexicon is invalid. The error is one line and includes the line number.
    pub fn parse(text: &str) -> Result<Lexicon, String> {
        let lexicon: Lexicon = toml::from_str(text).map_err(|error| {
            let line = error.span().map(|span| text[..span.start].matches('\n').count() + 1);
            let reason = shorten_unknown_field(error.message());
            line.map_or(reason.clone(), |line| format!("line {line}: {reason}"))
        })?;
        if lexicon.message.is_empty() {
            return Err("has no [[message]]".to_owned());
        }
        for (place, form) in lexicon.message.iter().enumerate() {
            let at_line = |error| format!("line {}: {error}", line_of_message(text, place));
            parse_word::<Kind>(&form.kind, "kind", &Kind::ALL.map(Kind::name)).map_err(at_line)?;
            if let Some(cause) = &form.cause {
                parse_word::<Cause>(cause, "cause", &Cause::ALL.map(Cause::name))
                    .map_err(at_line)?;
            }
        }
        Ok(lexicon)
    }

    /// Completes `message`, whose datagram says `body`. Returns whether a form fits.
    /// `omits_zeros` says whether a number that is not there is 0.
    pub(crate) fn read(&self, body: &Value, message: &mut SeenMessage, omits_zeros: bool) -> bool {
        let to = message.to;
        let form = self.message.iter().find(|form| form.fits(body, to));
        let kind = form.and_then(|form| form.kind.parse().ok());
        let (Some(form), Some(kind)) = (form, kind) else {
            return false;
        };
        let number = |path: &Option<Path>| match path.as_ref()?.of(body, to) {
            Some(value) => whole(&value),
            None => omits_zeros.then_some(0),
        };
        message.kind = Some(kind);
        message.term = number(&form.term).and_then(|term| term.try_into().ok());
        message.commit = number(&form.commit).map(|index| self.index(index));
        message.index = number(&form.index)
            .map(|index| self.index(index))
            .or_else(|| number(&form.next_index).map(|index| self.index(index - 1)));
        if kind == Kind::Append {
            let sent = form.entries.as_ref().and_then(|path| path.of(body, to));
            message.entries = Some(sent.map_or(0, |entries_sent| entries(&entries_sent)));
            if form.whole_log {
                message.index = Some(0);
            }
        }
        message.yes = match &form.yes {
            Some(Yes::Always(yes)) => Some(*yes),
            Some(Yes::At(path)) => path.of(body, to).as_deref().map_or(Some(false), truth),
            None => None,
        };
        // Records use a reply with `Why::Own` for messages of the store.
        let why = match (message.question(), message.yes) {
            (None, _) => Why::Own,
            (_, Some(false)) => Why::Reject,
            _ => Why::Ack,
        };
        message.why = form.cause.as_ref().and_then(|cause| cause.parse().ok()).map(why);
        true
    }

    /// What the program calls the parts of an append.
    pub fn fields(&self) -> Fields {
        let name =
            |path: &Option<Path>| Some(format!("`{}`", path.as_ref()?.0.rsplit('.').next()?));
        let first =
            |of: fn(&Form) -> &Option<Path>| self.message.iter().find_map(|form| name(of(form)));
        let usual = Fields::default();
        Fields {
            entries: first(|form| &form.entries).unwrap_or(usual.entries),
            commit: first(|form| &form.commit).unwrap_or(usual.commit),
        }
    }

    /// The entries that an append which says `body` has for `to`.
    pub fn entries(&self, body: &Value, to: Member) -> Option<Value> {
        let form = self.message.iter().find(|form| form.fits(body, to))?;
        Some(form.entries.as_ref()?.of(body, to)?.into_owned())
    }

    /// An index of the program's as Raft counts, from 1.
    fn index(&self, index: i64) -> Index {
        (index - self.first_index + 1).try_into().unwrap_or_default()
    }
}

impl Form {
    /// Fills in missing fields from `other`.
    pub(super) fn complete(&mut self, other: Form) {
        let Form { term, entries, index, next_index, commit, yes, whole_log, .. } = other;
        if self.index.is_none() && self.next_index.is_none() {
            (self.index, self.next_index) = (index, next_index);
        }
        self.term = self.term.take().or(term);
        self.entries = self.entries.take().or(entries);
        self.commit = self.commit.take().or(commit);
        self.yes = self.yes.take().or(yes);
        self.whole_log |= whole_log;
    }

    pub(super) fn fits(&self, body: &Value, to: Member) -> bool {
        self.when.iter().all(|(path, condition)| condition.fits(path.of(body, to).as_deref()))
    }
}

/// The line of the message number `place` in a lexicon's text.
pub(super) fn line_of_message(text: &str, place: usize) -> usize {
    let heads = text.lines().enumerate().filter(|(_, line)| line.trim().starts_with("[[message"));
    heads.map(|(line, _)| line + 1).nth(place).unwrap_or(1)
}
