//! A list in a B-tree whose clones share their nodes. A clone takes constant time.
//!
//! Each node knows its length and the highest *summary* of its items. So a range is counted without
//! visiting it, and a search skips the parts whose summaries are too low. The crates with shared
//! trees offer neither.

use std::ops::Range;
use std::sync::{Arc, OnceLock};

use super::separators::Separators;

/// The most items of a leaf, and the most children of a branch.
const MAX_NODE_WIDTH: usize = 32;
/// A node's capacity grows by this many items at a time.
const CAPACITY_STEP: usize = 8;

/// An item of a [`List`].
pub trait Summarised: Clone {
    /// The value whose maximum each node stores, so that [`List::pruned_by_summary`] can skip
    /// subtrees. A list that is never searched like that uses `()`.
    type Summary: Clone + Ord + Default + std::fmt::Debug;

    fn summary(&self) -> Self::Summary;

    /// The item's primary sort key, if the list is sorted by key. [`List::search_key`] needs this
    /// key.
    fn sort_key(&self) -> Option<&[u8]> {
        None
    }
}

#[derive(Debug)]
pub(super) enum Content<T: Summarised> {
    Leaf(Vec<T>),
    Branch(Vec<List<T>>),
}

impl<T: Summarised> Clone for Content<T> {
    fn clone(&self) -> Content<T> {
        match self {
            // Most leaves are copied in order to insert an item, so the copy has room for that.
            Content::Leaf(items) => {
                let mut copy = Vec::with_capacity(MAX_NODE_WIDTH.min(items.len() + 1));
                copy.extend_from_slice(items);
                Content::Leaf(copy)
            }
            Content::Branch(children) => Content::Branch(children.clone()),
        }
    }
}

#[derive(Clone, Debug)]
struct Node<T: Summarised> {
    content: Content<T>,
    /// In a branch with sort keys, the key of the last item of each child except the last child.
    /// These keys seldom change, so the copies of a node share them.
    separators: Option<Arc<Separators>>,
    /// The positions of the node's items, sorted by their keys. Only [`List::with_keys`] computes
    /// them.
    order_by_key: OnceLock<Box<[u16]>>,
}

/// A list, or one node of its tree. A change copies only the shared nodes on its path.
#[derive(Clone, Debug)]
pub struct List<T: Summarised> {
    len: usize,
    /// An upper bound on the summaries of all items in this subtree.
    summary: T::Summary,
    node: Arc<Node<T>>,
}

impl<T: Summarised> Default for List<T> {
    fn default() -> List<T> {
        List::of(Content::Leaf(Vec::new()))
    }
}

/// The child that has position `at`, and the position in it. The end belongs to the last child.
pub(super) fn child_at<T: Summarised>(children: &[List<T>], mut at: usize) -> (usize, usize) {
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
    assert!(items.len() <= MAX_NODE_WIDTH, "a node is too wide");
    if items.len() < MAX_NODE_WIDTH {
        if items.len() == items.capacity() {
            // Doubling would leave much of a large store's memory unused.
            items.reserve_exact((MAX_NODE_WIDTH - items.len()).min(CAPACITY_STEP));
        }
        items.insert(at, item);
        return None;
    }
    if at == MAX_NODE_WIDTH {
        // When appending, start a new node instead of splitting in half, so that a list that grows
        // at its end has full nodes.
        return Some(vec![item]);
    }
    items.insert(at, item);
    let upper = items.split_off(MAX_NODE_WIDTH / 2);
    items.shrink_to_fit();
    Some(upper)
}

impl<T: Summarised> Content<T> {
    /// Computes the separator keys of a branch. This reads from each child.
    fn separators(&self) -> Option<Arc<Separators>> {
        let Content::Branch(children) = self else { return None };
        let (_, separated) = children.split_last()?;
        let keys: Option<Vec<_>> = separated.iter().map(List::last_key).collect();
        Separators::of(&keys?).map(Arc::new)
    }
}

impl<T: Summarised> Node<T> {
    fn renew_separators(&mut self) {
        self.separators = self.content.separators();
    }

    /// Inserts `upper`, which was split from the child at `place`. Returns the upper part if this
    /// branch had to be split too.
    fn insert_child(&mut self, place: usize, upper: List<T>) -> Option<Content<T>> {
        let Content::Branch(children) = &mut self.content else { unreachable!("it has a child") };
        if let Some(own_upper) = insert_into(children, place + 1, upper) {
            self.renew_separators();
            return Some(Content::Branch(own_upper));
        }
        // Adding one separator reads one child. Renewing them reads all, and misses the cache.
        let extended = match (&self.separators, children[place].last_key()) {
            (Some(separators), Some(key)) => separators.with_inserted(place, key),
            _ => None,
        };
        match extended {
            Some(separators) => self.separators = Some(Arc::new(separators)),
            None => self.renew_separators(),
        }
        None
    }
}

