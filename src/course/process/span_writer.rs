//! Writes the spans to their file, a batch at a time.
//!
//! `tracing-chrome` passes each event to a thread of its own. To wake that thread costs the replica
//! more than the span does. So the thread sleeps in the file's `flush` until a batch is ready.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, Receiver, Sender};
use std::time::Duration;

use laconic_records::Membership;
use tracing_chrome::{ChromeLayer, ChromeLayerBuilder, FlushGuard};
use tracing_subscriber::Registry;

use super::complaint::complain;

/// How long the end of a replica may wait until its spans are written. The 200 ms that a replica
/// has to end must not all go to spans. An incomplete file can be read all the same.
const PATIENCE: Duration = Duration::from_millis(120);
/// The sampled steps that fill a batch.
const BATCH_STEPS: u32 = 12;

/// The replica's end of the writing thread.
pub(super) struct SpanWriter {
    /// This is dropped first, because dropping `thread` waits for a thread that may be asleep.
    wake: Sender<()>,
    thread: FlushGuard,
    unwritten_steps: u32,
}

impl SpanWriter {
    /// Creates the file of `members.me()` below `out`. If that fails, it says so on stderr.
    pub fn start(out: &Path, members: &Membership) -> Option<(ChromeLayer<Registry>, SpanWriter)> {
        let directory = out.join("spans");
        let path = directory.join(format!("{}.json", members.address(members.me())));
        let created = fs::create_dir_all(&directory).and_then(|()| File::create(&path));
        let file = created.inspect_err(|error| report_failure(&path, error)).ok()?;

        let (wake, woken) = mpsc::channel();
        let builder = ChromeLayerBuilder::new().writer(SpanFile { path, file: Some(file), woken });
        let (layer, thread) = builder.include_args(true).include_locations(false).build();
        // The thread sleeps in this flush until the first batch.
        thread.flush();
        Some((layer, SpanWriter { wake, thread, unwritten_steps: 0 }))
    }

    /// Counts a sampled step, and has the batch written if it is full.
    pub fn count_step(&mut self) {
        self.unwritten_steps += 1;
        if self.unwritten_steps == BATCH_STEPS {
            self.write_batch();
        }
    }

    /// Has all spans so far written.
    pub fn write_batch(&mut self) {
        self.unwritten_steps = 0;
        self.thread.flush();
        // The thread outlives this sender.
        let _ = self.wake.send(());
    }

    /// Writes out what is left, if that is possible in time.
    pub fn finish(self) {
        let (done, is_done) = mpsc::channel();
        std::thread::spawn(move || {
            drop(self);
            // The receiver may have stopped waiting.
            let _ = done.send(());
        });
        let _ = is_done.recv_timeout(PATIENCE);
    }
}

/// The file, as long as it can be written.
struct SpanFile {
    path: PathBuf,
    file: Option<File>,
    woken: Receiver<()>,
}

impl Write for SpanFile {
    /// Never fails, because the writing thread would panic. After a failure nothing more is
    /// written.
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if let Some(error) = self.file.as_mut().and_then(|file| file.write_all(bytes).err()) {
            report_failure(&self.path, &error);
            self.file = None;
        }
        Ok(bytes.len())
    }

    /// Sleeps until the next batch is ready, or the replica ends.
    fn flush(&mut self) -> io::Result<()> {
        let _ = self.woken.recv();
        Ok(())
    }
}

fn report_failure(path: &Path, error: &io::Error) {
    complain(&format!("LACONIC_SPANS: {}: {error}", path.display()));
}
