//! Infers a lexicon from a run's datagrams, mainly from their behaviour and otherwise from their
//! names.

use std::collections::BTreeMap;
use std::fmt::Write;

use laconic_raft::Kind;
use laconic_records::archive::datagram::{Datagram, omits_zeros};

use super::counting::{answers_by_index, first_index};
use super::fields::{check_indexes, form};
use super::forms::{Condition, Form, Lexicon};
use super::groups::{Group, data, groups};
use super::path::Path;
use super::words::{APPEND, PRE, REPLY, VOTE, hints, words};

/// A lexicon that was proposed, and how far it can be trusted.
#[derive(Clone, Debug)]
pub struct Suggestion {
    /// The lexicon.
    pub lexicon: Lexicon,
    /// The evidence for each form, in the order of the lexicon.
    pub reasons: Vec<String>,
    /// The messages that were not recognised, one sentence per type.
    pub doubts: Vec<String>,
    /// How many of the messages have a form, from 0 to 1.
    pub share_read: f64,
}

/// A group with its kind.
struct Sorted<'g, 'a> {
    group: &'g Group<'a>,
    kind: Option<Kind>,
    reason: String,
}

/// Proposes the lexicon of the program whose run of `replicas` replicas left these datagrams.
pub fn suggest(datagrams: &[Datagram], replicas: usize) -> Suggestion {
    let data = data(datagrams);
    let groups = groups(datagrams, replicas, &data);
    let kinds = kinds_of(&groups);
    let sorted: Vec<Sorted<'_, '_>> = groups
        .iter()
        .zip(kinds)
        .map(|(group, (kind, reason))| Sorted { group, kind, reason })
        .collect();
    let shared = shared_keys(&groups);
    let mut lexicon = Lexicon { first_index: 1, message: Vec::new() };
    let (mut reasons, mut doubts) = (Vec::new(), Vec::new());
    let (mut read, mut all) = (0, 0);
    for sorted_group in &sorted {
        let Sorted { group, kind, reason } = sorted_group;
        all += group.datagrams.len();
        let Some(kind) = kind else {
            let name = group.title();
            let count = group.datagrams.len();
            doubts.push(format!("{count} messages of type {name:?}: {reason}"));
            continue;
        };
        read += group.datagrams.len();
        let carries = |other: &Sorted<'_, '_>| {
            other.kind == Some(Kind::Append)
                && other.group.name != group.name
                && other.group.with_data > 0.1
        };
        let is_alone = !sorted.iter().any(carries);
        let form = Form {
            when: conditions(sorted_group, &sorted),
            ..form(group, *kind, &shared, &data, is_alone)
        };
        // Of one type some messages lack keys that others have.
        let is_same = |known: &&mut Form| (&known.kind, &known.when) == (&form.kind, &form.when);
        match lexicon.message.iter_mut().find(is_same) {
            Some(known) => known.complete(form),
            None => {
                reasons.push(format!("{:?}: {reason}", group.title()));
                lexicon.message.push(form);
            }
        }
    }
    let omits_zeros = omits_zeros(datagrams);
    check_indexes(&mut lexicon, datagrams, &data);
    first_index(&mut lexicon, &groups, omits_zeros);
    answers_by_index(&mut lexicon, &groups, omits_zeros);
    // The order of the kinds, so that a person finds them.
    let mut order: Vec<usize> = (0..lexicon.message.len()).collect();
    order.sort_by_key(|place| lexicon.message[*place].kind.parse::<Kind>().ok());
    lexicon.message = order.iter().map(|place| lexicon.message[*place].clone()).collect();
    let reasons = order.iter().map(|place| reasons[*place].clone()).collect();
    let share_read = f64::from(read as u32) / f64::from((all as u32).max(1));
    Suggestion { lexicon, reasons, doubts, share_read }
}

