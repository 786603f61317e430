//! `laconic tune`: the search of a report, with more runs and the user's objective.
//!
//! It goes on from the report's result with random neighbours. Many tries find settings that only
//! suit the seeds, so the result must hold on other seeds too, or else the report's result stands.

use laconic_advice::{Frontier, Price, SCHEMA};
use laconic_budget::report::Finding;
use laconic_campaign::random_stream::RandomStream;
use laconic_model::limits::Limits;
use laconic_raft::Tuning;
use laconic_sim::scenario::Scenario;
use laconic_util::blocks::{Block, heading};
use laconic_util::text_file::shell_word;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use serde_json::{Value, json};

use crate::advice::{
    AcceptedPrice, Advice, Detail, Searched, frontier, profile_text, propose_findings,
};
use crate::experiment::Experiment;
use crate::judge::{Harm, Judge, Reruns, thorough_seeds};
use crate::objective::Weights;

/// The version of the first line of a journal.
const JOURNAL_SCHEMA: u32 = 2;
/// The offset of the validation seeds from the search's seeds.
const VALIDATION_SEEDS: u64 = 1_000_000;
/// Several scenarios share the seeds of one, but each gets at least this many.
const MIN_SEEDS: u64 = 3;

/// The parameters of a search, as its files have them.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct LongSearch {
    /// One or more scenarios.
    #[serde(serialize_with = "write_scenarios", deserialize_with = "read_scenarios")]
    pub scenarios: Vec<Scenario>,
    /// The base profile's name.
    pub profile: String,
    /// The base profile's settings.
    pub base: Tuning,
    /// The flags `--set` that the base and the scenarios already have.
    #[serde(rename = "set", default, skip_serializing_if = "String::is_empty")]
    pub set_flags: String,
    /// Whether events fire exactly when they are due.
    pub precise: bool,
    /// The first seed, of the runs and of all that is drawn.
    pub seed: u64,
    /// The runs to spend on random neighbours, in all shards together.
    pub runs: u64,
    /// What to minimise in place of the messages, at any price.
    #[serde(rename = "weights", deserialize_with = "read_objective")]
    pub objective: Option<Weights>,
    /// The number of parts into which the search is divided.
    pub shards: u64,
    /// Which of those parts is done, from 1; `None` if the results of all are merged.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shard: Option<u64>,
}

fn write_scenarios<S: Serializer>(all: &[Scenario], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(all.iter().map(|it| json!({"name": it.name, "scenario": it.to_json()})))
}

fn read_scenarios<'a, D: Deserializer<'a>>(deserializer: D) -> Result<Vec<Scenario>, D::Error> {
    let parse = |named: &Value| {
        let name = named["name"].as_str().ok_or_else(|| de::Error::missing_field("name"))?;
        Scenario::parse(name, name, &named["scenario"].to_string()).map_err(de::Error::custom)
    };
    Vec::<Value>::deserialize(deserializer)?.iter().map(parse).collect()
}

fn read_objective<'a, D: Deserializer<'a>>(deserializer: D) -> Result<Option<Weights>, D::Error> {
    Ok(Some(Weights::deserialize(deserializer)?).filter(|weights| *weights != Weights::UNSTATED))
}

/// What a search has found. It is the content of `front.json`.
#[derive(Serialize)]
pub struct Found {
    schema: u32,
    /// The search's parameters.
    search: Value,
    /// The seeds that the search has not used, and on which its result was checked.
    validation_seeds: Vec<u64>,
    /// The share of the messages that the result saves on those.
    validated_saving: Option<f64>,
    /// The result, as a report has it.
    pub advice: Advice,
    /// The trade-off around the result.
    pub frontier: Frontier,
}

impl LongSearch {
    /// The first line of its journal, which has all that affects the result.
    pub fn head(&self) -> Value {
        let mut head = json!(self);
        head["schema"] = json!(JOURNAL_SCHEMA);
        head["laconic_version"] = json!(env!("CARGO_PKG_VERSION"));
        head["weights"] = json!(self.objective.unwrap_or(Weights::UNSTATED));
        head
    }

    /// The names of its scenarios.
    pub fn scenario_names(&self) -> String {
        Vec::from_iter(self.scenarios.iter().map(|scenario| scenario.name.as_str())).join(", ")
    }

    /// Its judge. `limits` are those of the base profile.
    pub fn judge(&self, limits: Limits, reruns: Reruns) -> Judge {
        let count = self.scenarios.iter().map(thorough_seeds).min().unwrap_or(0);
        let count = (count / self.scenarios.len() as u64).max(MIN_SEEDS);
        let subject = |scenario: &Scenario| {
            let seeds = (0..count).map(|place| self.seed.wrapping_add(place)).collect();
            let (tuning, precise) = (self.base.clone(), self.precise);
            Experiment { scenario: scenario.clone(), tuning, precise, seeds }.with_equal_work()
        };
        let subjects = self.scenarios.iter().map(subject).collect();
        Judge::of_all(subjects, limits, reruns).minimising(self.objective)
    }

