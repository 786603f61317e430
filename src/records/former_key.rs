//! Renamed JSON keys. The old name is still written (`docs/reference/promises.md`), but not
//! documented.

use serde::{Serialize, Serializer};

/// Writes `value` under each of `keys`, as a field that is flattened.
pub fn under_both<T: Serialize, S: Serializer>(
    keys: [&str; 2],
    value: T,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    serializer.collect_map(keys.map(|key| (key, &value)))
}
