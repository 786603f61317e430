//! Tries all addresses of some hosts, as RFC 8305 (Happy Eyeballs) does: an attempt that has no
//! answer yet delays the next one only briefly (rule R94).

use std::collections::{BTreeSet, VecDeque};
use std::io::{self, ErrorKind};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use rustix::io::Errno;
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::names;

/// The time between two attempts, unless the first one fails sooner. RFC 8305 recommends it.
const ATTEMPT_DELAY: Duration = Duration::from_millis(250);
/// A name's last good addresses are tried if the resolver has not answered within this time.
const RESOLVER_DELAY: Duration = Duration::from_millis(50);

/// An open connection.
#[derive(Debug)]
pub struct OpenConnection {
    /// The index of the connection's host among the hosts of the race.
    pub host: usize,
    /// The address that has accepted.
    pub address: SocketAddr,
    /// The connection, on which nothing has been sent.
    pub stream: TcpStream,
}

/// A look-up or an attempt that has failed.
#[derive(Debug)]
pub struct FailedAttempt {
    /// The index of the host among the hosts of the race.
    pub host: usize,
    /// The error of the look-up or the attempt.
    pub error: io::Error,
}

/// What a failed attempt shows about the other machine. A race reports the failure whose kind comes
/// last in this enum.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum FailureKind {
    /// The name has no address, or this machine cannot use the address.
    NothingSent,
    Refusal,
    /// A process may be listening there, so a refusal at another address proves nothing.
    NoAnswer,
}

impl FailureKind {
    fn of(error: &io::Error) -> FailureKind {
        match Errno::from_io_error(error) {
            Some(Errno::CONNREFUSED) => FailureKind::Refusal,
            Some(Errno::ADDRNOTAVAIL | Errno::AFNOSUPPORT | Errno::NETUNREACH | Errno::INVAL) => {
                FailureKind::NothingSent
            }
            None if error.kind() != ErrorKind::TimedOut => FailureKind::NothingSent,
            _ => FailureKind::NoAnswer,
        }
    }
}

/// The position of a host, and the result of its look-up.
type LookupResult = (usize, io::Result<Vec<SocketAddr>>);

/// The concurrent attempts to connect to one service. Dropping the race ends them.
pub struct Race {
    ports: Vec<u16>,
    last_used: Option<SocketAddr>,
    attempt_timeout: Duration,
    /// The tasks that yield the first addresses of each host name.
    lookups: JoinSet<LookupResult>,
    /// The tasks that look up the current addresses of the names whose last good addresses are
    /// known. The race may end without them.
    background_lookups: JoinSet<LookupResult>,
    known_addresses: BTreeSet<(usize, SocketAddr)>,
    untried_addresses: VecDeque<(usize, SocketAddr)>,
    attempts: JoinSet<(usize, SocketAddr, io::Result<TcpStream>)>,
    next_attempt_at: Instant,
    failure: Option<FailedAttempt>,
}

impl Race {
    /// Begins to look up these `hosts`, each of which has a port.
    ///
    /// The address `last_used`, where the service has last answered, is tried first if a host still
    /// has it. A refusal there ends the race, because the caller wants to know of a refusal at
    /// once.
    pub fn new<'a>(
        hosts: impl IntoIterator<Item = (&'a str, u16)>,
        last_used: Option<SocketAddr>,
        attempt_timeout: Duration,
    ) -> Race {
        let mut race = Race {
            ports: Vec::new(),
            last_used,
            attempt_timeout,
            lookups: JoinSet::new(),
            background_lookups: JoinSet::new(),
            known_addresses: BTreeSet::new(),
            untried_addresses: VecDeque::new(),
            attempts: JoinSet::new(),
            next_attempt_at: Instant::now(),
            failure: None,
        };
        for (name, port) in hosts {
            race.add_host(name, port);
        }
        race
    }

    fn add_host(&mut self, name: &str, port: u16) {
        let host = self.ports.len();
        self.ports.push(port);
        if let Ok(ip) = name.parse::<IpAddr>() {
            return self.add_addresses(host, vec![(ip, port).into()]);
        }

        let name = name.to_owned();
        let last_good = names::last_good(&name);
        let current = names::look_up(name.clone());
        if last_good.is_none() {
            self.lookups.spawn(async move { (host, current.await) });
            return;
        }
        self.background_lookups.spawn(async move { (host, current.await) });
        self.lookups.spawn(async move {
            sleep(RESOLVER_DELAY).await;
            // If the resolver has answered by now, these are already its new addresses. Otherwise
            // they are the cached ones.
            (host, Ok(names::last_good(&name).unwrap_or_default()))
        });
    }