impl<T: Summarised> List<T> {
    fn of(content: Content<T>) -> List<T> {
        let separators = content.separators();
        let node = Arc::new(Node { content, separators, order_by_key: OnceLock::new() });
        let mut list = List { len: 0, summary: T::Summary::default(), node };
        list.update_summary();
        list
    }

    /// The cached order of this node's items by key. A change of the node clears the cache.
    pub(super) fn order_by_key(&self) -> &OnceLock<Box<[u16]>> {
        &self.node.order_by_key
    }

    pub(super) fn content(&self) -> &Content<T> {
        &self.node.content
    }

    /// Copies the node if a clone shares it.
    fn node_mut(&mut self) -> &mut Node<T> {
        let node = Arc::make_mut(&mut self.node);
        node.order_by_key.take();
        node
    }

    /// Computes the length and the summary from the items or the children.
    fn update_summary(&mut self) {
        match &self.node.content {
            Content::Leaf(items) => {
                self.len = items.len();
                self.summary = items.iter().map(T::summary).max().unwrap_or_default();
            }
            Content::Branch(children) => {
                self.len = children.iter().map(|child| child.len).sum();
                let highest = children.iter().map(|child| &child.summary).max();
                self.summary = highest.cloned().unwrap_or_default();
            }
        }
    }

    fn width(&self) -> usize {
        match self.content() {
            Content::Leaf(items) => items.len(),
            Content::Branch(children) => children.len(),
        }
    }

    pub const fn len(&self) -> usize {
        self.len
    }

    pub const fn is_empty(&self) -> bool {
        self.len == 0
    }

    pub fn get(&self, at: usize) -> Option<&T> {
        match self.content() {
            Content::Leaf(items) => items.get(at),
            Content::Branch(children) => {
                let (place, at) = child_at(children, at);
                children[place].get(at)
            }
        }
    }

    pub fn first(&self) -> Option<&T> {
        self.get(0)
    }

    pub fn last(&self) -> Option<&T> {
        match self.content() {
            Content::Leaf(items) => items.last(),
            Content::Branch(children) => children.last()?.last(),
        }
    }

    fn last_key(&self) -> Option<&[u8]> {
        self.last()?.sort_key()
    }

    /// How many items at the front satisfy `is_before`, and the item after them.
    pub fn search(&self, is_before: impl Fn(&T) -> bool) -> (usize, Option<&T>) {
        self.descend(None, is_before)
    }

    /// A faster [`Self::search`] for a list that is sorted by key. `is_before` must hold for all
    /// items with a lower key than `key`, and for none with a higher one.
    pub fn search_key(&self, key: &[u8], is_before: impl Fn(&T) -> bool) -> (usize, Option<&T>) {
        self.descend(Some(key), is_before)
    }

    fn descend(&self, key: Option<&[u8]>, is_before: impl Fn(&T) -> bool) -> (usize, Option<&T>) {
        // Many lists grow at their end, so that is tried first.
        if self.last().is_none_or(&is_before) {
            return (self.len, None);
        }
        let mut list = self;
        let mut skipped = 0;
        loop {
            match list.content() {
                Content::Leaf(items) => {
                    let at = items.partition_point(&is_before);
                    return (skipped + at, items.get(at));
                }
                Content::Branch(children) => {
                    let ties = match (&list.node.separators, key) {
                        (Some(separators), Some(key)) => separators.tied_range(key),
                        _ => 0..children.len() - 1,
                    };
                    let is_passed = |child: &List<T>| child.last().is_some_and(&is_before);
                    let place = ties.start + children[ties].partition_point(is_passed);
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
        assert!(at <= self.len, "an item is inserted behind the end");
        if let Some(upper) = self.insert_below(at, &item.summary(), item) {
            let lower = std::mem::take(self);
            *self = List::of(Content::Branch(vec![lower, upper]));
        }
    }

    /// Inserts `item`, which has this `summary`. Returns the upper part if this node had to be
    /// split.
    fn insert_below(&mut self, at: usize, summary: &T::Summary, item: T) -> Option<List<T>> {
        let node = self.node_mut();
        let upper = match &mut node.content {
            Content::Leaf(items) => insert_into(items, at, item).map(Content::Leaf),
            Content::Branch(children) => {
                // An insertion changes the separator keys only if the child splits, because only
                // the last child, which has no separator, can get a new last item.
                let (place, at) = child_at(children, at);
                let split = children[place].insert_below(at, summary, item);
                split.and_then(|upper| node.insert_child(place, upper))
            }
        };
        self.len += 1;
        if upper.is_some() {
            self.update_summary();
        } else if self.summary < *summary {
            self.summary = summary.clone();
        }
        upper.map(List::of)
    }

    /// Replaces the item at `at` with `item`, which must have the same sort key. Returns the old
    /// item.
    pub fn replace(&mut self, at: usize, item: T) -> T {
        // A summary that is too high only costs a search some time, so it is not lowered here.
        let summary = item.summary();
        if self.summary < summary {
            self.summary = summary;
        }
        match &mut self.node_mut().content {
            Content::Leaf(items) => {
                assert!(items[at].sort_key() == item.sort_key(), "a separator would be wrong");
                std::mem::replace(&mut items[at], item)
            }
            Content::Branch(children) => {
                let (place, at) = child_at(children, at);
                children[place].replace(at, item)
            }
        }
    }

    pub fn remove(&mut self, at: usize) -> T {
        let item = self.remove_below(at);
        // A root with one child is replaced by it, so the tree gets lower again.
        while let Content::Branch(children) = self.content()
            && children.len() < 2
        {
            *self = children.first().cloned().unwrap_or_default();
        }
        item
    }

    fn remove_below(&mut self, at: usize) -> T {
        let node = self.node_mut();
        let item = match &mut node.content {
            Content::Leaf(items) => items.remove(at),
            Content::Branch(children) => {
                let (place, at) = child_at(children, at);
                let width = children.len();
                let was_separator = place + 1 < width && at + 1 == children[place].len;
                let item = children[place].remove_below(at);
                merge_small_children(children, place);
                if was_separator || children.len() < width {
                    node.renew_separators();
                }
                item
            }
        };
        self.len -= 1;
        let has_summaries = size_of::<T::Summary>() > 0;
        if has_summaries && item.summary() == self.summary {
            self.update_summary();
        }
        item
    }

    /// All items.
    pub fn iter(&self) -> impl Iterator<Item = &T> + use<'_, T> {
        self.iter_from(0)
    }

    /// The items from the position `first` on.
    pub fn iter_from(&self, first: usize) -> impl Iterator<Item = &T> + use<'_, T> {
        self.range(first..self.len)
    }

    /// The items at `positions`.
    pub fn range(&self, positions: Range<usize>) -> impl Iterator<Item = &T> + use<'_, T> {
        self.pruned_by_summary(positions, |_| true)
    }

