//! `laconic top`: a running cluster in the terminal.

use std::path::PathBuf;

use clap::Args;
use laconic_util::times::Unit;

use super::endpoints::Endpoints;
#[cfg(not(feature = "top"))]
use super::failure::{ExitStatus, Failure};

/// Watch a served cluster, or a simulated run with --real, in the terminal
#[derive(Args)]
#[command(after_help = "\
Asks each replica for /metrics and /status at each interval; q or Escape quits,
? explains the keys and columns, arrows and PgUp/PgDn scroll. SIGTERM, SIGHUP
and a closed terminal end it too, with status 130.

Examples:
  laconic top --endpoints localhost:2379    the busiest clients and prefixes
  laconic sim simple-2 --real --metrics targets.json &
  laconic top --discovery targets.json
  laconic top 127.0.0.1:9100 127.0.0.1:9101 127.0.0.1:9102")]
pub struct TopArguments {
    /// Where replicas serve their metrics: HOST:PORT
    #[arg(value_name = "ADDRESS", required_unless_present_any = ["discovery", "endpoints"])]
    addresses: Vec<String>,
    /// Take the addresses from this Prometheus service discovery file
    #[arg(long, value_name = "FILE", conflicts_with = "addresses")]
    discovery: Option<PathBuf>,
    /// Refresh interval, in milliseconds
    #[arg(
        long, value_name = "MS", default_value_t = 1_000,
        value_parser = Unit::Milliseconds.flag(100..=60_000)
    )]
    interval_ms: u64,
    #[command(flatten)]
    endpoints: Endpoints,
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

    use ratatui::Frame;
    use ratatui::crossterm::event::{self, Event, KeyCode, KeyEventKind, KeyModifiers};
    use rayon::prelude::*;

    use crate::cli::failure::{ExitStatus, Failure};
    use crate::cli::top::TopArguments;
    use laconic_top::{Target, View, Viewport, draw, scrape, targets_of};
    use laconic_util::interrupt;
    use laconic_util::text_file::is_unprintable;

    /// The longest delay of a signal.
    const POLL_INTERVAL: Duration = Duration::from_millis(50);

    /// What the terminal shows.
    trait Screen {
        fn refresh(&mut self);
        fn press(&mut self, key: KeyCode);
        fn draw(&self, frame: &mut Frame);
    }

    /// The replicas, from their metrics.
    struct Replicas {
        targets: Vec<Target>,
        began: Instant,
        view: View,
        viewport: Viewport,
    }

    impl Screen for Replicas {
        fn refresh(&mut self) {
            let scrapes = self.targets.par_iter().map(scrape).collect();
            self.view.update(self.began.elapsed().as_secs_f64(), scrapes);
        }

        fn press(&mut self, key: KeyCode) {
            self.viewport.press(key, self.view.rows.len(), self.view.events.len());
        }

        fn draw(&self, frame: &mut Frame) {
            draw(frame, &self.view, &self.viewport);
        }
    }

    /// The busiest clients and prefixes of a served cluster.
    #[cfg(feature = "serve")]
    struct Clients {
        busiest: crate::cli::live::Busiest,
        text: String,
        first_line: u16,
    }

    #[cfg(feature = "serve")]
    impl Screen for Clients {
        fn refresh(&mut self) {
            self.text = self.busiest.refresh();
        }

        fn press(&mut self, key: KeyCode) {
            let lines = match key {
                KeyCode::Up => -1,
                KeyCode::Down => 1,
                KeyCode::PageUp => -10,
                KeyCode::PageDown => 10,
                _ => 0,
            };
            let last = self.text.lines().count().saturating_sub(1) as u16;
            self.first_line = self.first_line.saturating_add_signed(lines).min(last);
        }

        fn draw(&self, frame: &mut Frame) {
            let text = ratatui::widgets::Paragraph::new(&*self.text).scroll((self.first_line, 0));
            frame.render_widget(text, frame.area());
        }
    }

    fn screen_of(arguments: &TopArguments) -> Result<Box<dyn Screen>, Failure> {
        let TopArguments { addresses, discovery, endpoints, .. } = arguments;
        if endpoints.is_chosen(discovery.is_some() || !addresses.is_empty())? {
            #[cfg(feature = "serve")]
            return crate::cli::live::Busiest::new(endpoints).map(|busiest| {
                Box::new(Clients { busiest, text: String::new(), first_line: 0 }) as _
            });
            #[cfg(not(feature = "serve"))]
            return Err(crate::cli::serve::not_built());
        }
        let target = |address: &String| Target { name: address.clone(), address: address.clone() };
        let targets = match discovery {
            Some(path) => targets_of(path).map_err(Failure::input)?,
            None => addresses.iter().map(target).collect(),
        };
        let began = Instant::now();
        let (view, viewport) = Default::default();
        Ok(Box::new(Replicas { targets, began, view, viewport }))
    }

    /// Shows the cluster until the user quits.
    pub fn run(arguments: &TopArguments) -> Result<ExitStatus, Failure> {
        let mut screen = screen_of(arguments)?;
        if !stdout().is_terminal() {
            return Err(Failure::input("top needs a terminal as its standard output"));
        }
        interrupt::watch().map_err(Failure::environment)?;
        // After a panic the terminal is restored before the message is printed.
        let mut terminal = ratatui::try_init().map_err(Failure::environment)?;
        let watched =
            watch(&mut terminal, &mut *screen, Duration::from_millis(arguments.interval_ms));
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

    /// Draws `screen`. A cell has no room for an escape, so an unprintable character is replaced.
    fn draw_printable(
        terminal: &mut ratatui::DefaultTerminal,
        screen: &dyn Screen,
    ) -> io::Result<()> {
        terminal.draw(|frame| {
            screen.draw(frame);
            let cells = frame.buffer_mut().content.iter_mut();
            for cell in cells.filter(|cell| cell.symbol().contains(is_unprintable)) {
                cell.set_char(char::REPLACEMENT_CHARACTER);
            }
        })?;
        Ok(())
    }

    fn watch(
        terminal: &mut ratatui::DefaultTerminal,
        screen: &mut dyn Screen,
        interval: Duration,
    ) -> io::Result<()> {
        let events = events();
        loop {
            let looked = Instant::now();
            screen.refresh();
            draw_printable(terminal, screen)?;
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
                            screen.press(key.code);
                            draw_printable(terminal, screen)?;
                        }
                        Event::Resize(_, _) => {
                            draw_printable(terminal, screen)?;
                        }
                        _ => {}
                    }
                }
            }
        }
    }
}