    fn add_addresses(&mut self, host: usize, addresses: Vec<SocketAddr>) {
        for mut address in alternate_families(addresses) {
            address.set_port(self.ports[host]);
            let is_new = self.known_addresses.insert((host, address));
            if is_new && Some(address) == self.last_used {
                self.untried_addresses.push_front((host, address));
            } else if is_new {
                self.untried_addresses.push_back((host, address));
            }
        }
    }

    /// The next connection that opens. Call this again if the wrong process answers there.
    ///
    /// # Errors
    /// If no address is left. The error is a refusal only if the last used address has refused, or
    /// each address that this machine can use.
    pub async fn next_connection(&mut self) -> Result<OpenConnection, FailedAttempt> {
        loop {
            self.start_attempt_if_due();
            if self.attempts.is_empty() && self.lookups.is_empty() {
                let error = io::Error::other("the host has no address");
                return Err(self.failure.take().unwrap_or(FailedAttempt { host: 0, error }));
            }

            tokio::select! {
                Some(Ok((host, address, result))) = self.attempts.join_next() => match result {
                    Ok(stream) => return Ok(OpenConnection { host, address, stream }),
                    Err(error) => {
                        let is_refused = FailureKind::of(&error) == FailureKind::Refusal;
                        if is_refused && Some(address) == self.last_used {
                            return Err(FailedAttempt { host, error });
                        }
                        self.next_attempt_at = Instant::now();
                        self.on_failed(host, error);
                    }
                },
                Some(Ok((host, found))) = self.lookups.join_next() => match found {
                    Ok(addresses) => self.add_addresses(host, addresses),
                    Err(error) => self.on_failed(host, error),
                },
                Some(Ok((host, found))) = self.background_lookups.join_next() => {
                    self.add_addresses(host, found.unwrap_or_default());
                }
                () = sleep_until(self.next_attempt_at), if !self.untried_addresses.is_empty() => {}
                // The runtime is shutting down, and has cancelled the tasks.
                else => {}
            }
        }
    }

    fn start_attempt_if_due(&mut self) {
        let now = Instant::now();
        let is_due = self.attempts.is_empty() || now >= self.next_attempt_at;
        if is_due && let Some((host, address)) = self.untried_addresses.pop_front() {
            self.next_attempt_at = now + ATTEMPT_DELAY;
            let attempt = timeout(self.attempt_timeout, TcpStream::connect(address));
            self.attempts.spawn(async move {
                let result = attempt.await.unwrap_or_else(|_| Err(ErrorKind::TimedOut.into()));
                (host, address, result)
            });
        }
    }

    fn on_failed(&mut self, host: usize, error: io::Error) {
        let earlier = self.failure.as_ref().map(|failed| FailureKind::of(&failed.error));
        if earlier < Some(FailureKind::of(&error)) {
            self.failure = Some(FailedAttempt { host, error });
        }
    }
}

/// Interleaves IPv6 and IPv4 addresses, so that a broken family delays the other by only one
/// attempt.
fn alternate_families(addresses: Vec<SocketAddr>) -> Vec<SocketAddr> {
    let begins_with_ipv6 = addresses.first().is_some_and(SocketAddr::is_ipv6);
    let (first, second): (Vec<_>, Vec<_>) =
        addresses.into_iter().partition(|address| address.is_ipv6() == begins_with_ipv6);
    let turns = 0..first.len().max(second.len());
    turns.flat_map(|turn| [first.get(turn), second.get(turn)]).flatten().copied().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn r94_the_families_take_turns_in_the_order_of_the_resolver() {
        let parse = |text: &str| Vec::from_iter(text.split(' ').map(|it| it.parse().unwrap()));
        let sorted = alternate_families(parse("[::1]:1 [::1]:2 [::1]:3 127.0.0.1:4"));
        assert_eq!(sorted, parse("[::1]:1 127.0.0.1:4 [::1]:2 [::1]:3"));
    }

    #[test]
    fn r94_only_an_address_that_may_have_a_listener_hides_a_refusal() {
        for (other, reported) in [
            (Errno::ADDRNOTAVAIL.into(), ErrorKind::ConnectionRefused),
            (Errno::AFNOSUPPORT.into(), ErrorKind::ConnectionRefused),
            (Errno::NETUNREACH.into(), ErrorKind::ConnectionRefused),
            (io::Error::other("no such name"), ErrorKind::ConnectionRefused),
            (Errno::HOSTUNREACH.into(), ErrorKind::HostUnreachable),
            (ErrorKind::TimedOut.into(), ErrorKind::TimedOut),
        ] {
            let mut race = Race::new([], None, Duration::MAX);
            race.on_failed(0, Errno::CONNREFUSED.into());
            race.on_failed(0, other);
            race.on_failed(0, Errno::CONNREFUSED.into());
            assert_eq!(race.failure.unwrap().error.kind(), reported);
        }
    }
}