    /// The items at `positions` whose summary may satisfy `is_high`. Only whole leaves are skipped,
    /// so some items with lower summaries are returned too.
    pub fn pruned_by_summary<F: Fn(&T::Summary) -> bool>(
        &self,
        positions: Range<usize>,
        is_high: F,
    ) -> impl Iterator<Item = &T> + use<'_, T, F> {
        let mut at = positions.start;
        let end = positions.end.min(self.len);
        let leaves = std::iter::from_fn(move || {
            while at < end {
                match self.step_from(at, &is_high) {
                    Step::Skip(count) => at += count,
                    Step::Visit(items) => {
                        let wanted = &items[..items.len().min(end - at)];
                        at += items.len();
                        return Some(wanted);
                    }
                }
            }
            None
        });
        leaves.flatten()
    }

    /// Whether [`List::pruned_by_summary`] visits or skips the items from the position `at` on.
    fn step_from(&self, at: usize, is_high: &impl Fn(&T::Summary) -> bool) -> Step<'_, T> {
        if !is_high(&self.summary) {
            return Step::Skip(self.len - at);
        }
        match self.content() {
            Content::Leaf(items) => Step::Visit(&items[at..]),
            Content::Branch(children) => {
                let (place, at) = child_at(children, at);
                let low = children[place..].iter().take_while(|child| !is_high(&child.summary));
                match low.map(|child| child.len).sum::<usize>() {
                    0 => children[place].step_from(at, is_high),
                    low_items => Step::Skip(low_items - at),
                }
            }
        }
    }
}

/// One step of a search by summaries.
enum Step<'a, T> {
    /// The rest of a leaf with a high summary.
    Visit(&'a [T]),
    /// This many items have low summaries.
    Skip(usize),
}

/// Removes the child at `place` if it is empty, or joins it with a neighbour if both are small.
fn merge_small_children<T: Summarised>(children: &mut Vec<List<T>>, place: usize) {
    if children[place].len == 0 {
        children.remove(place);
        return;
    }
    // A joined node keeps some room, or the next insertion would split it again.
    let is_small = |pair: &[List<T>]| pair[0].width() + pair[1].width() <= MAX_NODE_WIDTH * 2 / 3;
    let mut pairs = place.saturating_sub(1)..=place;
    let Some(first) = pairs.find(|at| children.get(*at..at + 2).is_some_and(is_small)) else {
        return;
    };
    let upper = Arc::unwrap_or_clone(children.remove(first + 1).node).content;
    let joined = children[first].node_mut();
    match (&mut joined.content, upper) {
        (Content::Leaf(items), Content::Leaf(upper)) => items.extend(upper),
        (Content::Branch(children), Content::Branch(upper)) => children.extend(upper),
        _ => unreachable!("all leaves have the same depth"),
    }
    joined.renew_separators();
    children[first].update_summary();
}
