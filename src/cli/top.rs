//! `laconic top`: a running cluster in the terminal.

use std::path::PathBuf;

use clap::Args;

#[cfg(not(feature = "top"))]
use super::failure::{ExitStatus, Failure};

/// Watch a running cluster in the terminal
#[derive(Args)]
#[command(after_help = "\
Asks each replica for /metrics and /status at each interval; q or Escape quits,
? explains the keys and columns, arrows and PgUp/PgDn scroll. SIGTERM, SIGHUP
and a closed terminal end it too, with status 130.

Examples:
  laconic sim simple-2 --real --metrics targets.json &
  laconic top --discovery targets.json
  laconic top 127.0.0.1:9100 127.0.0.1:9101 127.0.0.1:9102")]
pub struct TopArguments {
    /// Where replicas serve their metrics: HOST:PORT
    #[arg(value_name = "ADDRESS", required_unless_present = "discovery")]
    addresses: Vec<String>,
    /// Take the addresses from this Prometheus service discovery file
    #[arg(long, value_name = "FILE", conflicts_with = "addresses")]
    discovery: Option<PathBuf>,
    /// Refresh interval, in milliseconds
    #[arg(
        long, value_name = "MS", default_value_t = 1_000,
        value_parser = clap::value_parser!(u64).range(100..=60_000)
    )]
    interval_ms: u64,
}

/// Says how to get a program with this command.
#[cfg(not(feature = "top"))]
pub fn run(_: &TopArguments) -> Result<ExitStatus, Failure> {
    Err(Failure::input("built without the terminal view: build without --no-default-features"))
}

#[cfg(feature = "top")]
pub use with_terminal::run;

#[cfg(feature = "top")]
mod with_terminal {
    use std::io::{self, IsTerminal, stdout};
    use std::sync::mpsc::{self, Receiver};
    use std::time::{Duration, Instant};

    use ratatui::crossterm::event::{self, Event, KeyCode, KeyEventKind, KeyModifiers};
    use rayon::prelude::*;

    use crate::cli::failure::{ExitStatus, Failure};
    use crate::cli::top::TopArguments;
    use laconic_instruments::top::{Target, View, Viewport, draw, scrape, targets_of};
    use laconic_util::interrupt;

    /// The longest delay of a signal.
    const POLL_INTERVAL: Duration = Duration::from_millis(50);

    /// Shows the cluster until the user quits.
    pub fn run(arguments: &TopArguments) -> Result<ExitStatus, Failure> {
        let targets = match &arguments.discovery {
            Some(path) => targets_of(path).map_err(Failure::input)?,
            None => arguments
                .addresses
                .iter()
                .map(|address| Target { name: address.clone(), address: address.clone() })
                .collect(),
        };
        if !stdout().is_terminal() {
            return Err(Failure::input("top needs a terminal as its standard output"));
        }
        interrupt::watch().map_err(Failure::environment)?;
        // After a panic the terminal is restored before the message is printed.
        let mut terminal = ratatui::try_init().map_err(Failure::environment)?;
        let watched = watch(&mut terminal, &targets, Duration::from_millis(arguments.interval_ms));
        // In every case the terminal is restored.
        if ratatui::try_restore().and_then(|()| terminal.show_cursor()).is_err() {
            // Its destructor would print the error to the closed terminal, and panic.
            std::mem::forget(terminal);
        }
        if must_end() {
            return Err(Failure::interrupted("interrupted"));
        }
        watched.map(|()| ExitStatus::Good).map_err(Failure::environment)
    }

    /// A terminal that has closed no longer counts as one.
    fn must_end() -> bool {
        interrupt::seen() || !stdout().is_terminal()
    }

    /// Reads keys on a thread of its own, because crossterm never returns from a closed terminal,
    /// nor from the middle of an escape sequence.
    fn events() -> Receiver<io::Result<Event>> {
        let (sender, events) = mpsc::sync_channel(0);
        std::thread::spawn(move || while sender.send(event::read()).is_ok() {});
        events
    }

    fn watch(
        terminal: &mut ratatui::DefaultTerminal,
        targets: &[Target],
        interval: Duration,
    ) -> io::Result<()> {
        let (began, events) = (Instant::now(), events());
        let mut view = View::default();
        let mut viewport = Viewport::default();
        loop {
            let looked = Instant::now();
            let scrapes = targets.par_iter().map(scrape).collect();
            view.update(began.elapsed().as_secs_f64(), scrapes);
            terminal.draw(|frame| draw(frame, &view, &viewport))?;
            // After a change of size the screen is drawn at once, from the data that is there.
            // Slow replicas can use up the interval, but keys and signals still get a turn.
            let next = (looked + interval).max(Instant::now() + POLL_INTERVAL);
            while Instant::now() < next {
                if must_end() {
                    return Ok(());
                }
                let wait = next.saturating_duration_since(Instant::now()).min(POLL_INTERVAL);
                if let Ok(event) = events.recv_timeout(wait) {
                    match event? {
                        Event::Key(key) if key.kind == KeyEventKind::Press => {
                            let interrupts = key.code == KeyCode::Char('c')
                                && key.modifiers.contains(KeyModifiers::CONTROL);
                            let quits = matches!(key.code, KeyCode::Char('q') | KeyCode::Esc);
                            if interrupts || quits {
                                return Ok(());
                            }
                            viewport.press(key.code, view.rows.len(), view.events.len());
                            terminal.draw(|frame| draw(frame, &view, &viewport))?;
                        }
                        Event::Resize(_, _) => {
                            terminal.draw(|frame| draw(frame, &view, &viewport))?;
                        }
                        _ => {}
                    }
                }
            }
        }
    }
}
