//! Makes a UDP socket behave alike on Linux and macOS.

use std::io;
use std::net::UdpSocket;

use rustix::net::sockopt::{set_socket_send_buffer_size, socket_send_buffer_size};

/// No datagram is longer.
const MIN_SEND_BUFFER_BYTES: usize = 65_535;

/// The send buffer of a new socket, in bytes. On macOS, a program that does not enlarge that buffer
/// cannot send a longer datagram.
///
/// # Errors
/// If the system has no socket left.
pub fn default_send_buffer_bytes() -> io::Result<usize> {
    Ok(socket_send_buffer_size(UdpSocket::bind("127.0.0.1:0")?)?)
}

/// Lets `socket` send datagrams of any length. macOS refuses a datagram that is longer than the
/// send buffer, which has 9,216 bytes by default. A buffer that is large enough stays as it is.
///
/// # Errors
/// If the system refuses that buffer.
pub fn allow_long_datagrams(socket: &UdpSocket) -> io::Result<()> {
    if socket_send_buffer_size(socket)? < MIN_SEND_BUFFER_BYTES {
        set_socket_send_buffer_size(socket, MIN_SEND_BUFFER_BYTES)?;
    }
    Ok(())
}

#[test]
fn a_small_send_buffer_grows_and_a_large_one_stays() {
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    set_socket_send_buffer_size(&socket, 9_216).unwrap();
    allow_long_datagrams(&socket).unwrap();
    assert!(socket_send_buffer_size(&socket).unwrap() >= 65_535);
    socket.send_to(&[0; 65_507], socket.local_addr().unwrap()).unwrap();

    set_socket_send_buffer_size(&socket, 200_000).unwrap();
    let large = socket_send_buffer_size(&socket).unwrap();
    allow_long_datagrams(&socket).unwrap();
    assert_eq!(socket_send_buffer_size(&socket).unwrap(), large);
}
