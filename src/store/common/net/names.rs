//! Looks host names up, and remembers their last good addresses (rule R94).
//!
//! The system's resolver blocks for 5 s for each silent name server, and cannot be interrupted. So
//! a look-up has a thread of its own, which all callers share, and which outlives them.

use std::collections::BTreeMap;
use std::io;
use std::net::{SocketAddr, ToSocketAddrs};
use std::sync::Mutex;

use laconic_util::lock::locked;
use tokio::sync::watch;

/// The addresses of a name, with the port 0, or the resolver's error.
type ResolverResult = Result<Vec<SocketAddr>, String>;

#[derive(Default)]
struct CachedName {
    last_good_addresses: Option<Vec<SocketAddr>>,
    /// Receives the answer of the look-up that is running.
    running_lookup: Option<watch::Receiver<Option<ResolverResult>>>,
}

static NAMES: Mutex<BTreeMap<String, CachedName>> = Mutex::new(BTreeMap::new());

/// The addresses from the last look-up of `host` that has succeeded.
pub fn last_good(host: &str) -> Option<Vec<SocketAddr>> {
    locked(&NAMES).get(host)?.last_good_addresses.clone()
}

/// The current addresses of `host`. This takes as long as the resolver does.
pub async fn look_up(host: String) -> io::Result<Vec<SocketAddr>> {
    let mut running = start(host)?;
    let answer = running.wait_for(Option::is_some).await.map_err(io::Error::other)?;
    answer.clone().expect("the answer has come").map_err(io::Error::other)
}

/// Starts a look-up of `host`, unless one is running.
fn start(host: String) -> io::Result<watch::Receiver<Option<ResolverResult>>> {
    let mut all = locked(&NAMES);
    let name = all.entry(host.clone()).or_default();
    if let Some(running) = &name.running_lookup {
        return Ok(running.clone());
    }

    let (done, running) = watch::channel(None);
    std::thread::Builder::new().name("resolver".into()).spawn(move || {
        let found = (host.as_str(), 0).to_socket_addrs();
        let answer = found.map(Vec::from_iter).map_err(|error| error.to_string());

        let mut all = locked(&NAMES);
        let name = all.entry(host).or_default();
        name.running_lookup = None;
        if let Ok(addresses) = &answer {
            name.last_good_addresses = Some(addresses.clone());
        }
        done.send_replace(Some(answer));
    })?;
    name.running_lookup = Some(running.clone());
    Ok(running)
}
