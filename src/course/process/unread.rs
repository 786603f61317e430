//! Asks the kernel how many bytes are unread in the simulator's socket. A query takes 3 us.
//!
//! Everything that a replica sends waits in one socket of the simulator, and is lost if that is
//! full (interface §2). Answers are therefore paced (rule R27). Linux reports the exact number
//! through `sock_diag(7)`, which `ss` also uses. Elsewhere the replica estimates it.

use std::io;
use std::mem::MaybeUninit;
use std::net::{Ipv4Addr, UdpSocket};
use std::os::fd::OwnedFd;

use rustix::net::netlink::SOCK_DIAG;
use rustix::net::{
    AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, recv, send, socket_with,
};

/// `SOCK_DIAG_BY_FAMILY`: the type of a question and of its answer.
const BY_FAMILY: u16 = 20;
const NLM_F_REQUEST: u16 = 1;
const AF_INET: u8 = 2;
const IPPROTO_UDP: u8 = 17;
/// `struct nlmsghdr` and `struct inet_diag_req_v2`.
const HEADER_BYTES: usize = 16;
const QUESTION_BYTES: usize = HEADER_BYTES + 56;
/// Offsets of the socket's port and of its unread bytes in `struct inet_diag_msg`.
const PORT_AT: usize = HEADER_BYTES + 4;
const UNREAD_AT: usize = HEADER_BYTES + 56;

/// A `sock_diag` query for one socket.
pub(super) struct Unread {
    system: OwnedFd,
    port: u16,
    question: Vec<u8>,
}

impl Unread {
    /// Prepares the query for the simulator's socket at `port`, to which `socket` sends.
    ///
    /// # Errors
    /// If the system lacks `sock_diag`.
    pub fn of(port: u16, socket: &UdpSocket) -> io::Result<Unread> {
        let kind = SocketType::DGRAM;
        let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
        let system = socket_with(AddressFamily::NETLINK, kind, flags, Some(SOCK_DIAG))?;
        let question = question(socket.local_addr()?.port(), port);
        Ok(Unread { system, port, question })
    }

    /// The buffer space that unread datagrams occupy in that socket, in bytes.
    ///
    /// # Errors
    /// If the query fails.
    pub fn bytes(&self) -> io::Result<u64> {
        let mut answer = [MaybeUninit::uninit(); 512];
        send(&self.system, &self.question, SendFlags::empty())?;
        let ((answer, _), _) = recv(&self.system, &mut answer, RecvFlags::empty())?;
        unread(answer, self.port).ok_or_else(|| io::ErrorKind::InvalidData.into())
    }
}

/// Asks for the socket that gets what is sent from `source` to `destination`, both on loopback.
fn question(source: u16, destination: u16) -> Vec<u8> {
    let mut question = Vec::with_capacity(QUESTION_BYTES);
    question.extend((QUESTION_BYTES as u32).to_ne_bytes());
    question.extend(BY_FAMILY.to_ne_bytes());
    question.extend(NLM_F_REQUEST.to_ne_bytes());
    // Sequence number and port ID. Neither is needed.
    question.extend([0; 8]);
    // No extensions, a padding byte, and all socket states.
    question.extend([AF_INET, IPPROTO_UDP, 0, 0]);
    question.extend(u32::MAX.to_ne_bytes());
    question.extend(source.to_be_bytes());
    question.extend(destination.to_be_bytes());
    for _ in 0..2 {
        question.extend(Ipv4Addr::LOCALHOST.octets());
        question.extend([0; 12]);
    }
    // Any interface, and no cookie.
    question.extend([0; 4]);
    question.extend([0xff; 8]);
    question
}

/// Parses the unread bytes of the socket at `port` from `answer`.
fn unread(answer: &[u8], port: u16) -> Option<u64> {
    let told = u16::from_ne_bytes(answer.get(4..6)?.try_into().ok()?) == BY_FAMILY
        && answer.get(PORT_AT..PORT_AT + 2)? == port.to_be_bytes();
    let bytes = answer.get(UNREAD_AT..UNREAD_AT + 4)?.try_into().ok()?;
    told.then(|| u32::from_ne_bytes(bytes).into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use laconic_replica::wire::{SOCKET_BYTES, socket_charge};

    /// The simulator's socket, that of its replica, and what tells how much is unread.
    fn sockets() -> (UdpSocket, UdpSocket, Unread) {
        let simulator = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let port = simulator.local_addr().unwrap().port();
        let replica = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        replica.connect((Ipv4Addr::LOCALHOST, port)).unwrap();
        let unread = Unread::of(port, &replica).unwrap();
        (simulator, replica, unread)
    }

    #[test]
    fn r27_the_system_says_what_lies_unread_and_the_charges_are_as_told() {
        let (simulator, replica, unread) = sockets();
        assert_eq!(unread.bytes().unwrap(), 0);
        let mut charged = 0;
        for length in [1, 100, 197, 198, 645, 646, 8_000, 20_000, 60_000] {
            replica.send(&vec![b'x'; length]).unwrap();
            charged += socket_charge(length);
            assert_eq!(unread.bytes().unwrap(), charged, "{length}");
        }
        while simulator.recv(&mut [0; 65_536]).unwrap() != 60_000 {}
        assert_eq!(unread.bytes().unwrap(), 0);
        for _ in 0..1_000 {
            replica.send(b"x").unwrap();
        }
        assert_eq!(unread.bytes().unwrap(), SOCKET_BYTES, "the rest is lost");
        drop(simulator);
        assert!(unread.bytes().is_err(), "there is no such socket any more");
    }

    /// So a sender that fills a socket completely while it is being read loses datagrams.
    #[test]
    fn r27_room_comes_back_in_quarters_and_the_system_does_not_say_so() {
        let (simulator, replica, unread) = sockets();
        (0..256).for_each(|_| replica.send(b"x").map(drop).unwrap());
        let fits_after = |reads: u64| {
            (0..reads).for_each(|_| simulator.recv(&mut [0; 8]).map(drop).unwrap());
            let before = unread.bytes().unwrap();
            replica.send(b"x").unwrap();
            unread.bytes().unwrap() > before
        };
        assert_eq!([40, 23, 1].map(fits_after), [false, false, true], "a quarter is 64");
    }
}
