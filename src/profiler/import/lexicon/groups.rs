//! Groups the datagrams between replicas by shape, and measures each group's behaviour.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use laconic_raft::{Member, Micros};
use laconic_records::Fate;
use laconic_records::archive::datagram::Datagram;
use laconic_util::words::value as text_of;
use serde_json::Value;

use super::path::inner_json;
use super::words::{APPEND, REPLY, VOTE, hints};

/// Keys that every datagram of the course has, or that name a client's request.
const COMMON: [&str; 5] = ["src", "dst", "leader", "type", "MID"];
/// The longest delay of a reply.
const PROMPT: Micros = Micros::from_millis(50);
/// The maximum number of values of a key that tells sorts apart.
const MAX_SORTS: usize = 12;
/// `leader` while none is known.
const EVERYONE: &str = "FFFF";
/// How deep values are looked for.
const DEPTH: usize = 3;

/// Datagrams that look the same.
#[derive(Debug, Default)]
pub struct Group<'a> {
    /// The value of `type`, and of another key that tells sorts apart, if there is one.
    pub name: Value,
    pub sort: Option<(String, Value)>,
    /// The keys that they have.
    pub keys: BTreeSet<String>,
    /// Each has a sender, and at least one receiver.
    pub datagrams: Vec<&'a Datagram>,
    /// How often each group was the last message in the opposite direction.
    pub questions: BTreeMap<usize, usize>,
    /// The share sent promptly after a message from their receiver.
    pub prompt: f64,
    /// The share sent after all their receivers had been silent. Replies never are.
    pub opening: f64,
    /// The share that name their sender as the leader.
    pub by_leader: f64,
    /// The share that carry client data.
    pub with_data: f64,
    /// The share sent to all other replicas, in one datagram or in several at once.
    pub to_all: f64,
}

/// Texts that clients have put: keys, values and names of requests.
pub type Data = HashSet<String>;

impl Group<'_> {
    /// The type's name, and the sort's, as one text.
    pub fn title(&self) -> String {
        let sort = self.sort.iter().map(|(_, value)| text_of(value));
        [text_of(&self.name)].into_iter().chain(sort).collect::<Vec<_>>().join(" ")
    }
}

/// What clients have put, by their requests.
pub fn data(datagrams: &[Datagram]) -> Data {
    let requests = datagrams.iter().filter(|datagram| datagram.from.is_none());
    let texts = requests.flat_map(|datagram| {
        ["key", "value", "MID"].map(|key| datagram.body[key].as_str().map(str::to_owned))
    });
    texts.flatten().filter(|text| text.len() >= 3).collect()
}

/// Whether something in `value` is in `data`.
pub fn has_data(value: &Value, data: &Data) -> bool {
    match value {
        Value::String(text) => {
            data.contains(text)
                || inner_json(text).is_some_and(|inner| has_data(&inner, data))
                // Some write an entry as one text.
                || words_in(text).any(|word| data.contains(word))
        }
        Value::Array(list) => list.iter().rev().any(|value| has_data(value, data)),
        Value::Object(object) => {
            object.iter().any(|(key, value)| data.contains(key) || has_data(value, data))
        }
        _ => false,
    }
}

/// The parts of a text that are letters and digits.
fn words_in(text: &str) -> impl Iterator<Item = &str> {
    text.split(|letter: char| !letter.is_alphanumeric())
}

/// The values in a datagram, each with its path, except for the common keys. An ID of a replica on
/// the way is written `{to}`.
pub fn fields(body: &Value) -> Vec<(String, Value)> {
    let mut found = Vec::new();
    if let Value::Object(object) = body {
        for (key, value) in object.iter().filter(|(key, _)| !COMMON.contains(&key.as_str())) {
            collect(key.clone(), value, DEPTH, &mut found);
        }
    }
    found
}

fn collect(path: String, value: &Value, depth: usize, found: &mut Vec<(String, Value)>) {
    let inner = value.as_str().and_then(inner_json);
    if let Value::Object(object) = inner.as_ref().unwrap_or(value)
        && depth > 1
    {
        let is_id =
            |key: &String| key.len() == 4 && key.parse::<laconic_records::Address>().is_ok();
        let by_receiver = !object.is_empty() && object.keys().all(is_id);
        if by_receiver {
            // The largest part represents all.
            let most = object.values().max_by_key(|value| value.to_string().len());
            most.iter()
                .for_each(|value| collect(format!("{path}.{{to}}"), value, depth - 1, found));
        } else {
            for (key, value) in object.iter().take(30) {
                collect(format!("{path}.{key}"), value, depth - 1, found);
            }
        }
    }
    found.push((path, value.clone()));
}

