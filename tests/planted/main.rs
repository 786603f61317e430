//! Bugs planted on purpose: does a fault campaign find them? `tests/README.md` says how soon.
//!
//! The project has none of them. `bugs/` and `store/` say what each would change in `src/`, and the
//! first test here writes a copy of the project that has them all, `target/planted`. There the
//! other tests run, each thread with one bug (`with_bug`): `campaign`, `tests/model/planted.rs` and
//! `src/store/sim/cases/planted.rs`.

mod bugs;
mod campaign;
mod with_bug;

#[test]
fn every_bug_still_fits_the_sources() {
    let mut bugs = bugs::read("bugs");
    bugs.extend(bugs::read("store"));
    let sources = bugs::with_all(&bugs).unwrap_or_else(|problem| panic!("{problem}"));
    bugs::write_copy(&sources);
}
