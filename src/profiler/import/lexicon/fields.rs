//! Finds Raft's fields in a program's messages.

use std::collections::{BTreeMap, BTreeSet};

use laconic_raft::{Cause, Kind, Member};
use laconic_records::archive::datagram::Datagram;
use serde_json::Value;

use super::forms::{Form, Lexicon, Yes};
use super::groups::{Data, Group, fields, has_data};
use super::path::{Path, entries, entries_at, truth, whole};
use super::words::{BEFORE, COMMIT, INDEX, NO, VOTE, YES, hints, is_term, words};

/// Finds Raft's fields in the messages of a group.
///
/// `is_alone` says whether no other sort of appends carries clients' data.
pub(super) fn form(
    group: &Group<'_>,
    kind: Kind,
    shared: &[String],
    data: &Data,
    is_alone: bool,
) -> Form {
    let columns = Columns::of(group);
    // Skip the terms of entries. The message's own term appears in all kinds of message.
    let is_of_entry = |name: &str| {
        ["prev", "last", "log", "entr"]
            .iter()
            .any(|stem| words(name).iter().any(|word| word.starts_with(stem)))
    };
    let is_own_term = |name: &str| is_term(name) && !is_of_entry(name) && never_falls(group, name);
    let is_own =
        |name: &str, _: &[Value]| (!shared.iter().any(|key| key == name), words(name).len());
    let term = columns.best_number(is_own_term, is_own).or_else(|| columns.rises_seldom(shared));
    let title = group.title();
    let mut form =
        Form { kind: kind.name().to_owned(), term: term.clone().map(Path), ..<_>::default() };
    let is_taken = |name: &str| term.as_deref() == Some(name) || is_term(name);
    match kind {
        Kind::Append => {
            // A commit notice may repeat an entry that another message already carried.
            let tells_commit = hints(&title, &["commit"]) && !is_alone;
            form.cause = tells_commit.then(|| Cause::Commit.name().to_owned());
            let sent = columns.entries(data).filter(|_| !tells_commit);
            form.whole_log = sent.as_ref().is_some_and(|path| grows(group, path));
            let inside = |name: &str| {
                sent.as_ref().is_some_and(|path| name.starts_with(&format!("{path}.")))
            };
            // Some programs have the field in every message but fill it in only in some.
            let stands_still = |name: &str, values: &[Value]| {
                let numbers: BTreeSet<i64> = values.iter().filter_map(whole).collect();
                (numbers.len() < 2, words(name).len())
            };
            let is_commit = |name: &str| hints(name, &COMMIT) && !inside(name);
            form.commit = columns.best_number(is_commit, stands_still).map(Path);
            let commit = form.commit.clone().map(|path| path.0);
            let is_index = |name: &str| {
                (hints(name, &INDEX) || hints(name, &BEFORE))
                    && !is_taken(name)
                    && !inside(name)
                    && commit.as_deref() != Some(name)
            };
            let places =
                sent.as_ref().map_or_default(|path| Places::of(&group.datagrams, path, data));
            let is_wrong = |name: &str, _: &[Value]| (!places.fit(name), !hints(name, &BEFORE));
            let found = columns.best_number(is_index, is_wrong).filter(|path| places.fit(path));
            match found.filter(|_| !form.whole_log).map(Path) {
                Some(path) if hints(&path.0, &BEFORE) => form.index = Some(path),
                path => form.next_index = path,
            }
            form.entries = sent.map(Path);
        }
        Kind::PreVote | Kind::Vote => {
            form.index = columns.number(|name| hints(name, &INDEX) && !is_taken(name)).map(Path);
        }
        _ => {
            let says = |name: &str| hints(name, &YES) || hints(name, &VOTE);
            let told = columns.truth(says).or_else(|| columns.truth(|_| true));
            form.yes = Some(match told {
                Some(path) => Yes::At(Path(path)),
                None => Yes::Always(!hints(&title, &NO)),
            });
            if kind == Kind::AppendReply {
                let is_index = |name: &str| hints(name, &INDEX) && !is_taken(name);
                let next = columns.number(|name| is_index(name) && hints(name, &["next"]));
                match next {
                    Some(path) => form.next_index = Some(Path(path)),
                    None => form.index = columns.number(is_index).map(Path),
                }
            }
        }
    }
    form
}

