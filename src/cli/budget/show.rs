//! Prints or writes a budget of either kind, and saves its advice.

use std::path::Path;

use laconic_advice::Frontier;
use laconic_budget::report::LimitRow;
use laconic_budget::{Chart, frontier_chart, markdown};
use laconic_util::blocks::{Block, list};
use laconic_util::terminal::text;
use laconic_util::text_file::{self, shell_word};

use super::arguments::{BudgetArguments, Format};
use crate::cli::failure::{ExitStatus, Failure};
use crate::cli::output::{complain, open, print, print_styled, write};

/// The name of the chart that is drawn unless another is asked for.
pub const FRONTIER: &str = "frontier";

/// A budget of either kind: of a run, or of a served cluster.
pub trait Budget: Sized {
    fn json(&self) -> serde_json::Result<String>;
    /// The short report, with this `ending`.
    fn brief(&self, ending: &[Block]) -> Vec<Block>;
    fn document(&self) -> Vec<Block>;
    fn frontier(&self) -> Option<Frontier>;
    fn chart(&self, name: &str) -> Option<Chart>;
    fn page(all: &[Self]) -> Result<String, Failure>;
    fn status(&self) -> ExitStatus;
    /// Whether it advises other settings.
    fn advises_settings(&self) -> bool;
    /// Whether to suggest `--save-profile`.
    fn is_worth_saving(&self) -> bool {
        self.advises_settings()
    }
    /// Its advice as a profile.
    fn profile(&self) -> Result<String, Failure>;
    /// How to use that profile, which is in the file `name`.
    fn use_of_profile(&self, name: &str) -> String;
}

/// The chart to draw in place of the frontier. There are that many `reports`.
pub fn chart_of<'a>(
    arguments: &'a BudgetArguments,
    names: &[&str],
    reports: usize,
) -> Result<Option<&'a str>, Failure> {
    let format = arguments.format();
    if matches!(format, Format::Svg | Format::Csv) && reports > 1 {
        return Err(Failure::input("--format svg and csv take one run at a time"));
    }
    match arguments.chart.as_deref() {
        Some(_) if format != Format::Svg => Err(Failure::input("--chart is for --format svg")),
        None | Some(FRONTIER) => Ok(None),
        Some(name) if names.contains(&name) => Ok(Some(name)),
        Some(name) => {
            let known = names.join(", ");
            Err(Failure::input(format!("unknown chart {name}; the charts are {FRONTIER}, {known}")))
        }
    }
}

/// Writes `reports` as the arguments ask. `chart` is the one to draw.
pub fn show<B: Budget>(
    arguments: &BudgetArguments,
    chart: Option<&str>,
    reports: &[B],
) -> Result<ExitStatus, Failure> {
    let mut saved = None;
    if let (Some(path), [report]) = (&arguments.save_profile, reports) {
        saved = Some(save_profile(path, report)?);
    }
    // Other formats are for programs, so their output has only the report.
    let is_for_terminal = arguments.format() == Format::Text && arguments.output.is_none();
    let last_line = saved.take_if(|_| is_for_terminal);
    let each =
        |render: &dyn Fn(&B) -> String| Vec::from_iter(reports.iter().map(render)).join("\n");
    let frontier = || {
        let words = "the frontier is unknown, because this report could not try other settings";
        reports[0].frontier().ok_or_else(|| Failure::input(words))
    };
    let rendered = match arguments.format() {
        Format::Text => each(&|report| text(&in_text(arguments, report, last_line.clone()))),
        Format::Markdown => each(&|report| markdown(&report.document())),
        Format::Json => {
            let all: Result<Vec<String>, _> = reports.iter().map(B::json).collect();
            format!("[{}]\n", all.map_err(Failure::environment)?.join(","))
        }
        Format::Html => B::page(reports)?,
        Format::Csv => frontier()?.csv(),
        Format::Svg => {
            let drawn = match chart {
                Some(name) => reports[0].chart(name),
                None => frontier_chart(FRONTIER, &frontier()?),
            };
            let name = chart.unwrap_or(FRONTIER);
            let nothing = format!("the run has nothing to draw in the chart {name}");
            drawn.ok_or_else(|| Failure::input(nothing))?.picture()
        }
    };
    let is_styled = arguments.format() == Format::Text;
    emit(&rendered, is_styled, arguments.output.as_deref(), arguments.open)?;
    saved.iter().for_each(complain);
    Ok(worst(&Vec::from_iter(reports.iter().map(B::status))))
}

/// Writes the advice of `report` into the file `path`. Returns what to tell the user.
fn save_profile(path: &Path, report: &impl Budget) -> Result<String, Failure> {
    let profile = report.profile()?;
    let name = path.to_string_lossy();
    let mut words = format!("Written: {name}");
    if !report.advises_settings() {
        words += ", with unchanged settings, because none is advised";
    }
    words += ".";
    // Someone may have written the present file by hand.
    if path.is_file() && !text_file::read(path).is_ok_and(|present| present == profile) {
        let mut copy = path.as_os_str().to_owned();
        copy.push(".previous");
        std::fs::copy(path, &copy).map_err(|error| Failure::io(Path::new(&copy), error))?;
        words += &format!(" Its earlier content is in {name}.previous.");
    }
    write(path, &profile)?;
    if report.advises_settings() {
        words += &format!(" {}", report.use_of_profile(&shell_word(&name)));
    }
    Ok(words)
}

/// The report as text: short or whole. `saved` says where its advice was written.
fn in_text(arguments: &BudgetArguments, report: &impl Budget, saved: Option<String>) -> Vec<Block> {
    let mut steps = Vec::from_iter(saved);
    if arguments.save_profile.is_none() && report.is_worth_saving() {
        steps.push("Add `--save-profile mine.toml` to write this advice as a profile.".to_owned());
    }
    if !arguments.full {
        let words = "For all tables add `--full`, and for charts `--format html -o report.html`.";
        steps.push(words.to_owned());
    }
    let ending = list("Next", steps);
    if arguments.full { [report.document(), ending].concat() } else { report.brief(&ending) }
}

/// Writes `rendered` into the file `output`, which it `opens` on request, or prints it.
pub fn emit(
    rendered: &str,
    is_styled: bool,
    output: Option<&Path>,
    opens: bool,
) -> Result<(), Failure> {
    match output {
        Some(path) => {
            write(path, &anstream::adapter::strip_str(rendered).to_string())?;
            print(&format!("Written: {}\n", path.display()))?;
            if opens {
                open(path);
            }
            Ok(())
        }
        None if is_styled => print_styled(rendered),
        None => print(rendered),
    }
}

/// The exit status of a report. `problems` say why it is incomplete.
pub fn status(problems: &[String], has_wrong_counts: bool, limits: &[LimitRow]) -> ExitStatus {
    if !problems.is_empty() {
        ExitStatus::BadInput
    } else if has_wrong_counts {
        ExitStatus::CheckFailed
    } else if limits.iter().any(LimitRow::is_missed) {
        ExitStatus::BudgetExceeded
    } else {
        ExitStatus::Good
    }
}

/// The first of the statuses 2, 1 and 3 that is among `statuses`.
pub fn worst(statuses: &[ExitStatus]) -> ExitStatus {
    let worst_first = [ExitStatus::BadInput, ExitStatus::CheckFailed, ExitStatus::BudgetExceeded];
    worst_first.into_iter().find(|it| statuses.contains(it)).unwrap_or(ExitStatus::Good)
}
