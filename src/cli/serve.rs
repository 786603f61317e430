//! `laconic serve`.

use clap::Args;

#[cfg(feature = "serve")]
use super::failure::ExitStatus;
use super::failure::Failure;

/// Run one member of a served cluster, with etcd's flags
#[derive(Args)]
#[command(disable_help_flag = cfg!(feature = "serve"), after_help = "\
Example:
  laconic serve --name m1 --data-dir /var/lib/laconic")]
pub struct ServeArguments {
    /// etcd's flags; `laconic serve --help` lists them
    #[arg(allow_hyphen_values = true)]
    flags: Vec<String>,
}

pub(super) fn not_built() -> Failure {
    Failure::input("built without the server: build without --no-default-features")
}

#[cfg(feature = "serve")]
pub fn run(arguments: &ServeArguments) -> Result<ExitStatus, Failure> {
    // Without this thread a member only keeps more memory, so a failure need not stop it.
    let _ = std::thread::Builder::new().name("allocator".into()).spawn(return_freed_memory);
    Ok(laconic_server::serve(&arguments.flags).map(|()| ExitStatus::Good)?)
}

/// mimalloc returns memory to the system only during later allocations. An idle member makes too
/// few of them.
#[cfg(feature = "serve")]
fn return_freed_memory() {
    const PAUSE: std::time::Duration = std::time::Duration::from_secs(5);
    loop {
        std::thread::sleep(PAUSE);
        // mimalloc ignores a thread that has never allocated.
        std::hint::black_box(Box::new(0));
        mimalloc::collect(true);
    }
}