/// Drops an index of appends that the whole run contradicts. A form can have its index from
/// heartbeats, which have no entries to test it with.
pub(super) fn check_indexes(lexicon: &mut Lexicon, datagrams: &[Datagram], data: &Data) {
    for form in &mut lexicon.message {
        let (Some(entries), Some(index)) =
            (&form.entries, form.index.as_ref().or(form.next_index.as_ref()))
        else {
            continue;
        };
        let fits =
            |sent: &&Datagram| sent.to.first().is_some_and(|(to, _)| form.fits(&sent.body, *to));
        if !Places::of(&Vec::from_iter(datagrams.iter().filter(fits)), &entries.0, data)
            .fit(&index.0)
        {
            (form.index, form.next_index) = (None, None);
        }
    }
    let mut with_entries = lexicon.message.iter().filter(|form| form.entries.is_some()).peekable();
    let has_no_index = with_entries.peek().is_some()
        && with_entries
            .all(|form| form.index.is_none() && form.next_index.is_none() && !form.whole_log);
    if has_no_index {
        // The entries get numbers of our own, which no number in a reply can match.
        for form in lexicon.message.iter_mut().filter(|form| form.kind == Kind::AppendReply.name())
        {
            (form.index, form.next_index) = (None, None);
        }
    }
}

/// The values of a group's messages, by path.
struct Columns {
    values: BTreeMap<String, Vec<Value>>,
    messages: usize,
}

/// The maximum number of messages of a group that are looked into.
const MAX_SAMPLES: usize = 400;

impl Columns {
    fn of(group: &Group<'_>) -> Columns {
        let mut values: BTreeMap<String, Vec<Value>> = BTreeMap::new();
        // Sample the whole run, because the first messages carry no entries.
        let step = (group.datagrams.len() / MAX_SAMPLES).max(1);
        let mut messages = 0;
        for datagram in group.datagrams.iter().step_by(step) {
            messages += 1;
            for (path, value) in fields(&datagram.body) {
                values.entry(path).or_default().push(value);
            }
        }
        Columns { values, messages }
    }

    /// The shortest path that `fits` and whose values are whole numbers.
    fn number(&self, fits: impl Fn(&str) -> bool) -> Option<String> {
        self.best_number(fits, |_, _| ())
    }

    /// The same; of several the one with the least `rank`.
    fn best_number<R: Ord>(
        &self,
        fits: impl Fn(&str) -> bool,
        rank: impl Fn(&str, &[Value]) -> R,
    ) -> Option<String> {
        let is_number = |values: &&Vec<Value>| {
            let known = values.iter().filter(|value| !value.is_null());
            let numbers = known.clone().filter(|value| whole(value).is_some()).count();
            numbers > 0 && numbers * 10 >= known.count() * 9
        };
        let found = self.values.iter().filter(|(path, values)| fits(path) && is_number(values));
        let least = |(path, values): &(&String, &Vec<Value>)| {
            (rank(path, values), path.matches('.').count())
        };
        found.min_by_key(least).map(|(path, _)| path.clone())
    }

    /// A matching path with only boolean values. Prefers one that is sometimes true, because an
    /// unused field is always false.
    fn truth(&self, fits: impl Fn(&str) -> bool) -> Option<String> {
        let is_truth = |values: &[Value]| {
            values.iter().all(|value| !value.is_number() && truth(value).is_some())
                && values.iter().any(|value| !value.is_null())
        };
        let found = self.values.iter().filter(|(path, values)| fits(path) && is_truth(values));
        let says_yes = |values: &[Value]| values.iter().any(|value| truth(value) == Some(true));
        found.min_by_key(|(_, values)| !says_yes(values)).map(|(path, _)| path.clone())
    }

    /// Finds the term by its behaviour: a number in all kinds of message that rises rarely and
    /// never falls. The largest wins, because the others are terms of older entries.
    fn rises_seldom(&self, shared: &[String]) -> Option<String> {
        let fits = |(path, values): &(&String, &Vec<Value>)| {
            let numbers: Vec<i64> = values.iter().filter_map(whole).collect();
            let rises = numbers.windows(2).filter(|pair| pair[0] != pair[1]).count();
            shared.contains(path)
                && numbers.len() == self.messages
                && numbers.is_sorted()
                && rises <= numbers.len() / 20 + 1
        };
        let sum = |values: &[Value]| values.iter().filter_map(whole).sum::<i64>();
        let found = self.values.iter().filter(fits).max_by_key(|(_, values)| sum(values));
        found.map(|(path, _)| path.clone())
    }

