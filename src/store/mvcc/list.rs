//! A list in a B-tree whose clones share their nodes. A clone takes constant time.
//!
//! Each node knows its length and the highest *mark* of its items. So a range is counted without
//! visiting it, and a search skips the parts whose marks are too low. The crates with shared trees
//! offer neither.

use std::ops::Range;
use std::sync::Arc;

/// The most items of a leaf, and the most children of a branch.
const WIDTH: usize = 32;

/// An item of a [`List`].
pub trait Marked: Clone {
    type Mark: Clone + Ord + Default + std::fmt::Debug;

    fn mark(&self) -> Self::Mark;
}

#[derive(Clone, Debug)]
enum Content<T: Marked> {
    Leaf(Vec<T>),
    Branch(Vec<List<T>>),
}

#[derive(Clone, Debug)]
pub struct List<T: Marked> {
    len: usize,
    /// No item has a higher mark.
    mark: T::Mark,
    content: Arc<Content<T>>,
}

impl<T: Marked> Default for List<T> {
    fn default() -> List<T> {
        List::of(Content::Leaf(Vec::new()))
    }
}

/// The child that has position `at`, and the position in it. The end belongs to the last child.
fn child_at<T: Marked>(children: &[List<T>], mut at: usize) -> (usize, usize) {
    for (place, child) in children[..children.len() - 1].iter().enumerate() {
        if at < child.len {
            return (place, at);
        }
        at -= child.len;
    }
    (children.len() - 1, at)
}

/// Inserts `item`. Returns the upper part if `items` had to be split.
fn insert_into<I>(items: &mut Vec<I>, at: usize, item: I) -> Option<Vec<I>> {
    if items.len() < WIDTH {
        if items.len() == items.capacity() {
            items.reserve_exact((WIDTH - items.len()).min(8));
        }
        items.insert(at, item);
        return None;
    }
    if at == WIDTH {
        // A list that grows at its end keeps its nodes full.
        return Some(vec![item]);
    }
    items.insert(at, item);
    let upper = items.split_off(WIDTH / 2);
    items.shrink_to_fit();
    Some(upper)
}

impl<T: Marked> List<T> {
    fn of(content: Content<T>) -> List<T> {
        let mut list = List { len: 0, mark: T::Mark::default(), content: Arc::new(content) };
        list.summarise();
        list
    }

    fn summarise(&mut self) {
        let (len, mark) = match &*self.content {
            Content::Leaf(items) => (items.len(), items.iter().map(T::mark).max()),
            Content::Branch(children) => (
                children.iter().map(|child| child.len).sum(),
                children.iter().map(|child| &child.mark).max().cloned(),
            ),
        };
        (self.len, self.mark) = (len, mark.unwrap_or_default());
    }

    fn width(&self) -> usize {
        match &*self.content {
            Content::Leaf(items) => items.len(),
            Content::Branch(children) => children.len(),
        }
    }

    pub const fn len(&self) -> usize {
        self.len
    }

    pub fn get(&self, at: usize) -> Option<&T> {
        match &*self.content {
            Content::Leaf(items) => items.get(at),
            Content::Branch(children) => {
                let (place, at) = child_at(children, at);
                children[place].get(at)
            }
        }
    }

    pub fn last(&self) -> Option<&T> {
        match &*self.content {
            Content::Leaf(items) => items.last(),
            Content::Branch(children) => children.last()?.last(),
        }
    }

    /// How many items at the front satisfy `is_before`, and the item after them.
    pub fn search(&self, is_before: impl Fn(&T) -> bool) -> (usize, Option<&T>) {
        if self.last().is_none_or(&is_before) {
            return (self.len, None);
        }
        let (mut list, mut skipped) = (self, 0);
        loop {
            match &*list.content {
                Content::Leaf(items) => {
                    let at = items.partition_point(&is_before);
                    return (skipped + at, items.get(at));
                }
                Content::Branch(children) => {
                    let place = children[..children.len() - 1]
                        .partition_point(|child| child.last().is_some_and(&is_before));
                    skipped += children[..place].iter().map(|child| child.len).sum::<usize>();
                    list = &children[place];
                }
            }
        }
    }

    pub fn push(&mut self, item: T) {
        self.insert(self.len, item);
    }

    pub fn insert(&mut self, at: usize, item: T) {
        if let Some(upper) = self.insert_below(at, &item.mark(), item) {
            *self = List::of(Content::Branch(vec![std::mem::take(self), upper]));
        }
    }

    fn insert_below(&mut self, at: usize, mark: &T::Mark, item: T) -> Option<List<T>> {
        let upper = match Arc::make_mut(&mut self.content) {
            Content::Leaf(items) => insert_into(items, at, item).map(Content::Leaf),
            Content::Branch(children) => {
                let (place, at) = child_at(children, at);
                let upper = children[place].insert_below(at, mark, item);
                upper.and_then(|upper| insert_into(children, place + 1, upper)).map(Content::Branch)
            }
        };
        self.len += 1;
        if upper.is_some() {
            self.summarise();
        } else if self.mark < *mark {
            self.mark = mark.clone();
        }
        upper.map(List::of)
    }

