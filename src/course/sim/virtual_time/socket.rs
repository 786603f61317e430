//! A UDP socket's receive buffer: it is finite, keeps the order, and loses datagrams without an
//! error (interface §2).

use std::collections::VecDeque;

use laconic_raft::Micros;
use laconic_replica::wire::{SOCKET_BYTES, socket_charge};

/// A datagram, and what it is charged, in bytes.
#[derive(Debug)]
struct Charged<T> {
    at: Micros,
    charge: u64,
    content: T,
}

/// Datagrams on their way to a socket, and those in it that have not been read.
#[derive(Debug)]
pub(super) struct Socket<T> {
    /// Datagrams on their way, by time of arrival.
    coming: VecDeque<Charged<T>>,
    unread: VecDeque<Charged<T>>,
    /// The charge of the unread datagrams and of those whose room is owed, in bytes.
    charged: u64,
    /// The charge of what was read and still takes up room, in bytes.
    owed: u64,
    /// How many datagrams remain of those that were queued when the reader began its current batch.
    begun: usize,
    /// The charge that it holds at most, in bytes.
    limit: u64,
    /// Datagrams dropped because the socket was full.
    lost: Vec<T>,
}

impl<T> Socket<T> {
    /// An empty socket.
    pub fn new() -> Socket<T> {
        let (coming, unread) = (VecDeque::new(), VecDeque::new());
        let limit = SOCKET_BYTES;
        Socket { coming, unread, charged: 0, owed: 0, begun: 0, limit, lost: Vec::new() }
    }

    /// A datagram of `length` bytes that will arrive at `at`, not before the latest read. If the
    /// buffer is full then, it is lost.
    pub fn send(&mut self, at: Micros, length: usize, content: T) {
        let place = self.coming.partition_point(|other| other.at <= at);
        self.coming.insert(place, Charged { at, charge: socket_charge(length), content });
    }

    /// The datagram to be read next, and when it arrives.
    pub fn front(&self) -> Option<(Micros, &T)> {
        let next = self.unread.front().or(self.coming.front());
        next.map(|datagram| (datagram.at, &datagram.content))
    }

    /// Reads the oldest datagram that has arrived by `now`.
    pub fn read(&mut self, now: Micros) -> Option<T> {
        let oldest = match self.unread.pop_front() {
            Some(oldest) => oldest,
            None => self.admit(now)?,
        };
        while let Some(arrived) = self.admit(now) {
            self.unread.push_back(arrived);
        }
        if self.begun == 0 {
            self.begun = self.unread.len() + 1;
        }
        self.begun -= 1;
        self.owed += oldest.charge;
        // Linux frees buffer space a quarter at a time, or when the reader finishes its batch.
        if self.owed >= self.limit / 4 || self.begun == 0 {
            self.charged -= std::mem::take(&mut self.owed);
        }
        Some(oldest.content)
    }

    /// The unread bytes at `now`, as the kernel reports them. This excludes read datagrams whose
    /// space is not freed yet.
    pub fn unread_bytes(&mut self, now: Micros) -> u64 {
        while let Some(arrived) = self.admit(now) {
            self.unread.push_back(arrived);
        }
        self.charged - self.owed
    }

    /// The next datagram that arrived by `now` and found room.
    fn admit(&mut self, now: Micros) -> Option<Charged<T>> {
        while self.coming.front().is_some_and(|next| next.at <= now) {
            let arrived = self.coming.pop_front()?;
            if self.charged + arrived.charge <= self.limit {
                self.charged += arrived.charge;
                return Some(arrived);
            }
            self.lost.push(arrived.content);
        }
        None
    }

    /// Sets the capacity in bytes.
    pub const fn limit(&mut self, bytes: u64) {
        self.limit = bytes;
    }

    /// Takes what was lost since the last call.
    pub fn take_lost(&mut self) -> std::vec::Drain<'_, T> {
        self.lost.drain(..)
    }

    /// Drops the datagrams that a sender would have sent after its crash at `at`.
    pub fn cut_off(&mut self, at: Micros) {
        self.coming.retain(|datagram| datagram.at <= at);
    }

    /// Closes the socket: what was not read is lost.
    pub fn close(&mut self) {
        self.coming.clear();
        self.unread.clear();
        (self.charged, self.owed, self.begun) = (0, 0, 0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_holds_as_many_as_the_kernel_does() {
        for (length, most) in [
            (1, 256),
            (197, 256),
            (198, 166),
            (645, 166),
            (646, 92),
            (1_669, 92),
            (1_670, 48),
            (3_717, 48),
            (3_718, 25),
            (7_813, 25),
            (7_814, 12),
            (16_005, 12),
            (16_917, 12),
            (16_918, 11),
            (20_000, 10),
            (30_000, 6),
            (40_000, 5),
            (50_000, 4),
            (60_000, 3),
        ] {
            let mut socket = Socket::new();
            (0..300).for_each(|n| socket.send(Micros(n), length, n));
            let read: Vec<u64> = std::iter::from_fn(|| socket.read(Micros(300))).collect();
            assert_eq!(read, (0..most).collect::<Vec<_>>(), "of {length} bytes: the first");
        }
    }

    /// As `r27_room_comes_back_in_quarters_and_the_system_does_not_say_so` finds it in Linux.
    #[test]
    fn read_data_makes_room_once_it_is_a_quarter_of_the_whole() {
        let mut socket = Socket::new();
        (0..256).for_each(|n| socket.send(Micros(n), 1, n));
        for (reads, last) in [(63, 256), (1, 257)] {
            let now = Micros(last);
            (0..reads).for_each(|_| assert!(socket.read(now).is_some()));
            socket.send(now, 1, last);
        }
        let read: Vec<u64> = std::iter::from_fn(|| socket.read(Micros(300))).collect();
        assert_eq!(read, (64..256).chain([257]).collect::<Vec<_>>());
        assert_eq!((socket.charged, socket.owed), (0, 0));
        socket.send(Micros(301), 1, 301);
        socket.close();
        assert_eq!((socket.read(Micros(302)), socket.front()), (None, None));
    }

    #[test]
    fn a_later_datagram_takes_no_room_before() {
        let mut socket = Socket::new();
        (0..300).for_each(|n| socket.send(Micros(1_000 + n), 1, n));
        socket.send(Micros(5), 1, 300);
        assert_eq!(socket.read(Micros(4)), None);
        assert_eq!((socket.read(Micros(5)), socket.read(Micros(5))), (Some(300), None));
        assert_eq!(socket.front(), Some((Micros(1_000), &0)));
    }
}
