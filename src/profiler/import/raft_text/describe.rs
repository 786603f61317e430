//! One description, word by word.

use laconic_raft::{Cause, Index, Kind, Member, Micros, Term, Why};

use crate::message::SeenMessage;

/// Local destinations that are not members.
const LOCAL: [&str; 3] = ["AppendThread", "ApplyThread", "None"];

/// What a log says of a message.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Description {
    /// The sender's ID.
    pub from: String,
    /// The receiver's ID.
    pub to: String,
    /// What the library calls the message.
    pub name: String,
    term: Option<Term>,
    log_term: Option<Term>,
    index: Option<Index>,
    commit: Option<Index>,
    is_rejected: bool,
    /// How many entries it has.
    pub entries: u32,
}

/// A description and its position in the text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Found {
    /// What it says.
    pub description: Description,
    /// Where it begins, and where it ends.
    pub place: (usize, usize),
    /// Whether its entries have lines of their own, which come next.
    pub goes_on: bool,
    /// Whether the next lines list replies that wait for a disk and are not sent yet.
    pub has_answers: bool,
}

/// Takes `key` and the number after it from the beginning of `rest`.
fn number(rest: &mut &str, key: &str) -> Option<u64> {
    let after = rest.strip_prefix(key)?;
    let digits = after.bytes().take_while(u8::is_ascii_digit).count();
    let number = after[..digits].parse().ok()?;
    *rest = &after[digits..];
    Some(number)
}

/// Where a description begins in `text`, and where its type does.
pub fn begin(text: &str) -> Option<(usize, usize)> {
    let is_word = |byte: &u8| byte.is_ascii_alphanumeric();
    let is_id = |id: &str| {
        let is_number = !id.is_empty() && id.bytes().all(|byte| byte.is_ascii_hexdigit());
        is_number || LOCAL.contains(&id)
    };
    memchr::memmem::find_iter(text.as_bytes(), "->").find_map(|arrow| {
        let from = arrow - text.as_bytes()[..arrow].iter().rev().take_while(|b| is_word(b)).count();
        let to = arrow + 2 + text.as_bytes()[arrow + 2..].iter().take_while(|b| is_word(b)).count();
        let is_one = is_id(&text[from..arrow]) && is_id(&text[arrow + 2..to]);
        (is_one && text[to..].starts_with(" Msg")).then_some((from, to))
    })
}

/// The description in `text`, if there is one.
pub fn find(text: &str) -> Option<Found> {
    let (from, to) = begin(text)?;
    let (sender, receiver) = text[from..to].split_once("->")?;
    let mut rest = &text[to + 1..];
    let name = rest.bytes().take_while(u8::is_ascii_alphanumeric).count();
    let mut description = Description {
        from: sender.to_owned(),
        to: receiver.to_owned(),
        name: rest[..name].to_owned(),
        ..Description::default()
    };
    rest = &rest[name..];
    let mut goes_on = false;
    let has_answers = loop {
        if let Some(term) = number(&mut rest, " Term:") {
            description.term = Some(term);
        } else if let Some(term) = number(&mut rest, " Log:") {
            description.log_term = Some(term);
            description.index = number(&mut rest, "/");
        } else if let Some(index) = number(&mut rest, " Commit:") {
            description.commit = Some(index);
        } else if let Some(after) = rest.strip_prefix(" Rejected") {
            (description.is_rejected, rest) = (true, after);
            if number(&mut rest, " (Hint: ").is_some() {
                rest = rest.strip_prefix(')').unwrap_or(rest);
            }
        } else if number(&mut rest, " Vote:").is_some() {
        } else if let Some(list) = rest.strip_prefix(" Entries:[") {
            let (entries, end) = entries(list);
            description.entries = entries;
            goes_on = end.is_none();
            rest = &list[end.unwrap_or(list.len())..];
        } else {
            break rest.trim_start().starts_with("Responses:[");
        }
    };
    let place = (from, text.len() - rest.len());
    Some(Found { description, place, goes_on, has_answers })
}

/// Whether `word` names an entry's term and index.
fn is_place(word: &str) -> bool {
    let is_number = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    word.split_once('/').is_some_and(|(term, index)| is_number(term) && is_number(index))
}

/// Counts the entries (`TERM/INDEX Entry...`) in a list, ignoring quoted text. Also returns the
/// list's end, if it is on this line.
fn entries(list: &str) -> (u32, Option<usize>) {
    let (mut count, mut depth) = (0, 0_u32);
    let (mut is_quoted, mut is_escaped) = (false, false);
    // Where the present word begins, and the one before it.
    let (mut begin, mut before) = (0, "");
    for (place, letter) in list.char_indices() {
        match letter {
            _ if is_escaped => is_escaped = false,
            '\\' if is_quoted => is_escaped = true,
            '"' => is_quoted = !is_quoted,
            _ if is_quoted => {}
            ' ' | ',' | '\n' | '\t' | '[' | ']' => {
                let word = &list[begin..place];
                if !word.is_empty() {
                    count += u32::from(word.starts_with("Entry") && is_place(before));
                    before = word;
                }
                begin = place + 1;
                match letter {
                    '[' => depth += 1,
                    ']' if depth == 0 => return (count, Some(place + 1)),
                    ']' => depth -= 1,
                    _ => {}
                }
            }
            _ => {}
        }
    }
    (count, None)
}

