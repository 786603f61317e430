//! Runs `laconic serve`.

use std::fs::{self, File};
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{self, Child, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

use super::client::Client;

/// How long to wait for something that must happen. Only a failing test waits that long.
pub const PATIENCE: Duration = Duration::from_secs(90);

/// A free port on loopback. It is below the ports that the kernel hands out, so no connection takes
/// it while its member restarts.
pub fn free_address() -> String {
    static TRIED: AtomicU32 = AtomicU32::new(0);
    let next = || 10_000 + (process::id() % 200 * 100 + TRIED.fetch_add(1, Ordering::SeqCst));
    let free = (0..1_000).find_map(|_| TcpListener::bind(format!("127.0.0.1:{}", next())).ok());
    free.expect("no free port").local_addr().unwrap().to_string()
}

pub struct Member {
    command: Command,
    child: Option<Child>,
    address: String,
    log: PathBuf,
}

impl Member {
    /// Starts the member whose data is in `directory/name`.
    pub fn start(directory: &Path, name: &str, peer_address: &str, flags: &[&str]) -> Member {
        let (address, log) = (free_address(), directory.join(format!("{name}.log")));
        let mut command = Command::new(env!("CARGO_BIN_EXE_laconic"));
        // A supervised member stops when its input closes, so it cannot outlive the test.
        command
            .args(["serve", "--supervised", "--name", name, "--data-dir"])
            .arg(directory.join(name));
        command.arg(format!("--listen-client-urls=http://{address}"));
        command.arg(format!("--listen-peer-urls=http://{peer_address}"));
        command.arg(format!("--initial-advertise-peer-urls=http://{peer_address}"));
        command.args(flags).env_clear().stdin(Stdio::piped()).stdout(Stdio::null());
        let mut member = Member { command, child: None, address, log };
        member.start_again();
        member
    }

    pub fn start_again(&mut self) {
        self.child = Some(self.command.stderr(File::create(&self.log).unwrap()).spawn().unwrap());
    }

    /// Connects once the member is ready.
    pub fn client(&mut self) -> Client {
        Client::connect(self.address_when_ready())
    }

    /// Waits until the member is ready, and returns the address for its clients.
    pub fn address_when_ready(&mut self) -> &str {
        let began = Instant::now();
        while !fs::read_to_string(&self.log).unwrap().contains("ready to serve") {
            let status = self.child.as_mut().unwrap().try_wait().unwrap();
            assert!(status.is_none() && began.elapsed() < PATIENCE, "not ready: {status:?}");
            std::thread::sleep(Duration::from_millis(20));
        }
        &self.address
    }

    /// Returns the exit status.
    pub fn stop(&mut self, signal: Signal) -> Option<i32> {
        let mut child = self.child.take()?;
        if child.try_wait().unwrap().is_none() {
            kill_process(Pid::from_child(&child), signal).unwrap();
        }
        child.wait().unwrap().code()
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        self.stop(Signal::KILL);
        if std::thread::panicking() {
            eprintln!("{}", fs::read_to_string(&self.log).unwrap_or_default());
        }
    }
}
