//! Answers a range request: finds its keys, filters and sorts them, and reads their values.

use std::cmp::Reverse;

use super::keys::Keys;
use super::loader::ValueLoader;
use super::read_limit::ReadLimit;
use crate::api::{
    Bytes, KeyValue, RangeRequest, RangeResponse, ResponseHeader, sort_order, sort_target,
};
use crate::error::Error;
use crate::values::{Revision, Version};

/// The header of a response from `keys`. The server fills in the rest.
pub(super) fn header(keys: &Keys) -> Option<ResponseHeader> {
    Some(ResponseHeader { revision: keys.revision(), ..ResponseHeader::default() })
}

/// Whether `revision` is within the bounds of a filter. A bound of 0 is not set.
fn is_within(revision: Revision, least: Revision, most: Revision) -> bool {
    revision >= least && (most == 0 || revision <= most)
}

impl RangeRequest {
    /// The most keys in the response.
    fn max_keys(&self) -> usize {
        if self.limit > 0 { self.limit as usize } else { usize::MAX }
    }

    fn has_filter(&self) -> bool {
        self.min_mod_revision != 0
            || self.max_mod_revision != 0
            || self.min_create_revision != 0
            || self.max_create_revision != 0
    }

    fn passes_filters(&self, version: &Version) -> bool {
        // Most requests have no filter, and decoding a version's numbers is a large part of a page.
        if !self.has_filter() {
            return true;
        }

        let created = version.create_revision();
        is_within(version.revision(), self.min_mod_revision, self.max_mod_revision)
            && is_within(created, self.min_create_revision, self.max_create_revision)
    }

    /// Whether the request wants another order than that of the index, which ascends by key.
    fn needs_sorting(&self) -> bool {
        self.sort_target != sort_target::KEY || self.sort_order == sort_order::DESCEND
    }

    /// Whether all keys of the range must be sorted before the limit applies. With a sort target,
    /// but neither an order nor a filter, etcd sorts only the first `limit + 1`.
    fn sorts_whole_range(&self) -> bool {
        self.needs_sorting() && (self.sort_order != sort_order::NONE || self.has_filter())
    }
}

/// The response to `request`.
pub(super) fn read(
    keys: &Keys,
    request: &RangeRequest,
    loader: &mut ValueLoader,
) -> Result<RangeResponse, Error> {
    let revision = keys.resolve_revision(request.revision)?;
    let (mut found, count) = find(keys, request, revision, &mut loader.limit)?;
    if request.needs_sorting() {
        found = sorted(keys, found, request, loader.limit)?;
    }
    let more = found.len() > request.max_keys();
    found.truncate(request.max_keys());
    let kvs = if request.keys_only {
        let without_value = |version| load_key(version, request, loader);
        found.into_iter().map(without_value).collect::<Result<_, _>>()?
    } else {
        loader.load_all(keys, &found)?
    };
    Ok(RangeResponse { header: header(keys), kvs, more, count: count as i64 })
}

/// Counts the response to `request` towards `limit`, and reads no value. Returns the size of the
/// versions that [`read`] would load in order to sort them.
pub(super) fn measure(
    keys: &Keys,
    request: &RangeRequest,
    limit: &mut ReadLimit,
) -> Result<u64, Error> {
    let revision = keys.resolve_revision(request.revision)?;
    let (mut found, _) = find(keys, request, revision, limit)?;
    let whole_bytes = |it: &Version| it.key().len() as u64 + it.metadata().value_bytes;
    let shown_bytes =
        |it: &Version| if request.keys_only { it.key().len() as u64 } else { whole_bytes(it) };

    let is_by_value = request.sort_target == sort_target::VALUE;
    let mut after_sorting = *limit;
    if is_by_value {
        found
            .iter()
            .try_for_each(|version| after_sorting.charge_for_bytes(whole_bytes(version)))?;
    }
    let sorted_bytes = after_sorting.bytes_since(*limit);

    // The order matters only if the request's limit leaves some versions out.
    if found.len() > request.max_keys() {
        if is_by_value {
            // The order by value is unknown without reading the values, so assume the worst case:
            // that the largest ones are returned.
            found.select_nth_unstable_by_key(request.max_keys(), |it| Reverse(shown_bytes(it)));
        } else if request.needs_sorting() {
            found = sorted(keys, found, request, *limit)?;
        }
        found.truncate(request.max_keys());
    }

    found.iter().try_for_each(|version| limit.charge_for_bytes(shown_bytes(version)))?;
    Ok(sorted_bytes)
}

/// The versions that may be in the response, by key. Also the number of keys in the whole range,
/// whatever the limit and the filters.
fn find<'a>(
    keys: &'a Keys,
    request: &'a RangeRequest,
    revision: Revision,
    limit: &mut ReadLimit,
) -> Result<(Vec<&'a Version>, usize), Error> {
    let mut found = Vec::new();
    let mut seen = 0;
    for version in keys.range(&request.key, &request.range_end, revision) {
        // One key beyond the limit shows that there are more.
        let has_enough = found.len() > request.max_keys() && !request.sorts_whole_range();
        if request.count_only || has_enough {
            let (count, visits) = keys.count_range(&request.key, &request.range_end, revision);
            limit.charge_for_keys(visits)?;
            return Ok((found, count));
        }
        limit.charge_for_keys(1)?;
        seen += 1;
        if request.passes_filters(version) {
            found.push(version);
        }
    }
    Ok((found, seen))
}

/// A version as a response without values has it.
fn load_key(
    version: &Version,
    request: &RangeRequest,
    loader: &mut ValueLoader,
) -> Result<KeyValue, Error> {
    let mut found = loader.load_key(version)?;
    // etcd 3.7 answers from its index, which has no leases, unless it must read values to sort.
    if request.sort_target != sort_target::VALUE {
        found.lease = 0;
    }
    Ok(found)
}

/// The value by which versions are sorted. All versions of one request have the same variant.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum SortKey {
    Number(i64),
    Value(Bytes),
}

/// Sorts versions that are in the order of their keys. Equal ones keep that order. It may drop
/// those that are more than one beyond the request's limit.
///
/// `limit` is a copy, because the values that it counts are freed before the response is built.
fn sorted<'a>(
    keys: &Keys,
    found: Vec<&'a Version>,
    request: &RangeRequest,
    limit: ReadLimit,
) -> Result<Vec<&'a Version>, Error> {
    let mut loader = ValueLoader::eager(limit);
    let sort = |keyed: &mut Vec<(SortKey, &Version)>| {
        if request.sort_order == sort_order::DESCEND {
            keyed.sort_by(|(one, _), (other, _)| other.cmp(one));
        } else {
            keyed.sort_by(|(one, _), (other, _)| one.cmp(other));
        }
    };
    let wanted = request.max_keys().saturating_add(1);
    let mut keyed = Vec::new();
    for (position, version) in found.into_iter().enumerate() {
        let sort_key = match request.sort_target {
            sort_target::VERSION => SortKey::Number(version.metadata().version),
            sort_target::CREATE => SortKey::Number(version.create_revision()),
            sort_target::MOD => SortKey::Number(version.revision()),
            sort_target::VALUE => SortKey::Value(loader.load(keys, version)?.value),
            _ => SortKey::Number(position as i64),
        };
        keyed.push((sort_key, version));
        // Drop the versions beyond the limit as they come, so that the memory for values depends on
        // the response and not on the range (rule R70).
        if keyed.len() / 2 >= wanted {
            sort(&mut keyed);
            keyed.truncate(wanted);
        }
    }
    sort(&mut keyed);
    Ok(keyed.into_iter().map(|(_, version)| version).collect())
}