/// Whether a continuation line describes an entry.
pub fn is_entry(line: &str) -> bool {
    memchr::memmem::find_iter(line.as_bytes(), " Entry").any(|place| {
        let is_other = |letter: char| !(letter.is_ascii_digit() || letter == '/');
        line[..place].rsplit(is_other).next().is_some_and(is_place)
    })
}

impl Description {
    /// Whether the message goes from one member to another.
    pub fn is_sent(&self) -> bool {
        self.from != self.to
            && !LOCAL.iter().any(|local| [&self.from, &self.to].contains(&&(*local).to_owned()))
    }

    /// The message, sent at `at` between these replicas.
    pub fn message(&self, at: Micros, from: Member, to: Member) -> SeenMessage {
        let mut message = SeenMessage::new(at, from, to);
        (message.term, message.index, message.commit) = (self.term, self.index, self.commit);
        let is_yes = !self.is_rejected;
        let own = |cause| Some(Why::Own(cause));
        let (kind, yes, why) = match &*self.name {
            "MsgApp" => (Kind::Append, None, None),
            "MsgAppResp" => (Kind::AppendReply, Some(is_yes), None),
            "MsgHeartbeat" => (Kind::Append, None, own(Cause::Heartbeat)),
            "MsgHeartbeatResp" => (Kind::AppendReply, Some(true), Some(Why::Ack(Cause::Heartbeat))),
            "MsgSnap" => (Kind::Append, None, own(Cause::CatchUp)),
            "MsgVote" => (Kind::Vote, None, None),
            "MsgVoteResp" => (Kind::VoteReply, Some(is_yes), None),
            "MsgPreVote" => (Kind::PreVote, None, None),
            "MsgPreVoteResp" => (Kind::PreVoteReply, Some(is_yes), None),
            other => {
                message.called = Some(other.into());
                return message;
            }
        };
        (message.kind, message.yes, message.why) = (Some(kind), yes, why);
        if self.name.starts_with("MsgHeartbeat") {
            // Its `Log:0/0` says nothing of any log.
            message.index = None;
        }
        if kind == Kind::Append {
            message.entries = Some(self.entries);
        }
        message
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(line: &str) -> SeenMessage {
        find(line).unwrap().description.message(Micros(0), Member(0), Member(1))
    }

    #[test]
    fn a_description_is_found_wherever_it_stands() {
        let line = "raft2026/12/20 03:04:05 DEBUG: a->1f MsgApp Term:6 Log:6/49 Commit:48 \
                    Entries:[6/50 EntryNormal \"7/1 Entry, \\\"]\", 6/51 EntryConfChange] id=3";
        let found = find(line).unwrap();
        assert_eq!((&*found.description.from, &*found.description.to), ("a", "1f"));
        assert_eq!((&line[found.place.1..], found.goes_on), (" id=3", false));
        let append = read(line);
        let fields = (append.kind, append.term, append.index);
        assert_eq!(fields, (Some(Kind::Append), Some(6), Some(49)));
        assert_eq!((append.entries, append.commit), (Some(2), Some(48)));
        let refusal = read("3->1 MsgAppResp Term:6 Log:0/49 Rejected (Hint: 40) Commit:7");
        assert_eq!((refusal.kind, refusal.yes), (Some(Kind::AppendReply), Some(false)));
        assert_eq!((refusal.index, refusal.commit), (Some(49), Some(7)));
        let beat = read("1->2 MsgHeartbeat Term:6 Log:0/0 Commit:5");
        assert_eq!((beat.index, beat.why), (None, Some(Why::Own(Cause::Heartbeat))));
        assert_eq!(read("1->2 MsgProp Term:0 Log:0/0").called.as_deref(), Some("MsgProp"));
        for other in ["a -> b Msg", "x->y MsgApp", "1->2 message", "", "->", "é->é MsgApp"] {
            assert_eq!(find(other), None, "{other}");
        }
    }

    #[test]
    fn entries_are_counted_on_one_line_and_on_several() {
        let list = |text: &str| entries(text);
        assert_eq!(list("]"), (0, Some(1)));
        assert_eq!(list("2/2 EntryNormal \"\"] x"), (1, Some(19)));
        assert_eq!(list("2/2 EntryNormal [61] put, 2/3 EntryConfChangeV2 v4] x").0, 2);
        assert_eq!(list("\n  2/2 EntryNormal \"]\"\n  2/3 EntryNormal\n]").0, 2);
        assert_eq!(list(""), (0, None));
        assert!(is_entry("  2/2 EntryNormal \"put\""));
        assert!(is_entry("h demo[8]:   12/345 EntryConfChange"));
        assert!(!is_entry("]") && !is_entry("an Entry") && !is_entry("é/2 EntryNormal"));
    }

    #[test]
    fn a_message_within_one_member_is_not_counted() {
        let local = find("1->AppendThread MsgStorageAppend Term:2 Log:2/5 Responses:[").unwrap();
        assert!(!local.description.is_sent() && local.has_answers);
        assert!(!find("None->1 MsgHup Term:0 Log:0/0").unwrap().description.is_sent());
        assert!(find("1->2 MsgApp Term:2 Log:2/5").unwrap().description.is_sent());
    }
}
