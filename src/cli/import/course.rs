//! A run of the course's simulator with another program: its datagrams, read with a lexicon.

use std::path::{Path, PathBuf};

use laconic_import::course::{judge, lines};
use laconic_import::datagram::{self, Datagram};
use laconic_import::hindsight::{self, Explained};
use laconic_import::infer::Timing;
use laconic_import::lexicon::{Lexicon, Suggestion, suggest};
use laconic_import::log::Line;
use laconic_import::symptoms::{Symptom, worst_first};
use laconic_model::run_info::read_run;
use laconic_raft::Micros;
use laconic_records::Fact;
use laconic_records::archive::RunRecords;
use laconic_sim::directory::PRINTED;
use laconic_sim::external::ExternalRun;
use laconic_util::text_file;
use laconic_util::words::count;
use serde_json::{Value, json};

use super::directory::{RunWriter, assumed_settings, program, write_run};
use crate::cli::failure::Failure;
use crate::cli::output::complain;

/// A lexicon that a person wrote.
#[derive(Clone, Debug)]
pub(in crate::cli) struct LexiconFile {
    path: PathBuf,
    text: String,
    lexicon: Lexicon,
}

impl LexiconFile {
    /// Reads the lexicon in the file `path`.
    pub fn load(path: &Path) -> Result<LexiconFile, Failure> {
        let wrong = |reason: String| Failure::input_at(path, reason);
        let text = text_file::read(path).map_err(|error| wrong(error.to_string()))?;
        let lexicon = Lexicon::parse(&text).map_err(wrong)?;
        Ok(LexiconFile { path: path.to_owned(), text, lexicon })
    }

    /// The lexicon, if each of its paths leads to something in `datagrams`.
    fn fitting(&self, datagrams: &[Datagram]) -> Result<Lexicon, Failure> {
        match self.lexicon.unmatched(&self.text, datagrams) {
            Some(reason) => Err(Failure::input_at(&self.path, reason)),
            None => Ok(self.lexicon.clone()),
        }
    }
}

/// The lexicon that the datagrams of the run in `directory` suggest.
pub(in crate::cli) fn suggest_for(directory: &Path) -> Result<Suggestion, Failure> {
    let run = read_run(directory).map_err(Failure::input)?;
    let datagrams = datagram::read(directory).map_err(Failure::input)?;
    Ok(suggest(&datagrams, replicas_of(&run)))
}

fn replicas_of(run: &Value) -> usize {
    run["scenario"]["replicas"].as_u64().unwrap_or_default().min(21) as usize
}

/// Copies the run in `from` to `out` and explains it there with `lexicon`, or with a proposed one.
pub(super) fn import(from: &Path, lexicon: Option<&Path>, out: &Path) -> Result<(), Failure> {
    if ExternalRun::is_in(from) {
        let directory = text_file::shell_word(&from.to_string_lossy());
        let words = format!("Laconic's own records need no import: use laconic budget {directory}");
        return Err(Failure::input_at(from, words));
    }
    let lexicon = lexicon.map(LexiconFile::load).transpose()?;
    let run = read_run(from).map_err(Failure::input)?;
    let datagrams = datagram::read(from).map_err(Failure::input)?;
    let lexicon = lexicon.map(|file| file.fitting(&datagrams)).transpose()?;
    std::fs::create_dir_all(out).map_err(|error| Failure::io(out, error))?;
    for name in ["history.jsonl", "simulator.bin", datagram::FILE] {
        let source: PathBuf = from.join(name);
        let copy = out.join(name);
        std::fs::copy(&source, &copy).map_err(|error| Failure::input_at(&source, error))?;
    }
    if from.join(PRINTED).exists() {
        std::fs::copy(from.join(PRINTED), out.join(PRINTED))
            .map_err(|error| Failure::input_at(from, error))?;
    }
    write_run(out, &run)?;
    let command = run["program"]["command"].as_str().unwrap_or_default().to_owned();
    explain_with(out, run, &datagrams, lexicon, command)
}

