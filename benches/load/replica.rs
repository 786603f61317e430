//! A real replica, with the socket that is its network. Several benchmarks are the carrier behind
//! such sockets.

use std::error::Error;
use std::io::ErrorKind;
use std::net::{SocketAddr, UdpSocket};
use std::process::{Child, Command};
use std::sync::OnceLock;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use serde::Deserialize;

/// What the carrier must know of a datagram.
#[derive(Deserialize)]
pub struct Seen<'a> {
    src: &'a str,
    dst: &'a str,
    pub leader: &'a str,
    #[serde(rename = "type")]
    pub kind: &'a str,
    #[serde(rename = "MID")]
    pub mid: Option<&'a str>,
}

impl Seen<'_> {
    /// Whether it goes to the replica of this rank.
    pub fn is_to(&self, rank: usize) -> bool {
        let id = id(rank);
        self.dst == id || (self.dst == "FFFF" && self.src != id)
    }
}

fn id(rank: usize) -> String {
    format!("{rank:04X}")
}

/// A replica. It is killed when this is dropped.
pub struct Replica {
    pub child: Child,
    pub socket: UdpSocket,
    /// Known since its hello.
    pub address: OnceLock<SocketAddr>,
}

impl Drop for Replica {
    fn drop(&mut self) {
        // It may have exited already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Replica {
    /// Starts the replica of this rank, one of `count`: `command` with the arguments that
    /// interface §1 asks for.
    pub fn start(
        mut command: Command,
        rank: usize,
        count: usize,
    ) -> Result<Replica, Box<dyn Error>> {
        let socket = UdpSocket::bind("127.0.0.1:0")?;
        laconic_util::udp::allow_long_datagrams(&socket)?;
        socket.set_nonblocking(true)?;
        let port = socket.local_addr()?.port().to_string();
        let others = (0..count).filter(|other| *other != rank).map(id);
        command.args([port, id(rank)]).args(others);
        Ok(Replica { child: command.spawn()?, socket, address: OnceLock::new() })
    }

    /// The length of the next datagram from it; `None`: there is none now.
    pub fn receive(&self, buffer: &mut [u8]) -> Result<Option<usize>, Box<dyn Error>> {
        match self.socket.recv_from(buffer) {
            Ok((length, from)) => {
                self.address.get_or_init(|| from);
                Ok(Some(length))
            }
            Err(error) if error.kind() == ErrorKind::WouldBlock => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// Sends to it. What its full socket loses is lost.
    pub fn deliver(&self, bytes: &[u8]) -> Result<(), Box<dyn Error>> {
        let Some(address) = self.address.get() else {
            return Ok(());
        };
        match self.socket.send_to(bytes, address) {
            Err(error) if error.kind() != ErrorKind::WouldBlock => Err(error.into()),
            _ => Ok(()),
        }
    }
}

/// Waits a moment for datagrams. Returns which replicas have sent some.
pub fn ready(replicas: &[Replica], moment: &Timespec) -> Result<Vec<usize>, Box<dyn Error>> {
    let readable = |replica| PollFd::new(replica, PollFlags::IN);
    let mut sockets: Vec<PollFd<'_>> =
        replicas.iter().map(|replica| readable(&replica.socket)).collect();
    poll(&mut sockets, Some(moment))?;
    Ok((0..sockets.len()).filter(|place| !sockets[*place].revents().is_empty()).collect())
}
