//! One replica as the simulator sees it: a socket, and a process.

use std::io;
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};

use laconic_raft::Member;
use laconic_util::udp::allow_long_datagrams;

use super::options::RealError;
use super::process::{Launcher, Process};
use crate::scenario::Found;

/// A replica.
#[derive(Default)]
pub(super) struct Node {
    /// The simulator's socket for this replica; `None` after the replica was killed or has ended.
    pub socket: Option<UdpSocket>,
    /// The address of the replica's own socket, once it has sent something.
    peer: Option<SocketAddr>,
    /// The address of the previous process after a restart. Its datagrams are still read.
    former: Option<SocketAddr>,
    /// The replica's process; `None` once the socket is closed.
    pub process: Option<Process>,
    /// A process that got SIGTERM and has not been replaced yet.
    leaving: Option<Process>,
}

impl Node {
    /// Opens a socket for `member` and launches it.
    pub fn launch(launcher: &Launcher, member: Member, replicas: usize) -> Result<Node, RealError> {
        let (socket, port) = open().map_err(RealError::Socket)?;
        let process = launcher.launch(member, false, port, replicas)?;
        Ok(Node { socket: Some(socket), process: Some(process), ..Node::default() })
    }

    /// Reads one datagram into `bytes`, if there is one and it is from the replica. The first
    /// sender is the replica (interface §2, `hello`); datagrams of others are ignored.
    pub fn receive(&mut self, bytes: &mut [u8]) -> Option<usize> {
        let (length, from) = self.socket.as_ref()?.recv_from(bytes).ok()?;
        if Some(from) == self.former {
            return Some(length);
        }
        let peer = *self.peer.get_or_insert(from);
        (from == peer).then_some(length)
    }

    /// Sends SIGTERM to the replica. The course is not notified.
    pub fn terminate(&mut self) {
        self.leaving = self.process.take();
        self.leaving.iter().for_each(Process::terminate);
    }

    /// Launches the replica again, unless it runs or its socket is closed.
    pub fn launch_again(
        &mut self,
        launcher: &Launcher,
        member: Member,
        found: Found,
        replicas: usize,
    ) -> Result<(), RealError> {
        let Some(socket) = self.socket.as_ref().filter(|_| self.process.is_none()) else {
            return Ok(());
        };
        let port = socket.local_addr().map_err(RealError::Socket)?.port();
        // Kill the old process, which may still lock the data directory.
        self.leaving = None;
        self.former = self.peer.take();
        let joins = found == Found::New;
        if joins {
            launcher.lose_disk(member)?;
        }
        self.process = Some(launcher.launch(member, joins, port, replicas)?);
        Ok(())
    }

    /// Sends to the replica; false if the machine refuses.
    pub fn send(&self, bytes: &[u8]) -> bool {
        match (&self.socket, self.peer) {
            (Some(socket), Some(peer)) => socket.send_to(bytes, peer).is_ok(),
            _ => true,
        }
    }
}

fn open() -> io::Result<(UdpSocket, u16)> {
    let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0))?;
    socket.set_nonblocking(true)?;
    allow_long_datagrams(&socket)?;
    let port = socket.local_addr()?.port();
    Ok((socket, port))
}
