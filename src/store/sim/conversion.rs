//! Upgrades a data directory of version 0.3 or earlier that also holds unrelated files, and
//! interrupts the upgrade repeatedly (rule R88). The run then continues from the new subdirectory,
//! so the checker notices if any data is missing there.

use std::collections::BTreeMap;

use laconic_campaign::SharedFiles;
use laconic_mvcc::disk::conversion::{Layout, MARKER_TEXT, is_identity};
use laconic_wal::Files;
use laconic_wal::names::{
    HISTORY, IDENTITY, IDENTITY_COPY, IDENTITY_MAGIC, RESERVE, SEGMENT, SNAPSHOT, STATE,
    SUBDIRECTORY, UNFINISHED_MARKER, VALUES,
};

use crate::cluster::Cluster;

/// Names that have misled earlier versions, or come close to those of a member's files.
const NAMES: [&str; 9] = [
    "laconic.new",
    "damaged-copy.tar.gz",
    "salvage/notes",
    "outdated/notes",
    "forked/notes",
    "log-1",
    "state-monday.new",
    "aside-1/log-00000001",
    HISTORY,
];

/// Makes a durable file.
pub fn store(files: &mut SharedFiles, name: &str, content: &[u8]) {
    let written = files.create(name, 0).and_then(|()| files.write(name, 0, content));
    let synced = written.and_then(|()| files.sync(name)).and_then(|()| files.sync_folder());
    synced.expect("the disk works");
}

/// Whether an earlier version would start in this directory.
fn admits_earlier_version(files: &mut SharedFiles) -> bool {
    [IDENTITY, IDENTITY_COPY].iter().any(|name| files.read(name).is_ok_and(|it| is_identity(&it)))
}

impl Cluster {
    /// A random name for an unrelated file that resembles a member's files. The number in it is a
    /// date, or close to the numbers of the member's files.
    fn foreign_name(&mut self) -> String {
        let number = if self.one_in(2) { 20_261_229 } else { self.random.below(12) };
        match self.random.pick(&[Some(SEGMENT), Some(SNAPSHOT), Some(STATE), Some(VALUES), None]) {
            Some(Some(kind)) => kind.name(number),
            _ => (*self.random.pick(&NAMES).expect("there are some")).to_owned(),
        }
    }

    /// Adds some files to the directory of `host`, and returns them.
    fn add_foreign_files(&mut self, host: usize) -> BTreeMap<String, Vec<u8>> {
        let mut files = self.hosts[host].files.clone();
        let first_segment = files.list(SEGMENT.prefix).swap_remove(0);
        let state_file = STATE.numbers(&files.list("")).pop().map(|index| STATE.name(index));
        let state_file = state_file.unwrap_or(first_segment.clone());
        let mut added = BTreeMap::new();
        for _ in 0..self.random.below(6) {
            let name = self.foreign_name();
            let content = match self.random.below(3) {
                0 => Vec::new(),
                1 => Vec::from_iter((0..9_000).map(|_| self.random.below(256) as u8)),
                // The operator has copied one of the member's files.
                _ if name.starts_with(STATE.prefix) => files.read(&state_file).unwrap_or_default(),
                _ => files.read(&first_segment).unwrap_or_default(),
            };
            if !files.list(&name).contains(&name) {
                store(&mut files, &name, &content);
                self.log_event(host, format_args!("gets {name} with {} bytes", content.len()));
                added.insert(name, content);
            }
        }
        added
    }

    /// Treats the data directory of the stopped `host` as one of an old version, which had no
    /// subdirectory, and converts it to the current layout.
    pub fn convert_directory(&mut self, host: usize) {
        let mut files = self.hosts[host].files.clone();
        let foreign = self.add_foreign_files(host);
        // Write placeholder identity files. The simulated member does not read them.
        for name in [IDENTITY, IDENTITY_COPY] {
            store(&mut files, name, IDENTITY_MAGIC);
        }
        let mut before = files.list("");
        before.retain(|name| name != RESERVE);
        loop {
            files.fail_after(if self.one_in(8) { u64::MAX } else { self.random.below(24) });
            let converted = Layout::of(&files).and_then(|layout| layout.convert(&files));
            files.fail_after(u64::MAX);
            if converted.is_ok() {
                break;
            }
            self.count("conversions interrupted");
            if self.one_in(2) {
                files.disk().crash_ruining_pages();
            }
            let now = files.list("");
            let has_moved = before.iter().any(|name| name != IDENTITY_COPY && !now.contains(name));
            let is_usable = admits_earlier_version(&mut files);
            assert!(!(has_moved && is_usable), "an earlier version starts without all its files");
        }
        let has_marker = files.read(IDENTITY).is_ok_and(|it| it == MARKER_TEXT.as_bytes());
        assert!(has_marker, "it has no marker");
        assert!(!admits_earlier_version(&mut files), "an earlier version starts in the new layout");
        assert!(files.list(UNFINISHED_MARKER).is_empty(), "a conversion leaves a file behind");
        for (name, content) in foreign {
            assert!(files.read(&name).is_ok_and(|it| it == content), "{name} has changed");
        }
        files.disk().enter(SUBDIRECTORY);
        for name in [IDENTITY, IDENTITY_COPY] {
            assert!(files.read(name).is_ok_and(|it| it == IDENTITY_MAGIC), "{name} is lost");
            files.remove(name).and_then(|()| files.sync_folder()).expect("the disk works");
        }
        self.count("folders converted");
    }
}
