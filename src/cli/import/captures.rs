//! Merges the packets of several captures, such as rotated files or captures from several machines.

use std::path::{Path, PathBuf};

use laconic_import::etcd::capture::{Capture, CaptureError, Packet};
use laconic_util::text_file;
use laconic_util::text_file::Stream;

use crate::cli::failure::Failure;

/// A packet that waits for its turn.
#[derive(Default)]
struct Waiting {
    at_us: u64,
    link: u32,
    is_cut: bool,
    data: Vec<u8>,
}

/// A capture that is being read.
struct Source<'a> {
    path: &'a Path,
    capture: Capture<Stream>,
    /// Its next packet, if there are other captures.
    next: Option<Waiting>,
}

/// Captures, read side by side in time order.
pub(super) struct Captures<'a> {
    sources: Vec<Source<'a>>,
    /// The packet that was returned last, if there are several captures.
    present: Waiting,
    /// One warning for each capture that ends in the middle of a packet.
    pub cut_off: Vec<String>,
}

impl Captures<'_> {
    /// Opens the captures at `paths`.
    ///
    /// # Errors
    /// If a file cannot be read or is not a capture.
    pub fn open(paths: &[PathBuf]) -> Result<Captures<'_>, Failure> {
        let open = |path: &'_ PathBuf| {
            let input = text_file::open(path).map_err(CaptureError::from);
            input.and_then(Capture::open).map_err(|error| Failure::input_at(path, error))
        };
        let sources =
            paths.iter().map(|path| Ok(Source { path, capture: open(path)?, next: None }));
        let sources: Result<Vec<_>, Failure> = sources.collect();
        let present = Waiting::default();
        let cut_off = Vec::new();
        let mut captures = Captures { sources: sources?, present, cut_off };
        if paths.len() > 1 {
            for place in 0..paths.len() {
                captures.sources[place].next = captures.read(place)?.map(Waiting::of);
            }
        }
        Ok(captures)
    }

    /// The next packet of a capture. A truncated last packet is dropped.
    fn read(&mut self, place: usize) -> Result<Option<Packet<'_>>, Failure> {
        let Source { path, capture, .. } = &mut self.sources[place];
        match capture.next_packet() {
            Err(CaptureError::Truncated(packet)) if packet > 1 => {
                let name = path.file_name().unwrap_or(path.as_os_str()).to_string_lossy();
                let words = "ends within packet";
                self.cut_off.push(format!("{name} {words} {packet}: the rest is missing."));
                Ok(None)
            }
            read => read.map_err(|error| Failure::input_at(path, error)),
        }
    }

    /// The next packet of all.
    ///
    /// # Errors
    /// If a capture is damaged or cannot be read.
    pub fn next(&mut self) -> Result<Option<Packet<'_>>, Failure> {
        if self.sources.len() == 1 {
            return self.read(0);
        }
        let waiting = self.sources.iter().enumerate();
        let first =
            waiting.filter_map(|(place, source)| Some((source.next.as_ref()?.at_us, place))).min();
        let Some((_, place)) = first else {
            return Ok(None);
        };
        let next = self.read(place)?.map(Waiting::of);
        self.present = std::mem::replace(&mut self.sources[place].next, next).unwrap_or_default();
        let Waiting { at_us, link, is_cut, ref data } = self.present;
        Ok(Some(Packet { at_us, link, data, is_cut }))
    }
}

impl Waiting {
    fn of(packet: Packet<'_>) -> Waiting {
        let Packet { at_us, link, data, is_cut } = packet;
        Waiting { at_us, link, is_cut, data: data.to_vec() }
    }
}
