//! How many of its seeds a test tries.
//!
//! A plain `cargo test` tries a tenth of them, and `LACONIC_TEST_SEEDS=all` tries all.

/// Whether the tests try all their seeds.
///
/// # Panics
/// If the variable has another value, so that a misspelling cannot weaken the tests.
pub fn tries_all() -> bool {
    let value = std::env::var_os("LACONIC_TEST_SEEDS").unwrap_or_default();
    assert!(value.is_empty() || value == "all", "LACONIC_TEST_SEEDS must be `all` or empty");
    value == "all"
}

/// How many of `all` seeds to try. A tenth is rounded up.
pub fn count(all: u64) -> u64 {
    if tries_all() { all } else { all.div_ceil(10) }
}
