//! The names of the members that wrote a folder. Records have only their ranks.

use std::collections::BTreeMap;
use std::path::Path;

/// The names by rank. There are none unless `laconic serve` has stored its observations there.
#[cfg(feature = "serve")]
pub fn names_in(folder: &Path) -> BTreeMap<u8, String> {
    use laconic_store_budget::folder::{find, load};
    let mut all = find(folder).map_or(Vec::new(), |found| load(&found).0);
    // A newer member may have the rank of a removed one.
    all.sort_by_key(|one| one.started_us);
    all.iter().map(|one| (one.rank, one.name())).collect()
}

#[cfg(not(feature = "serve"))]
pub fn names_in(_: &Path) -> BTreeMap<u8, String> {
    BTreeMap::new()
}
