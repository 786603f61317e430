//! `laconic console`: a served cluster as a web page.

use std::path::PathBuf;

use clap::Args;

use super::endpoints::{Endpoints, MetricsUrls};

/// Show a served cluster's verdict, members and history in your browser
#[derive(Args)]
#[command(after_help = "\
Examples:
  laconic console --endpoints localhost:2379 --open
  laconic console incident.json.gz      a file of `laconic doctor --out`
  laconic console /var/lib/laconic      the data directory of a stopped member

For etcd, the page shows what this command has sampled since its start.

The page only reads. Its link contains a secret, and works only on this machine.
Whoever has the link sees the names of keys and clients. Ctrl-C ends it.

Exit status: 2 bad input, 4 no member answers, or the port is in use.")]
pub struct ConsoleArguments {
    /// A file of `laconic doctor --out`, or members' data directories
    #[arg(value_name = "PATH", required_unless_present = "endpoints")]
    paths: Vec<PathBuf>,
    /// The port on 127.0.0.1; 0: any free one
    #[arg(long, value_name = "N", default_value_t = 0)]
    port: u16,
    /// Show the page in the browser
    #[arg(long)]
    open: bool,
    #[command(flatten)]
    endpoints: Endpoints,
    #[command(flatten)]
    metrics: MetricsUrls,
}

#[cfg(feature = "serve")]
pub use served::run;

#[cfg(feature = "serve")]
mod served {
    use std::io::{self, Write};
    use std::time::Duration;

    use laconic_store_budget::console::Console;

    use crate::cli::console::ConsoleArguments;
    use crate::cli::failure::{ExitStatus, Failure};
    use crate::cli::live::console_source;
    use crate::cli::output::{complain, listen, open, print};

    /// The time that a browser gets to start, and to read the file with the link.
    const BROWSER_START: Duration = Duration::from_secs(60);

    /// Opens `link` in the browser. Every user can read the arguments of a process, so the browser
    /// gets a private file that leads there.
    fn open_secretly(link: &str) -> io::Result<()> {
        let mut file =
            tempfile::Builder::new().prefix("laconic-console-").suffix(".html").tempfile()?;
        writeln!(file, "<!doctype html><meta http-equiv=\"refresh\" content=\"0; url={link}\">")?;
        open(file.path());
        std::thread::spawn(move || {
            std::thread::sleep(BROWSER_START);
            // Its link is useless once this process has ended.
            drop(file);
        });
        Ok(())
    }

    /// Serves the page until the program is ended.
    pub fn run(arguments: &ConsoleArguments) -> Result<ExitStatus, Failure> {
        let metrics_urls = &arguments.metrics.metrics_urls;
        let source = console_source(&arguments.endpoints, metrics_urls, &arguments.paths)?;
        let (listener, address) = listen(arguments.port)?;
        let console = Console::new(source, address).map_err(Failure::environment)?;
        print(&format!("{} (Ctrl-C ends it)\n", console.link()))?;
        if arguments.open
            && let Err(error) = open_secretly(&console.link())
        {
            complain(format!("--open: {error}; open the link yourself"));
        }
        console.serve(listener).map_err(Failure::environment)?;
        Ok(ExitStatus::Good)
    }
}
