//! Says whether clients are hurt, since when, by what, and what to do.
//!
//! 1. `symptoms` lists what clients suffered: errors, slow and waiting requests, late events.
//! 2. Each resource is judged by its own figures, and yields `suspect`s: `absence`, `restarts`,
//!    `outages`, `splits`, `processor`, `disks`, `links` and `client_links`. A delay that another
//!    resource explains does not count: a paused process has long syncs and late answers, but no
//!    slow disk and no distant peers.
//! 3. `load` finds the clients that ask for much. `space`, `piles`, `locks`, `watches`, `losses`
//!    and `settings` find what is full, piles up (with its `trend`), is stuck or gone, or is set up
//!    badly.
//! 4. `effects` folds the suspects that follow from others into those. `blame` follows each symptom
//!    along the request's path, to a suspect that was there at the time and is large enough.
//!    `refusals` takes the errors that name their own cause. What is left is unexplained.
//! 5. `trouble` makes one entry of each cause with all its effects, `triggers` adds who has set it
//!    off, and `summary` makes the verdict.
//!
//! All of them read the evidence through a `scene`. Every threshold for a delay is a multiple of
//! the latency goal. `phrases` and `document` have the words.

mod absence;
mod blame;
mod client_links;
mod disks;
mod document;
mod effects;
mod links;
mod load;
mod locks;
mod losses;
mod outages;
mod phrases;
mod piles;
mod processor;
mod refusals;
mod restarts;
mod scene;
mod settings;
mod space;
mod splits;
mod summary;
mod suspect;
mod symptoms;
#[cfg(test)]
mod tests;
mod trend;
mod triggers;
mod trouble;
mod watches;

use laconic_history::{Evidence, Period};
use laconic_raft::Micros;
use serde::Serialize;

pub use document::{overview, stock_amount, stock_label, verdict, when};
pub use phrases::{about, size, time_of_day};
use scene::Scene;
pub use summary::{LevelRow, LinkRow, MemberRow, Status, SymptomRow, Verdict};
pub use suspect::{Resource, Severity};
pub use trouble::Trouble;

/// What is wrong with a cluster in a period.
#[derive(Clone, Debug, Serialize)]
pub struct Diagnosis {
    /// The answer in short.
    pub verdict: Verdict,
    /// One entry for each cause, the worst first.
    pub troubles: Vec<Trouble>,
    /// What clients suffered, by member and operation.
    pub symptoms: Vec<SymptomRow>,
    /// The members, with their disks and links.
    pub member_states: Vec<MemberRow>,
    /// What can pile up or run out.
    pub levels: Vec<LevelRow>,
}

impl Diagnosis {
    /// How much earlier the evidence should begin than the period, so that trends show.
    pub const LEAD_TIME: Micros = Micros::from_seconds(15 * 60);

    /// The diagnosis of `period`.
    pub fn of(evidence: &Evidence, period: Period) -> Diagnosis {
        let scene = Scene::new(evidence, period);
        let mut suspects = absence::suspects(&scene);
        suspects.extend(processor::suspects(&scene));
        suspects.extend(disks::suspects(&scene));
        suspects.extend(links::suspects(&scene));
        suspects.extend(client_links::suspects(&scene));
        suspects.extend(load::suspects(&scene));
        suspects.extend(piles::suspects(&scene));
        suspects.extend(locks::suspects(&scene));
        suspects.extend(losses::suspects(&scene));
        suspects.extend(watches::suspects(&scene));
        space::add_suspects(&scene, &mut suspects);
        suspects.retain(|suspect| suspect.was_seen_in(scene.period));

        splits::add_suspects(&scene, &mut suspects);
        effects::fold(&scene, &mut suspects);
        outages::add_suspects(&scene, &mut suspects);
        settings::add_suspects(&scene, &mut suspects);
        let left = blame::assign(&mut suspects, symptoms::all(&scene));
        let (delays, errors) = left.into_iter().partition(symptoms::Symptom::is_delay);
        suspects.extend(refusals::suspects(&scene, errors));
        let mut troubles = trouble::troubles(&scene, suspects, delays);
        troubles.iter_mut().for_each(|trouble| triggers::add_to(&scene, trouble));
        Diagnosis {
            verdict: Verdict::of(&scene, &troubles),
            symptoms: SymptomRow::all(&scene),
            member_states: MemberRow::all(&scene),
            levels: LevelRow::all(&scene),
            troubles,
        }
    }
}
