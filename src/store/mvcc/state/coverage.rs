//! The keys that each user may read and write, in a form that a check can search (rule R69).
//!
//! The ranges are computed at a user's first request after a change of users or roles, and shared
//! by all views with the same users and roles.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use laconic_util::lock::locked;

use super::table::Table;
use crate::api::permission::{READ, READ_WRITE, WRITE};
use crate::api::{Permission, Role, User};
use crate::key_range::{KeyRange, RangeEnd};

/// A role with more permissions is merged once for all its users. Smaller ones are merged for each
/// user, so that a check need not search each of many roles.
const MAX_SMALL_ROLE_PERMISSIONS: usize = 64;

/// The kind of access that a permission allows.
#[derive(Clone, Copy)]
pub enum Access {
    Read,
    Write,
}

/// Some permissions, as sorted ranges that do not touch each other.
struct MergedRanges {
    readable: Vec<KeyRange>,
    writable: Vec<KeyRange>,
}

fn merge(permissions: &[&Permission], kind: i32) -> Vec<KeyRange> {
    let of_kind = permissions.iter().filter(|one| one.kind == kind || one.kind == READ_WRITE);
    let mut ranges = Vec::from_iter(of_kind.map(|one| KeyRange::new(&one.key, &one.range_end)));
    ranges.retain(|range| range.end.is_after(&range.start));
    ranges.sort();
    ranges.dedup_by(|next, earlier| {
        let has_gap = matches!(&earlier.end, RangeEnd::Before(end) if *end < next.start);
        if !has_gap && earlier.end < next.end {
            earlier.end = next.end.clone();
        }
        !has_gap
    });
    ranges
}

impl MergedRanges {
    fn of<'a>(roles: impl IntoIterator<Item = &'a Role>) -> Arc<MergedRanges> {
        let all = Vec::from_iter(roles.into_iter().flat_map(|role| &role.permissions));
        Arc::new(MergedRanges { readable: merge(&all, READ), writable: merge(&all, WRITE) })
    }

    fn allowed_range_end(&self, access: Access, key: &[u8]) -> Option<&RangeEnd> {
        let ranges = match access {
            Access::Read => &self.readable,
            Access::Write => &self.writable,
        };
        let begun = ranges.partition_point(|range| *range.start <= *key);
        ranges[..begun].last().map(|range| &range.end).filter(|end| end.is_after(key))
    }
}

/// The permissions of one user.
#[derive(Clone)]
pub struct UserPermissions(Arc<[Arc<MergedRanges>]>);

impl UserPermissions {
    /// The end of an allowed range that has `key`; `None` if `key` is not allowed.
    pub fn allowed_range_end(&self, access: Access, key: &[u8]) -> Option<&RangeEnd> {
        self.0.iter().filter_map(|merged| merged.allowed_range_end(access, key)).max()
    }
}

/// The merged permissions that have been computed for one set of users and roles. The locks are
/// held only for a look-up.
#[derive(Default)]
pub struct PermissionCache {
    users: Mutex<BTreeMap<String, UserPermissions>>,
    large_roles: Mutex<BTreeMap<String, Arc<MergedRanges>>>,
}

/// A clone starts with an empty cache, because the users and roles are cloned only in order to
/// change them.
impl Clone for PermissionCache {
    fn clone(&self) -> PermissionCache {
        PermissionCache::default()
    }
}

impl PermissionCache {
    /// The merged permissions of `user`, if they have been computed.
    pub fn get(&self, user: &User) -> Option<UserPermissions> {
        locked(&self.users).get(&user.name).cloned()
    }

    /// Computes the merged permissions of `user`, and caches them.
    pub fn compute(&self, user: &User, roles: &Table<Role>) -> UserPermissions {
        let own = user.roles.iter().filter_map(|name| roles.get(name));
        let (small, large): (Vec<_>, Vec<_>) =
            own.partition(|role| role.permissions.len() <= MAX_SMALL_ROLE_PERMISSIONS);
        let large = large.into_iter().map(|role| self.of_large_role(role));
        let coverage = UserPermissions(large.chain([MergedRanges::of(small)]).collect());
        locked(&self.users).insert(user.name.clone(), coverage.clone());
        coverage
    }

    fn of_large_role(&self, role: &Role) -> Arc<MergedRanges> {
        if let Some(merged) = locked(&self.large_roles).get(&role.name) {
            return merged.clone();
        }
        let merged = MergedRanges::of([role]);
        locked(&self.large_roles).insert(role.name.clone(), merged.clone());
        merged
    }
}