/// A key besides `type` that tells sorts of messages apart, as where each is `{"type": "raft"}`.
fn sorting_key(datagrams: &[&Datagram]) -> Option<String> {
    let mut values: BTreeMap<&String, BTreeSet<&str>> = BTreeMap::new();
    for object in datagrams.iter().filter_map(|datagram| datagram.body.as_object()) {
        for (key, value) in object.iter().filter(|(key, _)| !COMMON.contains(&key.as_str())) {
            if let Some(text) = value.as_str() {
                let known = values.entry(key).or_default();
                if known.len() <= MAX_SORTS {
                    known.insert(text);
                }
            }
        }
    }
    let hint = |text: &&&str| [&VOTE[..], &APPEND, &REPLY].iter().any(|stems| hints(text, stems));
    let tells = |known: &BTreeSet<&str>| {
        (2..=MAX_SORTS).contains(&known.len())
            && known.iter().filter(hint).count() * 2 > known.len()
    };
    values.into_iter().find(|(_, known)| tells(known)).map(|(key, _)| key.clone())
}

/// Sorts the datagrams between replicas.
pub fn groups<'a>(datagrams: &'a [Datagram], replicas: usize, data: &Data) -> Vec<Group<'a>> {
    let between: Vec<&Datagram> = datagrams
        .iter()
        .filter(|datagram| datagram.from.is_some() && !datagram.to.is_empty())
        .filter(|datagram| datagram.body.is_object() && datagram.body["type"] != "hello")
        .collect();
    let sorting = sorting_key(&between);
    let mut groups: Vec<Group<'a>> = Vec::new();
    let mut places: BTreeMap<String, usize> = BTreeMap::new();
    // By receiver and sender: when the receiver got something last; the same for what can be a
    // question, with its group.
    let mut heard: Vec<Option<Micros>> = vec![None; replicas * replicas];
    let mut last: Vec<Option<(Micros, usize)>> = vec![None; replicas * replicas];
    let mut at_once: Vec<(Micros, usize, usize)> = vec![(Micros(0), 0, 0); replicas];
    for datagram in between {
        let Some(from) = datagram.from else {
            continue;
        };
        let body = &datagram.body;
        let keys: BTreeSet<String> =
            body.as_object().into_iter().flat_map(|object| object.keys().cloned()).collect();
        let sort = sorting.as_ref().and_then(|key| Some((key.clone(), body.get(key)?.clone())));
        let looks = format!("{} {sort:?} {keys:?}", body["type"]);
        let place = *places.entry(looks).or_insert_with(|| {
            let name = body["type"].clone();
            groups.push(Group { name, sort, keys, ..Group::default() });
            groups.len() - 1
        });
        let group = &mut groups[place];
        group.datagrams.push(datagram);
        group.with_data += f64::from(has_data(body, data));
        group.by_leader += f64::from(body["leader"].as_str() == Some(&from.to_string()));
        let (begun, of, sent) = &mut at_once[from.rank()];
        if *of != place || datagram.at.since(*begun) > Micros::from_millis(5) {
            (*begun, *of, *sent) = (datagram.at, place, 0);
        }
        *sent += datagram.to.len();
        if *sent == replicas - 1 {
            group.to_all += if datagram.to.len() > 1 { 1.0 } else { *sent as f64 };
        }
        let links = |(to, _): &(Member, Fate)| from.rank() * replicas + to.rank();
        let is_recent = |at: Micros| datagram.at.since(at) <= PROMPT;
        let is_opening = |to: &(Member, Fate)| !heard[links(to)].is_some_and(is_recent);
        group.opening += f64::from(datagram.to.iter().all(is_opening));
        let asked = datagram.to.iter().filter_map(|to| last[links(to)]);
        if let Some((_, question)) = asked.filter(|(at, _)| is_recent(*at)).max() {
            group.prompt += 1.0;
            *group.questions.entry(question).or_default() += 1;
        }
        // A broadcast from a follower is a reply, not a request.
        let leader = body["leader"].as_str().unwrap_or(EVERYONE);
        let follows = leader != EVERYONE && leader != from.to_string();
        let asks = datagram.to.len() == 1 || !follows;
        for (to, _) in datagram.to.iter().filter(|(_, fate)| fate.is_received()) {
            let link = to.rank() * replicas + from.rank();
            heard[link] = Some(datagram.at);
            if asks {
                last[link] = Some((datagram.at, place));
            }
        }
    }

    // So far the shares are counts.
    for Group { datagrams, prompt, opening, by_leader, with_data, to_all, .. } in &mut groups {
        for count in [prompt, opening, by_leader, with_data, to_all] {
            *count /= datagrams.len() as f64;
        }
    }
    groups
}
