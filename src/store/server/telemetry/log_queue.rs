//! Writes the lines of the log on a thread of its own. The log may be on a stalled disk, or go into
//! a pipe that nobody reads, and that must not stop the member (rule R64).

use std::io::{self, Write};
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::thread;
use std::time::Duration;

use crate::tasks::locked;

/// Further lines are dropped while this many bytes wait.
const MAX_QUEUED_BYTES: usize = 4 << 20;
/// A caller waits this long for its line, so that a healthy log has it before a crash.
const WRITE_TIMEOUT: Duration = Duration::from_millis(20);

#[derive(Default)]
struct QueueState {
    lines: Vec<u8>,
    /// Whether the thread is writing earlier lines.
    is_writing: bool,
    dropped_lines: u64,
}

impl QueueState {
    fn is_idle(&self) -> bool {
        self.lines.is_empty() && !self.is_writing
    }
}

#[derive(Default)]
struct Shared {
    queued: Mutex<QueueState>,
    changed: Condvar,
}

/// A queue of whole log lines. Clones share the queue.
#[derive(Clone)]
pub struct LogQueue(Arc<Shared>);

impl LogQueue {
    /// Starts the thread that passes the lines to `write`.
    pub fn start(write: impl FnMut(&[u8]) + Send + 'static) -> io::Result<LogQueue> {
        let shared = Arc::<Shared>::default();
        let own = shared.clone();
        thread::Builder::new().name("lines".into()).spawn(move || run_writer(&own, write))?;
        Ok(LogQueue(shared))
    }

    pub fn push(&self, line: &[u8]) {
        let Shared { queued, changed } = &*self.0;
        let mut queued = locked(queued);
        if queued.lines.len() >= MAX_QUEUED_BYTES {
            queued.dropped_lines += 1;
            return;
        }
        // Wait for the write only if the queue was empty. Earlier unwritten lines mean that the
        // output may be stuck.
        let was_idle = queued.is_idle();
        queued.lines.extend(line);
        changed.notify_all();
        if was_idle {
            drop(changed.wait_timeout_while(queued, WRITE_TIMEOUT, |queued| !queued.is_idle()));
        }
    }
}

fn run_writer(shared: &Shared, mut write: impl FnMut(&[u8])) {
    loop {
        let waited = shared.changed.wait_while(locked(&shared.queued), |it| it.lines.is_empty());
        let mut queued = waited.unwrap_or_else(PoisonError::into_inner);
        let lines = std::mem::take(&mut queued.lines);
        let dropped = std::mem::take(&mut queued.dropped_lines);
        queued.is_writing = true;
        drop(queued);

        write(&lines);
        if dropped > 0 {
            tracing::warn!("dropped {dropped} lines, because the log did not take them");
        }
        locked(&shared.queued).is_writing = false;
        shared.changed.notify_all();
    }
}

impl Write for LogQueue {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        self.push(line);
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::sync_channel;

    use super::*;

    #[test]
    fn r64_a_stuck_log_stops_nobody_and_takes_bounded_memory() {
        let (written, stuck) = sync_channel(0);
        let queue = LogQueue::start(move |lines| drop(written.send(lines.to_vec()))).unwrap();
        let line = [b'x'; 1_024];
        for _ in 0..20_000 {
            queue.push(&line);
        }
        assert!(locked(&queue.0.queued).lines.len() <= MAX_QUEUED_BYTES);
        assert!(stuck.recv().unwrap().starts_with(&line));
    }
}