/// Says which tier of the course the run would get for its messages without what `symptom` costs.
fn tell_tier(symptom: &mut Symptom, run: &Value) {
    let benchmarks = run["outcome"]["benchmarks"].as_array();
    let of_messages = |found: &&Value| found["name"] == "total_msgs";
    let Some(found) = benchmarks.and_then(|all| all.iter().find(of_messages)) else {
        return;
    };
    let Some(messages) = found["value"].as_f64() else {
        return;
    };
    let thresholds: Vec<f64> =
        found["thresholds"].as_array().into_iter().flatten().filter_map(Value::as_f64).collect();
    let tier = |messages: f64| thresholds.iter().filter(|most| messages > **most).count();
    let now = tier(messages);
    let then = tier(messages - symptom.saving as f64);
    if then < now {
        symptom.change += &format!(" Then its messages earn tier {then}, not {now}.");
    }
}

/// A warning if only `read` of the counted messages were saved, up to the time `end`.
fn cut(run: &Value, read: u64, end: Micros) -> Option<String> {
    let counted = run["outcome"]["messages"]["counted"].as_u64()?;
    (read < counted).then(|| {
        format!(
            "Only the first {} of {} messages were kept, up to {end} s: later messages are not \
             analysed.",
            count(read),
            count(counted)
        )
    })
}

/// Explains the run in `directory`: writes records of its messages there, and what was learned of
/// the program into `run.json`. `command` repeats the run.
pub(in crate::cli) fn explain(
    directory: &Path,
    lexicon: Option<&LexiconFile>,
    command: &str,
) -> Result<(), Failure> {
    let run = read_run(directory).map_err(Failure::environment)?;
    let datagrams = datagram::read(directory).map_err(Failure::environment)?;
    let fitting = lexicon.map(|file| file.fitting(&datagrams)).transpose();
    // The run is already done, so a bad lexicon should not prevent its analysis.
    let lexicon = fitting.unwrap_or_else(|failure| {
        complain(format!("{}; inferring the lexicon from the datagrams instead", failure.message));
        None
    });
    explain_with(directory, run, &datagrams, lexicon, command.to_owned())
}

fn explain_with(
    directory: &Path,
    mut run: Value,
    datagrams: &[Datagram],
    lexicon: Option<Lexicon>,
    command: String,
) -> Result<(), Failure> {
    let replicas = replicas_of(&run);
    let (lexicon, mut doubts) = match lexicon {
        Some(lexicon) => (lexicon, Vec::new()),
        None => {
            let Suggestion { lexicon, doubts, .. } = suggest(datagrams, replicas);
            (lexicon, doubts)
        }
    };
    // Only the simulator's records contain the faults.
    let records = RunRecords::open(directory).map_err(Failure::environment)?;
    let faults = records
        .filter(|record| matches!(record.fact, Fact::Killed { .. } | Fact::Partitioned { .. }));
    let mut all: Vec<Line> = faults.map(Line::Fact).collect();
    all.extend(lines(datagrams, &lexicon, replicas));
    all.sort_by_key(Line::at);
    // The simulator's history already has the exact answers to clients.
    let mut writer = RunWriter::beside_history(directory, replicas, Timing::READ_IN_TURN, false)?
        .in_words_of(lexicon.fields());
    let Explained { causes, symptoms } = hindsight::explain(&all, replicas);
    all.into_iter()
        .zip(causes)
        .try_for_each(|(line, cause)| writer.take_in_explained(line, cause))?;
    let (mut learnt, _) = writer.finish()?;
    learnt.symptoms.extend(symptoms);
    // The output may be missing or invalid UTF-8.
    let printed = std::fs::read(directory.join(PRINTED)).unwrap_or_default();
    let printed = String::from_utf8_lossy(&printed);
    let judged = judge(&run["outcome"], &printed, datagrams, &lexicon, &learnt.symptoms);
    learnt.symptoms.extend(judged);
    worst_first(&mut learnt.symptoms);
    if let Some(cut) = cut(&run, learnt.tally.counted, learnt.tally.ended_at) {
        complain(format!("{}: {cut}", directory.display()));
        doubts.push(cut);
    }
    let mut program = program(&learnt, command);
    program.symptoms.iter_mut().for_each(|symptom| tell_tier(symptom, &run));
    program.doubts = doubts;
    run["tuning"] = json!(assumed_settings(&learnt)?);
    run["program"] = json!(program);
    run["lexicon"] = json!(lexicon);
    write_run(directory, &run)
}