    /// The path of the entries: the shortest one with client data, or else one with a suitable
    /// name.
    fn entries(&self, data: &Data) -> Option<String> {
        let count = |values: &[Value]| values.iter().filter(|value| has_data(value, data)).count();
        let most = self.values.values().map(|values| count(values)).max().unwrap_or_default();
        let carriers =
            self.values.iter().filter(|(_, values)| most > 0 && count(values) * 10 >= most * 9);
        let best = |path: &str, values: &[Value]| {
            let is_list = values.iter().any(|value| value.is_array());
            (!is_list, path.matches('.').count())
        };
        let carrier = carriers.min_by_key(|(path, values)| best(path, values));
        let named = || {
            let stems = ["entr", "log", "update", "values", "command", "data", "ops", "content"];
            let is_some = |value: &Value| value.is_array() || value.is_null() || value.is_object();
            let mut named = self.values.iter().filter(|(path, _)| hints(path, &stems));
            named.find(|(_, values)| values.iter().all(is_some)).map(|(path, _)| path.clone())
        };
        carrier.map(|(path, _)| path.clone()).or_else(named)
    }
}

/// Whether the entries at `path` are the whole log each time: the list grows, and begins the same.
fn grows(group: &Group<'_>, path: &str) -> bool {
    let path = Path(path.to_owned());
    let mut first: BTreeMap<Option<Member>, (String, u32)> = BTreeMap::new();
    let (mut same, mut other, mut longest) = (0, 0, 0);
    let mut last_sent = BTreeMap::new();
    for datagram in &group.datagrams {
        let (to, _) = &datagram.to[0];
        let Some(found) = path.of(&datagram.body, *to) else {
            continue;
        };
        let inner = found.as_str().and_then(super::path::inner_json);
        let Value::Array(list) = inner.as_ref().unwrap_or(&found) else {
            continue;
        };
        let Some(head) = list.first() else {
            continue;
        };
        let length = entries(&found);
        longest = longest.max(length);
        let head = laconic_util::words::value(head);
        // Resends to a dead follower begin the same too, and can outnumber all other appends.
        let sent = (head.clone(), length);
        if last_sent.insert((datagram.from, *to), sent.clone()) == Some(sent) {
            continue;
        }
        if let Some((known, before)) = first.get(&datagram.from) {
            if *known == head && length >= *before { same += 1 } else { other += 1 }
        }
        first.insert(datagram.from, (head, length));
    }
    longest >= 5 && same > 5 && same > other * 9
}

/// Whether the number at `path` rarely falls from one message of a sender to its next.
fn never_falls(group: &Group<'_>, path: &str) -> bool {
    let (path, mut last, mut falls) = (Path(path.to_owned()), BTreeMap::new(), 0);
    for datagram in &group.datagrams {
        let number = datagram.to.first().and_then(|(to, _)| whole(&*path.of(&datagram.body, *to)?));
        falls += usize::from(number.is_some_and(|now| last.insert(datagram.from, now) > Some(now)));
    }
    // A reply may repeat the term of a late request.
    falls <= 1 + group.datagrams.len() / 10
}

/// The first entry of each append with its datagram, to check candidate index fields.
#[derive(Default)]
struct Places<'a>(Vec<(String, Member, &'a Datagram)>);

impl<'a> Places<'a> {
    fn of(datagrams: &[&'a Datagram], entries_path: &str, data: &Data) -> Places<'a> {
        let path = Path(entries_path.to_owned());
        let with_entries = datagrams.iter().filter_map(|datagram| {
            let (to, _) = datagram.to.first()?;
            let sent = path.of(&datagram.body, *to)?;
            let mut first = entries_at(&sent).into_iter().next()?.to_string();
            if !sent.is_array() && !sent.is_object() {
                // The entry is spread over the datagram, and its key alone does not identify it.
                let parts = datagram.body.as_object()?.values();
                first.extend(parts.filter(|part| has_data(part, data)).map(Value::to_string));
            }
            Some((first, *to, *datagram))
        });
        Places(with_entries.collect())
    }

    /// Whether the number at `path` behaves like a log index over the whole run: an entry keeps its
    /// number, and a leader gives different entries different numbers. A count of keys or of
    /// committed entries does not. Without an index, the entries themselves give the order.
    fn fit(&self, path: &str) -> bool {
        let path = Path(path.to_owned());
        let mut known: BTreeMap<(Option<Member>, &str), i64> = BTreeMap::new();
        let (mut same, mut all) = (0, 0);
        for (entry, to, datagram) in &self.0 {
            let Some(index) = path.of(&datagram.body, *to).and_then(|value| whole(&value)) else {
                continue;
            };
            all += 1;
            same += usize::from(*known.entry((datagram.from, entry)).or_insert(index) == index);
        }
        let indexes: BTreeSet<_> =
            known.iter().map(|((leader, _), index)| (leader, index)).collect();
        // A leader that is elected again may replace a few of its entries.
        same * 10 >= all * 9 && indexes.len() * 50 >= known.len() * 49
    }
}
