//! Lets the judge decide on the result of a search. The search sees only its own scenarios, so its
//! winner may be slow after a crash or under loss.

use laconic_model::limits::Limits;
use laconic_raft::Tuning;
use laconic_util::blocks::{Block, heading};

use super::advice::{AcceptedPrice, Choice, Descent};
use super::error::TuneError;
use super::experiment::Experiment;
use super::figures::Objective;
use super::found::{Finalist, Floors, Found, FrontMember, Verdict};
use super::judge::{Judge, scorecard_table, thorough_seeds};
use super::search::{Runner, Search};

/// Moves the best trial that the judge accepts to the top of the front, or else picks nothing.
/// `limits` are those of the base profile. Returns the judge's tables.
///
/// # Errors
/// As [`Runner::figures`].
pub fn pick(
    search: &Search,
    runner: &Runner<'_>,
    found: &mut Found,
    limits: Limits,
    accepted: AcceptedPrice,
) -> Result<Vec<Block>, TuneError> {
    let Some(winner) = found.picked().map(|member| member.finalist.tuning.clone()) else {
        return Ok(Vec::new());
    };
    let judge = |experiment: &Experiment| {
        let mut seeds = found.validation_seeds.clone();
        seeds.truncate(thorough_seeds(&experiment.scenario) as usize);
        Judge::new(Experiment { seeds, ..experiment.clone() }, limits)
    };
    let judges = Vec::from_iter(runner.experiments().iter().map(judge));

    let max_failed = found.base.validated.value(Objective::FailedChecks);
    let is_good = |member: &FrontMember| {
        member.score.max(member.validated_score) < 1.0
            && member.validated.value(Objective::FailedChecks) <= max_failed
            && judges.iter().all(|judge| accepts(judge, &member.finalist.tuning, accepted))
    };

    if let Some(place) = found.front.iter().position(is_good) {
        found.front[..=place].rotate_right(1);
    } else {
        let mut descent = Descent::new(&judges[0]).keeping_safety();
        descent.search(found.front.iter().map(|it| it.finalist.tuning.clone()).collect());
        descent.prune();

        let member = new_member(search, runner, found, descent.best())?;
        if is_good(&member) {
            found.front.insert(0, member);
        } else {
            found.verdict = Verdict::NothingBetter;
        }
    }

    let picked = found.picked().map(|member| &member.finalist.tuning);
    let mut blocks = Vec::new();
    for (judge, scenario) in judges.iter().zip(&search.scenarios) {
        blocks.push(heading(&format!("The price on {}", scenario.name)));
        blocks.extend(document(judge, picked, &winner));
    }
    Ok(blocks)
}

fn accepts(judge: &Judge, tuning: &Tuning, accepted: AcceptedPrice) -> bool {
    let base = judge.base();
    let is_worth_it = accepted == AcceptedPrice::Any || judge.repairs(tuning);
    judge.harm(base, tuning).is_none()
        && (is_worth_it || judge.prices(base, tuning).next().is_none())
}

/// Measures `tuning` as one more trial.
fn new_member(
    search: &Search,
    runner: &Runner<'_>,
    found: &Found,
    tuning: &Tuning,
) -> Result<FrontMember, TuneError> {
    let searched = runner.figures(&[tuning], &found.seeds)?[0];
    let validated = runner.figures(&[tuning], &found.validation_seeds)?[0];
    let score = |own, base| search.weights.score(own, base) / search.weights.score(base, base);

    let trials = found.front.iter().map(|member| &member.finalist).chain(&found.others);
    let number = trials.map(|trial| trial.number).max().unwrap_or_default() + 1;
    Ok(FrontMember {
        finalist: Finalist { shard: 1, number, tuning: tuning.clone(), searched },
        validated,
        floors: Floors::of(runner.experiments(), tuning, search.seed)?,
        score: score(&searched, &found.base.finalist.searched),
        validated_score: score(&validated, &found.base.validated),
    })
}

/// The judge's table for the `picked` settings, and for the `winner` by the weights.
fn document(judge: &Judge, picked: Option<&Tuning>, winner: &Tuning) -> Vec<Block> {
    let before = judge.scorecard(judge.base());
    let first = picked.map(|tuning| Choice::of(judge, tuning));
    let second = Choice::of(judge, winner);

    let mut columns = vec![("before", &before)];
    let mut items = Vec::new();
    if let Some(first) = &first {
        columns.push(("after", &first.after));
        items.push(format!("Recommended: the picked trial. {}", first.effect()));
    }
    if let Some(harm) = judge.harm(judge.base(), winner) {
        items.push(format!("The trial with the best score is ruled out, because {harm}."));
    } else if picked != Some(winner) {
        columns.push(("second choice", &second.after));
        items.push(format!(
            "Second choice, with `--accept-price`: the trial with the best score. {}",
            second.effect()
        ));
    }
    vec![scorecard_table(&columns), Block::List(items)]
}