/// The keys that most groups have.
fn shared_keys(groups: &[Group<'_>]) -> Vec<String> {
    let mut counts: BTreeMap<&String, usize> = BTreeMap::new();
    for key in groups.iter().flat_map(|group| &group.keys) {
        *counts.entry(key).or_default() += 1;
    }
    let is_shared = |(_, count): &(&String, usize)| count * 3 >= groups.len() * 2;
    counts.into_iter().filter(is_shared).map(|(key, _)| key.clone()).collect()
}

/// The kind of each group, with the reason. Requests come first, because a reply's kind follows
/// from its request.
fn kinds_of(groups: &[Group<'_>]) -> Vec<(Option<Kind>, String)> {
    let mut kinds: Vec<Option<(Option<Kind>, String)>> = groups
        .iter()
        .map(|group| {
            if let Some(kind) = own_kind(group) {
                return Some((Some(kind), "Laconic's replica has this type".to_owned()));
            }
            let asks = !is_answer(group) || has_reply(group, groups);
            asks.then(|| question_kind(group))
        })
        .collect();
    for (place, group) in groups.iter().enumerate() {
        if kinds[place].is_none() {
            kinds[place] = Some(answer_kind(group, groups, &kinds));
        }
    }
    kinds.into_iter().map(Option::unwrap_or_default).collect()
}

/// The kind of a group that has one of our own types and states its causes. It needs no guess,
/// which can take the late replies of a busy machine for requests.
fn own_kind(group: &Group<'_>) -> Option<Kind> {
    let kind = group.name.as_str()?.parse().ok()?;
    group.keys.iter().any(|key| key == "cause").then_some(kind)
}

/// Whether the group's messages answer others.
fn is_answer(group: &Group<'_>) -> bool {
    let title = group.title();
    let named =
        hints(&title, &REPLY) || group.keys.iter().any(|key| hints(key, &["granted", "success"]));
    let asks = hints(&title, &["request", "req", "ask"]);
    // A leader's messages are not replies, even if they closely follow a received message. Replies
    // follow a silence only if replicas are very busy.
    let score = 2.0 * group.prompt - group.opening - 1.5 * group.by_leader - 0.5 * group.to_all
        + if named { 1.0 } else { 0.0 }
        - if asks { 0.5 } else { 0.0 };
    score > 0.9
}

/// Whether another type is called the reply to this one, as `vote_reply` is to `vote`.
fn has_reply(group: &Group<'_>, groups: &[Group<'_>]) -> bool {
    let own = words(&group.title());
    groups.iter().any(|other| {
        let other = words(&other.title());
        let rest = other.strip_prefix(&own[..]).filter(|rest| !rest.is_empty());
        !own.is_empty() && rest.is_some_and(|rest| hints(&rest.join("_"), &REPLY))
    })
}

fn question_kind(group: &Group<'_>) -> (Option<Kind>, String) {
    let title = group.title();
    let named_vote = hints(&title, &VOTE) || group.keys.iter().any(|key| hints(key, &["candida"]));
    let named_append = hints(&title, &APPEND);
    let leads = group.by_leader > 0.5;
    let percent = |share: f64| format!("{:.0} %", share * 100.0);
    if named_vote && !(leads && group.with_data > 0.1) {
        let kind = if hints(&title, &PRE) { Kind::PreVote } else { Kind::Vote };
        return (Some(kind), "its name or fields suggest a vote request".to_owned());
    }
    if leads || (named_append && group.to_all > 0.3) {
        let by = percent(group.by_leader);
        let data = percent(group.with_data);
        return (
            Some(Kind::Append),
            format!("{by} come from the leader, {data} with clients' data"),
        );
    }
    if group.to_all > 0.5 && group.with_data < 0.1 && !named_append {
        return (Some(Kind::Vote), "a non-leader sends it to all other replicas".to_owned());
    }
    (None, "not from a leader or a candidate, and not a reply".to_owned())
}

fn answer_kind(
    group: &Group<'_>,
    groups: &[Group<'_>],
    kinds: &[Option<(Option<Kind>, String)>],
) -> (Option<Kind>, String) {
    let title = group.title();
    let mut by_kind: BTreeMap<Kind, usize> = BTreeMap::new();
    let mut names: BTreeMap<usize, usize> = BTreeMap::new();
    for (&question, count) in &group.questions {
        if let Some((Some(kind), _)) = &kinds[question] {
            *by_kind.entry(*kind).or_default() += count;
            *names.entry(question).or_default() += count;
        }
    }
    let keys = group.keys.iter().any(|key| hints(key, &["vote", "granted"]));
    let named_vote = hints(&title, &VOTE) || keys;
    let asked = by_kind.iter().max_by_key(|(_, count)| **count).map(|(kind, _)| *kind);
    let question = match asked {
        // An append may come just between a request for a vote and its answer.
        Some(Kind::Append) if named_vote && by_kind.len() > 1 => Kind::Vote,
        Some(kind) => kind,
        None if named_vote => Kind::Vote,
        None => Kind::Append,
    };
    let kind = match question {
        Kind::Append => Kind::AppendReply,
        Kind::PreVote => Kind::PreVoteReply,
        _ => Kind::VoteReply,
    };
    let most =
        names.iter().max_by_key(|(_, count)| **count).map(|(place, _)| groups[*place].title());
    let reason = match most {
        Some(name) => format!("comes promptly after {name:?}, to its sender"),
        None => "its name suggests a reply".to_owned(),
    };
    (Some(kind), reason)
}

/// The conditions that distinguish the group from other kinds: its type, a subtype, or a unique
/// key.
fn conditions(of: &Sorted<'_, '_>, all: &[Sorted<'_, '_>]) -> BTreeMap<Path, Condition> {
    let group = of.group;
    let mut when = BTreeMap::new();
    when.insert(Path("type".to_owned()), Condition::Is(group.name.clone()));
    let others = |when_sorted: bool| {
        all.iter().filter(move |other| {
            other.kind != of.kind
                && other.group.name == group.name
                && (!when_sorted || other.group.sort == group.sort)
        })
    };
    if others(false).next().is_none() {
        return when;
    }
    if let Some((key, value)) = &group.sort {
        when.insert(Path(key.clone()), Condition::Is(value.clone()));
    }
    let rest: Vec<&Sorted<'_, '_>> = others(true).collect();
    let shape = |present| Condition::Shape { present: Some(present), empty: None };
    let only_here =
        group.keys.iter().find(|key| rest.iter().all(|other| !other.group.keys.contains(*key)));
    if let Some(key) = only_here.filter(|_| !rest.is_empty()) {
        when.insert(Path(key.clone()), shape(true));
    } else {
        // Each of the others has a key that this one lacks.
        for other in rest {
            if let Some(key) = other.group.keys.iter().find(|key| !group.keys.contains(*key)) {
                when.insert(Path(key.clone()), shape(false));
            }
        }
    }
    when
}

impl Suggestion {
    /// The lexicon as a file that a person can correct.
    pub fn toml(&self) -> String {
        let mut text = String::from(
            "# How this program writes Raft's messages, as far as its datagrams show it. Correct \
             what is\n# wrong, then: laconic import RUN --lexicon THIS-FILE -o NEW-RUN\n",
        );
        let share = self.share_read * 100.0;
        // Writing to a text never fails.
        let _ = writeln!(text, "# It reads {share:.1} % of the messages between replicas.");
        for doubt in &self.doubts {
            let _ = writeln!(text, "# Not recognised: {doubt}");
        }
        let _ = writeln!(text, "\nfirst_index = {}", self.lexicon.first_index);
        for (form, reason) in self.lexicon.message.iter().zip(&self.reasons) {
            let _ = writeln!(text, "\n# {reason}\n[[message]]");
            // On one line each, so that a form is no more than ten lines.
            let keys = toml::Table::try_from(form).unwrap_or_default();
            let order = ["kind", "when"].into_iter();
            let rest =
                keys.keys().map(String::as_str).filter(|key| !["kind", "when"].contains(key));
            for key in order.chain(rest) {
                let _ = writeln!(text, "{key} = {}", keys[key]);
            }
        }
        text
    }
}

#[test]
fn our_own_reply_is_a_reply_although_it_follows_no_request() {
    use laconic_raft::{Member, Micros};

    let body = serde_json::json!({
        "src": "0000", "dst": "0001", "leader": "FFFF",
        "type": "pre_vote_reply", "term": 1, "cause": "campaign", "granted": true,
    });
    let to = vec![(Member(1), laconic_records::Fate::Delivered)];
    let late = Datagram { at: Micros::from_seconds(1), from: Some(Member(0)), to, bytes: 99, body };
    assert_eq!(suggest(&[late], 3).lexicon.message[0].kind, "pre_vote_reply");
}