    /// Returns the item that `item` replaces.
    pub fn replace(&mut self, at: usize, item: T) -> T {
        self.mark = item.mark().max(std::mem::take(&mut self.mark));
        match Arc::make_mut(&mut self.content) {
            Content::Leaf(items) => std::mem::replace(&mut items[at], item),
            Content::Branch(children) => {
                let (place, at) = child_at(children, at);
                children[place].replace(at, item)
            }
        }
    }

    pub fn remove(&mut self, at: usize) -> T {
        let item = self.remove_below(at);
        while let Content::Branch(children) = &*self.content
            && children.len() < 2
        {
            *self = children.first().cloned().unwrap_or_default();
        }
        item
    }

    fn remove_below(&mut self, at: usize) -> T {
        let item = match Arc::make_mut(&mut self.content) {
            Content::Leaf(items) => items.remove(at),
            Content::Branch(children) => {
                let (place, at) = child_at(children, at);
                let item = children[place].remove_below(at);
                join_small(children, place);
                item
            }
        };
        self.len -= 1;
        if item.mark() == self.mark && size_of::<T::Mark>() > 0 {
            self.summarise();
        }
        item
    }

    /// The items at `positions`.
    pub fn iter(&self, positions: Range<usize>) -> impl Iterator<Item = &T> + use<'_, T> {
        self.marked(positions, |_| true)
    }

    /// The same, but without most of the items whose marks are not high enough.
    pub fn marked<F: Fn(&T::Mark) -> bool>(
        &self,
        positions: Range<usize>,
        is_high: F,
    ) -> impl Iterator<Item = &T> + use<'_, T, F> {
        let (mut at, end) = (positions.start, positions.end.min(self.len));
        let leaves = std::iter::from_fn(move || {
            while at < end {
                let (items, passed) = self.leaf_from(at, &is_high);
                let wanted = items.len().min(end - at);
                at += passed;
                if wanted > 0 {
                    return Some(&items[..wanted]);
                }
            }
            None
        });
        leaves.flatten()
    }

    /// The rest of the leaf at `at`, or nothing if its mark is low. Also how far that leads.
    fn leaf_from(&self, at: usize, is_high: &impl Fn(&T::Mark) -> bool) -> (&[T], usize) {
        match &*self.content {
            _ if !is_high(&self.mark) => (&[], self.len - at),
            Content::Leaf(items) => (&items[at..], self.len - at),
            Content::Branch(children) => {
                let (place, at) = child_at(children, at);
                let low = children[place..].iter().take_while(|child| !is_high(&child.mark));
                match low.map(|child| child.len).sum::<usize>() {
                    0 => children[place].leaf_from(at, is_high),
                    low => (&[], low - at),
                }
            }
        }
    }
}

/// Removes the child at `place` if it is empty, or joins it with a neighbour if both are small.
fn join_small<T: Marked>(children: &mut Vec<List<T>>, place: usize) {
    if children[place].len == 0 {
        children.remove(place);
        return;
    }
    let is_small = |pair: &[List<T>]| pair[0].width() + pair[1].width() <= WIDTH * 2 / 3;
    let mut pairs = place.saturating_sub(1)..=place;
    let Some(first) = pairs.find(|at| children.get(*at..at + 2).is_some_and(is_small)) else {
        return;
    };
    let upper = Arc::unwrap_or_clone(children.remove(first + 1).content);
    match (Arc::make_mut(&mut children[first].content), upper) {
        (Content::Leaf(items), Content::Leaf(upper)) => items.extend(upper),
        (Content::Branch(children), Content::Branch(upper)) => children.extend(upper),
        _ => unreachable!("all leaves have the same depth"),
    }
    children[first].summarise();
}

#[cfg(test)]
mod tests {
    use super::*;

    impl Marked for u64 {
        type Mark = u64;

        fn mark(&self) -> u64 {
            self % 1_000
        }
    }

    #[test]
    fn a_list_and_its_clones_behave_like_vectors() {
        let (mut list, mut model, mut clones) = (List::default(), Vec::<u64>::new(), Vec::new());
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
            let (middle, is_high) = (model.len() / 3..model.len() / 2, |it: &&u64| it.mark() > 995);
            assert!(list.iter(0..usize::MAX).eq(&model));
            let marked = Vec::from_iter(list.marked(middle.clone(), |mark| *mark > 995));
            assert!(marked.len() <= 100 + middle.len() / 2, "low marks are not skipped");
            assert!(marked.into_iter().filter(is_high).eq(model[middle].iter().filter(is_high)));
        }
    }
}
