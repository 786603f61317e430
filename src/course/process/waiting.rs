//! How the loop waits: for a datagram, for a time, for a signal, or for a request for fresh
//! figures.
//!
//! It uses one `ppoll`, whose timeout is in nanoseconds. tokio's timers count whole milliseconds,
//! so a resend or a linger would be up to two milliseconds late. A runtime also polls for
//! writability, which on loopback causes an extra wake-up after every send.

use std::io::{self, Read, Write};
use std::net::UdpSocket;
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use laconic_raft::Micros;
use laconic_records::MonotonicClock;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;
use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::{flag, low_level::pipe};

/// Wakes the loop from another thread.
#[derive(Debug)]
pub(super) struct Waker(UnixStream);

impl Waker {
    /// Ends the loop's wait, or its next one.
    pub fn wake(&self) {
        // If the stream is full, the loop has enough to wake it.
        let _ = (&self.0).write(&[1]);
    }
}

/// What ended a wait.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Woken {
    /// The socket has a datagram or an error.
    pub by_socket: bool,
    /// A waker or a signal.
    pub by_waker: bool,
}

/// The loop's end of its wakers.
#[derive(Debug)]
pub(super) struct Waiting {
    heard: UnixStream,
    waker: UnixStream,
    should_stop: Arc<AtomicBool>,
}

impl Waiting {
    /// Creates the socket pair for the wakers.
    ///
    /// # Errors
    /// If the process is out of file descriptors.
    pub fn new() -> io::Result<Waiting> {
        let (heard, waker) = UnixStream::pair()?;
        heard.set_nonblocking(true)?;
        waker.set_nonblocking(true)?;
        Ok(Waiting { heard, waker, should_stop: Arc::default() })
    }

    /// A waker of this loop.
    ///
    /// # Errors
    /// If the process is out of file descriptors.
    pub fn waker(&self) -> io::Result<Waker> {
        self.waker.try_clone().map(Waker)
    }

    /// From now on SIGTERM and SIGINT do not end the process. They end a wait, and
    /// [`Waiting::should_stop`] reports them.
    ///
    /// # Errors
    /// If the handlers cannot be installed.
    pub fn watch_signals(&self) -> io::Result<()> {
        for signal in [SIGTERM, SIGINT] {
            // Set the flag first, so that the loop sees it when it wakes.
            flag::register(signal, self.should_stop.clone())?;
            pipe::register(signal, self.waker.try_clone()?)?;
        }
        Ok(())
    }

    /// Whether a signal has asked the process to stop.
    pub fn should_stop(&self) -> bool {
        self.should_stop.load(Ordering::Relaxed)
    }

    /// Waits for a datagram at `socket`, if there is one, for a waker, or for the time `left`. It
    /// may also end early for no reason.
    ///
    /// # Errors
    /// If `poll` fails.
    pub fn wait(&mut self, socket: Option<&UdpSocket>, left: Micros) -> io::Result<Woken> {
        let timeout = Timespec {
            tv_sec: (left.0 / 1_000_000).cast_signed(),
            tv_nsec: (left.0 % 1_000_000 * 1_000).cast_signed(),
        };
        let heard = PollFd::new(&self.heard, PollFlags::IN);
        let by_waker = |heard: &PollFd<'_>| !heard.revents().is_empty();
        let woken = match socket {
            None => {
                let mut watched = [heard];
                poll_once(&mut watched, Some(&timeout))?;
                Woken { by_socket: false, by_waker: by_waker(&watched[0]) }
            }
            Some(socket) => {
                let mut watched = [heard, PollFd::new(socket, PollFlags::IN)];
                poll_once(&mut watched, Some(&timeout))?;
                let by_socket = !watched[1].revents().is_empty();
                Woken { by_socket, by_waker: by_waker(&watched[0]) }
            }
        };
        if woken.by_waker {
            // What is left over after this ends the next wait, which does no harm.
            let _ = (&self.heard).read(&mut [0; 64]);
        }
        Ok(woken)
    }
}

