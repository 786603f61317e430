//! The names of the members that wrote a directory. Records have only their ranks.

use std::collections::BTreeMap;
use std::path::Path;

/// The names by rank. There are none unless `laconic serve` has stored its observations there.
#[cfg(feature = "serve")]
pub fn names_in(directory: &Path) -> BTreeMap<u8, String> {
    use laconic_history::directory::{find, load};
    let mut all = find(directory).map_or(Vec::new(), |found| load(&found).0);
    // A newer member may have the rank of a removed one.
    all.sort_by_key(|one| one.started_us);
    // A member's own name comes last, because the others may not have learned it yet.
    let peers = all.iter().flat_map(|one| one.members.keys().map(|it| (*it, one.name_of(*it))));
    peers.chain(all.iter().map(|one| (one.rank, one.name()))).collect()
}

#[cfg(not(feature = "serve"))]
pub fn names_in(_: &Path) -> BTreeMap<u8, String> {
    BTreeMap::new()
}

/// The `line` of a record, with these `names` in place of the members' IDs.
#[cfg(feature = "serve")]
pub fn named(line: String, names: &BTreeMap<u8, String>) -> String {
    if names.is_empty() {
        return line;
    }
    laconic_history::counts::with_names(&line, |member| names.get(&member.0).cloned())
}

#[cfg(not(feature = "serve"))]
pub fn named(line: String, _: &BTreeMap<u8, String>) -> String {
    line
}
