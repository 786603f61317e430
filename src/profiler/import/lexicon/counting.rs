//! How a program counts the entries of its log.

use std::collections::BTreeMap;

use laconic_raft::{Kind, Member, Micros};
use laconic_records::archive::datagram::Datagram;

use super::forms::{Form, Lexicon};
use super::groups::Group;
use super::path::{Path, entries, whole};
use crate::message::SeenMessage;

/// An append with entries, as its program counts.
#[derive(Clone, Copy)]
struct Counted {
    at: Micros,
    /// The index that it names, which is that of its first entry or the one before.
    index: i64,
    entries: i64,
}

/// Infers the program's index convention. The first append with entries shows the first index. The
/// highest commit index shows whether an append names its first entry or the previous one.
pub(super) fn first_index(lexicon: &mut Lexicon, groups: &[Group<'_>], omits_zeros: bool) {
    let appends = |form: &&Form| form.kind == Kind::Append.name();
    let (mut counted, mut committed) = (Vec::new(), None);
    for form in lexicon.message.iter().filter(appends) {
        let (sent, path) = (&form.entries, form.index.as_ref().or(form.next_index.as_ref()));
        for datagram in groups.iter().flat_map(|group| &group.datagrams) {
            let body = &datagram.body;
            let Some((to, _)) = datagram.to.first().filter(|(to, _)| form.fits(body, *to)) else {
                continue;
            };
            let number = |path: &Path| match path.of(body, *to) {
                Some(value) => whole(&value),
                None => omits_zeros.then_some(0),
            };
            committed = committed.max(form.commit.as_ref().and_then(number));
            let entries =
                sent.as_ref().and_then(|path| path.of(body, *to)).map_or(0, |sent| entries(&sent));
            if let (true, Some(index)) = (entries > 0, path.and_then(number)) {
                counted.push(Counted { at: datagram.at, index, entries: i64::from(entries) });
            }
        }
    }
    let Some(first) = counted.iter().min_by_key(|append| append.at) else {
        return;
    };
    let after_last = counted.iter().map(|append| append.index + append.entries).max();
    if first.index < 0 || (committed.is_some() && committed == after_last) {
        for form in lexicon.message.iter_mut().filter(|form| form.kind == Kind::Append.name()) {
            form.index = form.index.take().or(form.next_index.take());
        }
    }
    let names_before = lexicon.message.iter().filter(appends).any(|form| form.index.is_some());
    // A log begins at -1, 0 or 1.
    lexicon.first_index = (first.index + i64::from(names_before)).clamp(-1, 1);
}

/// Infers whether a reply names the last confirmed index or the next wanted one, by comparing
/// replies with their appends. Drops a number that is neither.
pub(super) fn answers_by_index(lexicon: &mut Lexicon, groups: &[Group<'_>], omits_zeros: bool) {
    let known = lexicon.clone();
    let mut newest: BTreeMap<Member, u64> = BTreeMap::new();
    let mut differences: BTreeMap<usize, BTreeMap<i64, usize>> = BTreeMap::new();
    let mut all: Vec<&Datagram> = groups.iter().flat_map(|group| group.datagrams.clone()).collect();
    all.sort_by_key(|datagram| datagram.at);
    for datagram in all {
        let Some(from) = datagram.from else {
            continue;
        };
        for (to, _) in &datagram.to {
            let mut message = SeenMessage::new(datagram.at, from, *to);
            let fits = |form: &Form| form.fits(&datagram.body, *to);
            let Some(place) = known.message.iter().position(fits) else {
                continue;
            };
            known.read(&datagram.body, &mut message, omits_zeros);
            match message.kind {
                Some(Kind::Append) if message.entries > Some(0) => {
                    newest.extend(message.through().map(|through| (*to, through)));
                }
                Some(Kind::AppendReply) if message.yes != Some(false) => {
                    if let (Some(index), Some(sent)) = (message.index, newest.remove(&from)) {
                        let difference = index as i64 - sent as i64;
                        *differences.entry(place).or_default().entry(difference).or_default() += 1;
                    }
                }
                _ => {}
            }
        }
    }
    for (place, counts) in differences {
        let usual =
            counts.iter().max_by_key(|(_, count)| **count).map(|(difference, _)| *difference);
        let near: usize = counts.range(-1..=1).map(|(_, count)| count).sum();
        let is_index = near * 4 >= counts.values().sum();
        let form = &mut lexicon.message[place];
        match usual {
            _ if !is_index => (form.index, form.next_index) = (None, None),
            Some(1) if form.index.is_some() => form.next_index = form.index.take(),
            Some(-1) if form.next_index.is_some() => form.index = form.next_index.take(),
            _ => {}
        }
    }
}
