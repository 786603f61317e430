//! Reads the kernel's statistics of a connection: `TCP_INFO` of `linux/tcp.h`.

use std::os::fd::AsFd;

use laconic_history::Link;
use nix::sys::socket::getsockopt;
use nix::sys::socket::sockopt::Get;
use nix::{getsockopt_impl, libc, sockopt_impl};

/// The first 160 bytes of `struct tcp_info`, as words.
type TcpInfoWords = [u32; 40];

sockopt_impl!(TcpInfo, GetOnly, libc::IPPROTO_TCP, libc::TCP_INFO, TcpInfoWords, Buffer);

/// The positions of the fields in [`TcpInfoWords`].
const ROUND_TRIP_US: usize = 17;
const RETRANSMISSIONS: usize = 25;
/// This counter has two words, and only its changes matter.
const BYTES_ACKNOWLEDGED: usize = if cfg!(target_endian = "little") { 30 } else { 31 };
const BYTES_UNSENT: usize = 36;
const DATA_SEGMENTS: usize = 39;

/// Takes as many bytes as the kernel has, and leaves the others zero. An old kernel or an emulator
/// has fewer than [`TcpInfoWords`], at which nix's own buffer panics.
struct Buffer {
    words: TcpInfoWords,
    length: libc::socklen_t,
}

impl Get<TcpInfoWords> for Buffer {
    fn uninit() -> Buffer {
        Buffer { words: [0; 40], length: size_of::<TcpInfoWords>() as libc::socklen_t }
    }

    fn ffi_ptr(&mut self) -> *mut libc::c_void {
        self.words.as_mut_ptr().cast()
    }

    fn ffi_len(&mut self) -> *mut libc::socklen_t {
        &raw mut self.length
    }

    #[expect(unsafe_code, reason = "the trait has this signature; the body is safe")]
    unsafe fn assume_init(self) -> TcpInfoWords {
        self.words
    }
}

/// Reads the changes in one connection's TCP statistics.
pub struct TcpMeter {
    previous_info: TcpInfoWords,
}

impl TcpMeter {
    pub fn new(socket: &impl AsFd) -> TcpMeter {
        let mut meter = TcpMeter { previous_info: [0; 40] };
        // Discard a first reading, so that the handshake does not count as traffic.
        meter.take(socket);
        meter
    }

    /// The figures of its `socket` since the last call.
    pub fn take(&mut self, socket: &impl AsFd) -> Link {
        let Ok(now) = getsockopt(socket, TcpInfo) else { return Link::default() };
        let before = std::mem::replace(&mut self.previous_info, now);
        let added = |place: usize| u64::from(now[place].wrapping_sub(before[place]));
        let is_measured = added(BYTES_ACKNOWLEDGED) > 0;
        Link {
            backlog_bytes: now[BYTES_UNSENT].into(),
            tcp_round_trip_us: if is_measured { now[ROUND_TRIP_US].into() } else { 0 },
            tcp_segments: added(DATA_SEGMENTS),
            tcp_retransmissions: added(RETRANSMISSIONS),
            tcp_delivered_bytes: added(BYTES_ACKNOWLEDGED),
            ..Link::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn the_kernel_counts_what_was_delivered() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let mut sender = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (mut receiver, _) = listener.accept().unwrap();
        let mut meter = TcpMeter::new(&sender);
        sender.write_all(&[0; 1_234]).unwrap();
        receiver.read_exact(&mut [0; 1_234]).unwrap();
        // The answer carries the acknowledgement.
        receiver.write_all(&[0]).unwrap();
        sender.read_exact(&mut [0]).unwrap();
        let link = meter.take(&sender);
        assert_eq!((link.tcp_delivered_bytes, link.backlog_bytes), (1_234, 0));
        assert_eq!(link.tcp_segments - link.tcp_retransmissions, 1);
        assert!(link.tcp_round_trip_us > 0);
        assert_eq!(meter.take(&sender), Link::default());
    }
}
