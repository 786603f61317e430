//! Compares lists with vectors, and counts what a search looks at.

use super::tree::{List, Summarised};

impl Summarised for u64 {
    type Summary = u64;

    fn summary(&self) -> u64 {
        self % 1_000
    }
}

impl Summarised for Vec<u8> {
    type Summary = ();

    fn summary(&self) {}

    fn sort_key(&self) -> Option<&[u8]> {
        Some(self)
    }
}

/// Keys that are prefixes of each other, end in zeros, come twice, or differ only late.
fn awkward_key(drawn: u64) -> Vec<u8> {
    let shared = [0, 5, 20, 300][(drawn % 4) as usize];
    let own = (drawn >> 8).to_le_bytes().map(|byte| [0, 1, b'k', 255][usize::from(byte % 4)]);
    [&[b'k'; 300][..shared], &own[..(drawn >> 2) as usize % 8]].concat()
}

#[test]
fn separators_lead_to_the_right_child_while_a_list_grows_and_shrinks() {
    let mut list = List::default();
    let mut model = Vec::<Vec<u8>>::new();
    for step in 0..60_000_u64 {
        let drawn = xxhash_rust::xxh3::xxh3_64(&step.to_le_bytes());
        let key = awkward_key(drawn);
        let (at, next) = list.search_key(&key, |item| *item < key);
        assert_eq!((at, next), (model.partition_point(|item| *item < key), model.get(at)));
        let (after, _) = list.search_key(&key, |item| *item <= key);
        assert_eq!(after, model.partition_point(|item| *item <= key));
        let shrinks = (drawn >> 40) % 10 < if step < 25_000 { 2 } else { 8 };
        if shrinks && !model.is_empty() {
            let at = (drawn >> 16) as usize % model.len();
            assert_eq!(list.remove(at), model.remove(at));
        } else {
            list.insert(at, key.clone());
            model.insert(at, key);
        }
    }
}

#[test]
fn a_search_by_key_looks_into_one_leaf() {
    let key = |number: u64| format!("/registry/pods/{:06}", number * 7_919 % 50_000).into_bytes();
    let mut list = List::default();
    for key in (0..50_000).map(key) {
        let (at, _) = list.search_key(&key, |item| *item < key);
        list.insert(at, key);
    }
    let looks = std::cell::Cell::new(0);
    for key in (0..1_000).map(key) {
        list.search_key(&key, |item| {
            looks.set(looks.get() + 1);
            *item < key
        });
    }
    // One look at the end, and up to six in the leaf. Without separators there are about 19.
    assert!(looks.get() < 8_000, "{looks:?}");
}

#[test]
fn a_list_and_its_clones_behave_like_vectors() {
    let mut list = List::default();
    let mut model = Vec::<u64>::new();
    let mut clones = Vec::new();
    for step in 0..30_000_u64 {
        let drawn = xxhash_rust::xxh3::xxh3_64(&step.to_le_bytes()) >> 8;
        let (at, next) = list.search(|item| *item < drawn);
        assert_eq!((at, next), (model.partition_point(|item| *item < drawn), model.get(at)));
        let shrinks = drawn % 10 < if step < 12_000 { 2 } else { 8 };
        if shrinks && !model.is_empty() {
            let at = at % model.len();
            assert_eq!(list.remove(at), model.remove(at));
        } else if drawn.is_multiple_of(7) && at < model.len() {
            assert_eq!(list.replace(at, drawn), std::mem::replace(&mut model[at], drawn));
        } else {
            list.insert(at, drawn);
            model.insert(at, drawn);
        }
        if step % 500 == 0 {
            clones.push((list.clone(), model.clone()));
        }
    }
    for (list, model) in clones {
        let middle = model.len() / 3..model.len() / 2;
        let is_high = |item: &&u64| item.summary() > 995;
        assert!(list.iter().eq(&model));
        let found =
            Vec::from_iter(list.pruned_by_summary(middle.clone(), |summary| *summary > 995));
        assert!(found.len() <= 100 + middle.len() / 2, "low summaries are not skipped");
        assert!(found.into_iter().filter(is_high).eq(model[middle].iter().filter(is_high)));
    }
}
