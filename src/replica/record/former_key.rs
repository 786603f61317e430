//! Keys of JSON output that have got another name. What reads the former one goes on to find it
//! (`docs/promises.md`); no page lists it.

use serde::{Serialize, Serializer};

/// Writes `value` under each of `keys`, as a field that is flattened.
pub fn under_both<T: Serialize, S: Serializer>(
    keys: [&str; 2],
    value: T,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    serializer.collect_map(keys.map(|key| (key, &value)))
}