fn poll_once(watched: &mut [PollFd<'_>], timeout: Option<&Timespec>) -> io::Result<()> {
    match poll(watched, timeout) {
        Ok(_) | Err(Errno::INTR) => Ok(()),
        Err(error) => Err(error.into()),
    }
}

/// Waits until there is room to send at `socket`. A signal ends this early.
///
/// # Errors
/// If `poll` fails.
pub(super) fn wait_for_room(socket: &UdpSocket) -> io::Result<()> {
    poll_once(&mut [PollFd::new(socket, PollFlags::OUT)], None)
}

/// Makes this thread's timers exact. By default Linux lets a wait last 50 us longer than asked, so
/// that it can end several waits together.
pub(super) fn make_timers_exact() {
    // A failure only makes timers less exact.
    #[cfg(target_os = "linux")]
    let _ = rustix::thread::set_current_timer_slack(std::num::NonZeroU64::new(1));
}

/// Measures how late the timers of a replica go off on this machine: one for each of `waits`.
///
/// # Errors
/// If the process is out of file descriptors, or `poll` fails.
pub fn timer_lateness(waits: impl Iterator<Item = Micros> + Send) -> io::Result<Vec<Micros>> {
    // A thread of its own, since exact timers are a thread's property.
    let measure = || {
        make_timers_exact();
        let mut waiting = Waiting::new()?;
        let clock = MonotonicClock::start();
        let late = |wait| {
            let due = clock.now() + wait;
            waiting.wait(None, wait)?;
            Ok(clock.now().since(due))
        };
        waits.map(late).collect()
    };
    std::thread::scope(|scope| scope.spawn(measure).join())
        .unwrap_or_else(|_| Err(io::Error::other("the measuring thread has panicked")))
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;
    use std::time::Duration;

    use super::*;

    const LONG: Micros = Micros::from_seconds(60);

    #[test]
    fn a_wait_is_never_shorter_than_asked() {
        let mut waiting = Waiting::new().unwrap();
        let clock = MonotonicClock::start();
        for left in (0..3_000).step_by(137).map(Micros) {
            let due = clock.now() + left;
            assert_eq!(waiting.wait(None, left).unwrap(), Woken::default());
            assert!(clock.now() >= due, "{left}");
        }
    }

    #[test]
    fn a_waker_ends_a_wait_that_has_begun_and_one_that_has_not() {
        let mut waiting = Waiting::new().unwrap();
        let waker = waiting.waker().unwrap();
        let by_waker = Woken { by_socket: false, by_waker: true };
        (0..3).for_each(|_| waker.wake());
        assert_eq!(waiting.wait(None, LONG).unwrap(), by_waker);
        assert_eq!(waiting.wait(None, Micros(0)).unwrap(), Woken::default(), "all are heard");
        std::thread::scope(|scope| {
            scope.spawn(|| {
                std::thread::sleep(Duration::from_millis(20));
                waker.wake();
            });
            assert_eq!(waiting.wait(None, LONG).unwrap(), by_waker);
        });
    }

    #[test]
    fn a_waker_never_blocks_its_caller() {
        let mut waiting = Waiting::new().unwrap();
        let waker = waiting.waker().unwrap();
        (0..1_000_000).for_each(|_| waker.wake());
        assert!(waiting.wait(None, LONG).unwrap().by_waker);
    }

    #[test]
    fn a_datagram_ends_a_wait_and_so_does_a_refusal() {
        let mut waiting = Waiting::new().unwrap();
        let (near, far) = (udp(), udp());
        near.connect(far.local_addr().unwrap()).unwrap();
        far.connect(near.local_addr().unwrap()).unwrap();
        let by_socket = Woken { by_socket: true, by_waker: false };
        assert_eq!(waiting.wait(Some(&near), Micros(0)).unwrap(), Woken::default());
        far.send(b"x").unwrap();
        assert_eq!(waiting.wait(Some(&near), LONG).unwrap(), by_socket);
        near.recv(&mut [0; 1]).unwrap();
        drop(far);
        near.send(b"x").unwrap();
        assert_eq!(waiting.wait(Some(&near), LONG).unwrap(), by_socket);
    }

    #[test]
    fn reading_a_sent_datagram_ends_no_wait() {
        let mut waiting = Waiting::new().unwrap();
        let (near, far) = (udp(), udp());
        near.connect(far.local_addr().unwrap()).unwrap();
        std::thread::scope(|scope| {
            scope.spawn(|| {
                std::thread::sleep(Duration::from_millis(10));
                far.recv(&mut [0; 1]).unwrap();
            });
            near.send(b"x").unwrap();
            let clock = MonotonicClock::start();
            let woken = waiting.wait(Some(&near), Micros::from_millis(50)).unwrap();
            assert_eq!(woken, Woken::default());
            assert!(clock.now() >= Micros::from_millis(50));
        });
    }

    fn udp() -> UdpSocket {
        UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap()
    }
}
