//! `laconic demo`: a local cluster with two real incidents, and the commands that explain them.

#[cfg(feature = "serve")]
mod load;

use clap::{Args, value_parser};

/// See within a minute how a served cluster explains an incident
#[derive(Args)]
#[command(after_help = "\
It starts three members on loopback, under a load like that of Kubernetes. Then
one client misbehaves, and the leader is killed. The doctor and the console know
only what the members have measured. At last the doctor's command contains that
client. Ctrl-C ends the demo, and deletes its data.

Example:
  laconic demo --open")]
pub struct DemoArguments {
    /// The first of six consecutive ports
    #[arg(long, default_value_t = 23_790, value_parser = value_parser!(u16).range(1..=65_530))]
    port: u16,
    /// Show the console in the browser
    #[arg(long)]
    open: bool,
}

#[cfg(feature = "serve")]
pub use served::run;

#[cfg(feature = "serve")]
mod served {
    use std::path::Path;
    use std::thread::{self, JoinHandle};
    use std::time::{Duration, Instant};

    use clap::{Args, Command};
    use laconic_doctor::Diagnosis;
    use laconic_util::interrupt;
    use rustix::process::{Pid, Signal, getpid, kill_process};

    use crate::cli::demo::{DemoArguments, load};
    use crate::cli::failure::{ExitStatus, Failure};
    use crate::cli::live::Source;
    use crate::cli::output::{complain, print};
    use crate::cli::{cluster, console, doctor, limit};

    /// The misbehaving client fills this in a few minutes.
    const QUOTA: &str = "--quota-backend-bytes=100000000";
    const CALM: Duration = Duration::from_secs(10);
    const UNTIL_KILL: Duration = Duration::from_secs(10);
    const UNTIL_DOCTOR: Duration = Duration::from_secs(20);
    const POLL_INTERVAL: Duration = Duration::from_millis(100);

    type Cluster = JoinHandle<Result<ExitStatus, Failure>>;

    /// The arguments of another command, as if they were typed.
    fn typed<A: Args>(words: &[&str]) -> Result<A, Failure> {
        let command = A::augment_args(Command::new("laconic").no_binary_name(true));
        let matches = command.try_get_matches_from(words).map_err(Failure::input)?;
        A::from_arg_matches(&matches).map_err(Failure::input)
    }

    /// Waits until `is_over`. Returns whether the demo goes on.
    fn wait_until(cluster: &Cluster, mut is_over: impl FnMut() -> bool) -> bool {
        while !interrupt::seen() && !cluster.is_finished() {
            if is_over() {
                return true;
            }
            thread::sleep(POLL_INTERVAL);
        }
        false
    }

    fn wait(cluster: &Cluster, time: Duration) -> bool {
        let end = Instant::now() + time;
        wait_until(cluster, || Instant::now() >= end)
    }

    /// Kills the member with this `name`. The cluster starts it again.
    fn kill(directory: &Path, name: &str) -> Result<(), Failure> {
        let file = directory.join(format!("{name}.pid"));
        let text = std::fs::read_to_string(&file).map_err(|error| Failure::io(&file, error))?;
        let pid = text.trim().parse().ok().and_then(Pid::from_raw);
        let pid = pid.ok_or_else(|| Failure::io(&file, "has no process ID"))?;
        kill_process(pid, Signal::KILL).map_err(|error| Failure::io(&file, error))
    }

    /// Runs the command with which the doctor would contain the culprit.
    fn contain(flag: &str) -> Result<(), Failure> {
        let (evidence, period) = Source::open(&typed(&[flag])?, &[], &[])?.load(typed(&[])?)?;
        let troubles = Diagnosis::troubles(&evidence, period);
        let Some(words) = troubles.iter().find_map(|trouble| trouble.containment.as_ref()) else {
            return print("\nThe doctor has found no client to contain.\n");
        };
        print(&format!("\n$ {}\n\n", words.join(" ")))?;
        let arguments = Vec::from_iter(words.iter().skip(2).map(String::as_str));
        limit::run(&typed(&arguments)?)?;
        print("\nThe controller is contained. Only its own writes fail.\n")
    }

    fn play(arguments: &DemoArguments, directory: &Path, cluster: &Cluster) -> Result<(), Failure> {
        let endpoints =
            [0, 2, 4].map(|offset| format!("http://127.0.0.1:{}", arguments.port + offset));
        // Another program may have the ports, and must get no load.
        if !wait_until(cluster, || directory.join("targets.json").exists()) {
            return Ok(());
        }
        load::start_usual(&endpoints)?;
        print(
            "\nNodes renew their leases, and secrets are read. The console follows that live:\n\n",
        )?;
        let flag = format!("--endpoints={}", endpoints.join(","));
        let words = if arguments.open { vec![&*flag, "--open"] } else { vec![&*flag] };
        let page = typed(&words)?;
        thread::spawn(move || console::run(&page).map_err(|failure| complain(failure.message)));
        if !wait(cluster, CALM) {
            return Ok(());
        }

        print("\nA controller begins to rewrite one object all the time.\n")?;
        load::start_misbehaving(&endpoints)?;
        if !wait(cluster, UNTIL_KILL) {
            return Ok(());
        }

        let leader = format!("m{}", load::leader(&endpoints)? + 1);
        print(&format!("The leader, {leader}, is killed.\n"))?;
        kill(directory, &leader)?;
        if !wait(cluster, UNTIL_DOCTOR) {
            return Ok(());
        }

        print(&format!("\n$ laconic doctor {flag}\n\n"))?;
        doctor::run(&typed(&[&flag])?)?;
        contain(&flag)?;
        print("\nThe load and the console go on. Ctrl-C ends the demo.\n")?;
        wait_until(cluster, || false);
        Ok(())
    }

    pub fn run(arguments: &DemoArguments) -> Result<ExitStatus, Failure> {
        interrupt::watch().map_err(Failure::environment)?;
        let directory = tempfile::TempDir::with_prefix("laconic-demo-");
        let directory = directory.map_err(|error| Failure::io(&std::env::temp_dir(), error))?;
        let port = format!("--port={}", arguments.port);
        let members = typed(&[&directory.path().to_string_lossy(), &port, "--", QUOTA])?;
        let cluster = thread::spawn(move || cluster::run(&members));
        let played = play(arguments, directory.path(), &cluster);
        if played.is_err() {
            // The cluster stops at a signal. This process may always signal itself.
            let _ = kill_process(getpid(), Signal::TERM);
        }
        let ended = cluster.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        played.and(ended)
    }
}
