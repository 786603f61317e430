//! `laconic lab`: the simulator as an interactive web page.

use std::path::PathBuf;

use clap::Args;

use super::failure::{ExitStatus, Failure};

/// Watch a simulated run in your browser, and change its settings
#[derive(Args)]
#[command(after_help = "\
Examples:
  laconic lab --open
  laconic lab run       view a saved or imported run

The page's URL contains all settings, so a link reproduces a run. Only browsers
on this machine can open it. Ctrl-C ends it.

Exit status: 2 bad input, 4 the environment failed (the port is in use).")]
pub struct LabArguments {
    /// A run to view, as saved by `laconic sim ... --out` or `laconic import`
    #[arg(value_name = "RUN")]
    run: Option<PathBuf>,
    /// The port on 127.0.0.1; 0: any free one
    #[arg(long, value_name = "N", default_value_t = 4730)]
    port: u16,
    /// Show the page in the browser
    #[arg(long)]
    open: bool,
}

/// Says how to get a program with this command.
#[cfg(not(feature = "lab"))]
pub fn run(_: &LabArguments) -> Result<ExitStatus, Failure> {
    Err(Failure::input("built without the lab: build without --no-default-features"))
}

/// Serves the page until the program is ended.
#[cfg(feature = "lab")]
pub fn run(arguments: &LabArguments) -> Result<ExitStatus, Failure> {
    use super::output::{listen, open, print};
    use laconic_lab as lab;

    let kept = arguments.run.as_deref().map(kept).transpose()?;
    let (listener, address) = listen(arguments.port)?;
    let page = format!("http://{address}/");
    print(&format!("{page} (Ctrl-C ends it)\n"))?;
    if arguments.open {
        open(page.as_ref());
    }
    lab::serve(listener, address, kept).map_err(Failure::environment)?;
    Ok(ExitStatus::Good)
}

/// The run in `directory`.
#[cfg(feature = "lab")]
fn kept(directory: &std::path::Path) -> Result<laconic_lab::Kept, Failure> {
    use laconic_records::archive::RunRecords;

    let report = super::budget::analyse(directory)?;
    let run = super::saved_run::SavedRun::open(directory)?;
    let records = run.complete(&mut RunRecords::open(directory).map_err(Failure::input)?).collect();
    let requests = run.requests().unwrap_or_default();
    let scenario = run.json()["scenario"].clone();
    let outcome = run.json()["outcome"].clone();
    Ok(laconic_lab::Kept { report, records, requests, scenario, outcome })
}