    /// The search of a report, and the round trip that the report has seen.
    fn of_report(&self, judge: &Judge, accepted: AcceptedPrice) -> (Searched, u64) {
        let (mut findings, mut round_trip_us): (Vec<Finding>, u64) = Default::default();
        for subject in judge.subjects.iter() {
            let mut report = subject.run(&self.base, self.seed).expect("it needs no files").report;
            propose_findings(&mut report, &self.base);
            findings.extend(report.findings);
            round_trip_us = round_trip_us.max(2 * report.trade_off.one_way_us);
        }
        (Searched::new(&findings, judge, accepted), round_trip_us)
    }

    fn explore(&self, searched: &mut Searched) {
        let mut random = RandomStream::new(self.seed, "neighbours", self.shard.unwrap_or(1));
        searched.descent.explore(&mut random, self.runs / self.shards);
    }

    /// The best settings of this shard.
    pub fn finalist(&self, judge: &Judge, accepted: AcceptedPrice) -> Tuning {
        let (mut searched, _) = self.of_report(judge, accepted);
        self.explore(&mut searched);
        searched.descent.best().clone()
    }

    /// Searches, or chooses among the `finalists` of all shards. The result is checked on
    /// `validation_seeds` other seeds.
    pub fn conclude(
        &self,
        judge: &Judge,
        accepted: AcceptedPrice,
        finalists: Option<Vec<Tuning>>,
        validation_seeds: usize,
    ) -> Found {
        let (short, round_trip_us) = self.of_report(judge, accepted);
        let mut long = short.clone();
        match finalists {
            Some(finalists) => long.descent.offer(finalists),
            None => self.explore(&mut long),
        }
        long.descent.prune();

        let fresh = judge.on_seeds(self.seed.wrapping_add(VALIDATION_SEEDS), validation_seeds);
        let [before, after] = [&short, &long].map(|searched| searched.descent.best());
        let is_free = |price: &Price| {
            !price.exceeds_tolerance()
                || judge.prices(&self.base, before).any(|paid| paid.figure == price.figure)
        };
        let holds = fresh.saves(before, after, 0.0)
            && fresh.harm(before, after).is_none_or(|harm| matches!(harm, Harm::NearLimit(_)))
            && (judge.has_objective() || fresh.prices(&self.base, after).all(|it| is_free(&it)));

        let mut advice = if holds { long } else { short }.advice();
        let fails = |tuning: &Tuning| fresh.failures(tuning) > fresh.failures(&self.base);
        if advice.recommended.take_if(|choice| fails(&choice.tuning)).is_some() {
            advice.notes.push("The best settings fail more often on the validation seeds.".into());
        }
        Found {
            schema: SCHEMA,
            search: LongSearch { shard: None, ..self.clone() }.head(),
            validation_seeds: fresh.seeds(),
            validated_saving: advice.settings().map(|tuning| fresh.saving(tuning)),
            frontier: frontier(judge, &advice, round_trip_us),
            advice,
        }
    }

    /// The result as headings, sentences and tables.
    pub fn document(&self, found: &Found) -> Vec<Block> {
        let title = format!("Search on {}, from {}", self.scenario_names(), self.profile);
        let mut blocks = vec![heading(&title), Block::Paragraph(self.validation(found))];
        blocks.extend(found.advice.document(Detail::Full));
        blocks
    }

    fn validation(&self, found: &Found) -> String {
        let Some(saving) = found.validated_saving else { return "Nothing picked.".to_owned() };
        let (count, change) = (found.validation_seeds.len(), -100.0 * saving);
        format!(
            "On {count} other seeds, the picked settings change the messages by {change:+.0} %."
        )
    }

    /// The picked settings as a profile that states `limits`; `None` if nothing was picked.
    pub fn profile_text(&self, found: &Found, limits: &Limits) -> Option<String> {
        let choice = found.advice.recommended.as_ref()?;
        let LongSearch { seed, runs, .. } = self;
        let names = Vec::from_iter(self.scenarios.iter().map(|it| shell_word(&it.name))).join(" ");
        let mut flags =
            format!("--profile {} --runs {runs} --seed {seed}", shell_word(&self.profile));
        flags += &self.set_flags;
        flags.extend(self.objective.map(|weights| format!(" --objective {}", weights.told())));
        flags.extend(self.precise.then_some(" --precise"));

        let origin = [
            format!("Tuned for {}: found by a search in virtual time.", self.scenario_names()),
            format!(
                "Command: laconic tune {names} {flags} (laconic {})",
                env!("CARGO_PKG_VERSION")
            ),
            format!("{} {}", choice.effect(), self.validation(found)),
        ];
        Some(profile_text(&origin, &self.base, limits, Some(choice)))
    }
}
