//! How much room datagrams take in a UDP socket's receive buffer. A full buffer loses what comes,
//! without an error (interface §2). A send buffer can limit a datagram's length.

use laconic_raft::Tuning;

/// What an append's datagram holds beside its entries takes at most this many bytes (rule R19).
const MAX_HEADER_BYTES: u64 = 1_500;

/// Limits the appends of `tuning`, so that a socket with a send buffer of `buffer_bytes` can send
/// them. On macOS, that buffer has 9,216 bytes by default, and a longer datagram is an error.
pub fn fit_appends(tuning: &mut Tuning, buffer_bytes: u64) {
    let room = buffer_bytes.saturating_sub(MAX_HEADER_BYTES);
    tuning.batch_most_bytes = tuning.batch_most_bytes.min(room);
}

/// Bytes that a socket's buffer holds by default (`net.core.rmem_default`).
pub const SOCKET_BYTES: u64 = 212_992;

/// What the kernel charges a socket for a small datagram, in bytes. No datagram is charged less.
pub const SMALL_CHARGE: u64 = 832;

/// What the kernel charges a socket for a datagram of `length` bytes: its own structure, and a
/// block of memory in one of its sizes or, for long datagrams, pages.
///
/// Measured on loopback, Linux 6.18 on x86-64, with the default buffer: it holds 256 datagrams of
/// up to 197 bytes, 166 of up to 645, 92 of up to 1,669, 48 of up to 3,717, 25 of up to 7,813, 12
/// of up to 16,917; 10 of 20,000, 6 of 30,000, 5 of 40,000, 4 of 50,000, 3 of 60,000.
pub const fn socket_charge(length: usize) -> u64 {
    const STRUCTURE: u64 = 256;
    const FRAMING: u64 = 379;
    const LONG_FRAMING: u64 = 832;
    let length = length as u64;
    match length {
        0..=197 => SMALL_CHARGE,
        198..=16_005 => STRUCTURE + (length + FRAMING).next_power_of_two(),
        _ => length + LONG_FRAMING,
    }
}
