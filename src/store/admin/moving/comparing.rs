//! Compares a running store with its last snapshot.
//!
//! A store that is closed to clients must equal the snapshot. An open store may have gone on, so
//! its keys are compared as they were at the snapshot's revision, and its leases may have ended.

use std::collections::{BTreeMap, BTreeSet};

use laconic_history::counts::printable;
use laconic_mvcc::state::{Auth, Keys, Revision, State};
use laconic_server::for_admin::describe;

use super::report::Report;

/// How many examples of differences a line names.
const MAX_EXAMPLES: usize = 3;

/// Adds to `report` how the state that is `running` at `member` differs from the `saved` one.
pub fn compare(member: &str, saved: &State, running: &State, report: &mut Report) {
    let mut problems = Vec::from_iter(of_keys(saved, running));
    problems.extend(of_users(&saved.auth, &running.auth));
    let leases = |state: &State| BTreeMap::from_iter(state.leases.iter().map(|it| (it.id, it.ttl)));
    let other_leases = differing_keys(&leases(saved), &leases(running));
    if let Some(line) = summary("leases", other_leases.iter().map(|id| format!("{id:x}"))) {
        if running.alarms.is_closed() {
            problems.push(line);
        } else {
            report.note(format!("{member} is open, so leases begin and end: {line}"));
        }
    }
    if problems.is_empty() {
        report.good(format!("{member} has the snapshot: {}", describe(saved)));
        let later = running.keys.revision() - saved.keys.revision();
        if later > 0 {
            report.note(format!("{member} has {later} later revisions"));
        }
    }
    for problem in problems {
        report.problem(format!("{member}: {problem}"));
    }
}

/// Adds to `report` how the `last` users and roles in `directory` differ from the `saved` ones.
pub fn compare_users(directory: &str, saved: &Auth, last: &Auth, report: &mut Report) {
    let problems = of_users(saved, last);
    if problems.is_empty() {
        report.good(format!("{directory} has the users and roles of the snapshot"));
    }
    for problem in problems {
        report.problem(format!("{directory}: {problem}"));
    }
}

fn of_keys(saved: &State, running: &State) -> Option<String> {
    let revision = saved.keys.revision();
    let current = running.keys.revision();
    if current < revision || (current > revision && running.alarms.is_closed()) {
        return Some(format!("it is at revision {current}, and the snapshot at {revision}"));
    }
    // A restore compacts the snapshot's revision, but its first revision has the same keys.
    let readable = revision.max(running.keys.compacted());
    let keys = differing_keys(&digests(&saved.keys, revision), &digests(&running.keys, readable));
    if readable > revision && !keys.is_empty() {
        return Some(format!("it has compacted revision {revision}, so no key can be compared"));
    }
    summary("keys", keys.into_iter().map(printable))
}

/// A digest of each key at `revision`. It covers the value, the revisions, the version and the
/// lease.
fn digests(keys: &Keys, revision: Revision) -> BTreeMap<&[u8], u64> {
    keys.range(b"\0", b"\0", revision).map(|version| (version.key(), version.digest())).collect()
}

fn of_users(saved: &Auth, running: &Auth) -> Vec<String> {
    let [users, other_users] = [saved, running]
        .map(|auth| BTreeMap::from_iter(auth.users.values().map(|it| (&it.name, it))));
    let [roles, other_roles] = [saved, running]
        .map(|auth| BTreeMap::from_iter(auth.roles.values().map(|it| (&it.name, it))));
    let shown = |name: &String| printable(name.as_bytes());
    let mut found = Vec::new();
    found.extend(summary("users", differing_keys(&users, &other_users).into_iter().map(shown)));
    found.extend(summary("roles", differing_keys(&roles, &other_roles).into_iter().map(shown)));
    if saved.is_enabled != running.is_enabled {
        let word = if running.is_enabled { "on" } else { "off" };
        found.push(format!("authentication is {word}, unlike in the snapshot"));
    }
    found
}

/// The names that only one side has, or that have different values.
fn differing_keys<K: Ord + Copy, V: PartialEq>(
    one: &BTreeMap<K, V>,
    other: &BTreeMap<K, V>,
) -> BTreeSet<K> {
    one.keys()
        .chain(other.keys())
        .filter(|name| one.get(name) != other.get(name))
        .copied()
        .collect()
}

/// A line about the `things` with these `names`; `None` if there are none.
fn summary(things: &str, names: impl ExactSizeIterator<Item = String>) -> Option<String> {
    let count = names.len();
    let examples = Vec::from_iter(names.take(MAX_EXAMPLES)).join(", ");
    let more = if count > MAX_EXAMPLES { ", ..." } else { "" };
    (count > 0)
        .then(|| format!("{things} that differ from the snapshot: {count} ({examples}{more})"))
}
