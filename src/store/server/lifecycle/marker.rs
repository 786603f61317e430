//! Keeps a machine that has held a store from founding another (rule R84). An empty data directory
//! cannot show that its disk is missing, so the file of `--marker-file` is on another disk.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use laconic_common::Failure;

use crate::flags::{ClusterState, Flags};

const TEXT: &str = "This machine has held a store. While this file exists, it founds no other.\n";

/// The content of the marker file after a start with these `flags`. It identifies the restored
/// snapshot, if any.
fn content(flags: &Flags) -> String {
    let Some(backup) = &flags.restore else { return TEXT.to_owned() };
    let changed = backup.metadata().map(|it| format!("{}.{:09}", it.mtime(), it.mtime_nsec()));
    let (backup, changed) = (backup.display(), changed.unwrap_or_default());
    let token = &flags.initial_cluster_token;
    format!("{TEXT}It was restored from {backup} of the time {changed}, with the token {token}.\n")
}

/// Fails if a start on an empty directory would replace the store that this machine has held.
pub fn check_first_start(flags: &Flags) -> Result<(), Failure> {
    let Some(marker) = &flags.marker_file else { return Ok(()) };
    if matches!(flags.initial_cluster_state, ClusterState::Existing) {
        return Ok(());
    }
    let found = match fs::read(marker) {
        Ok(found) => found,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(Failure::environment(marker.display(), error)),
    };
    // A `--restore` that was left in the settings would bring back old data.
    let is_new_restore = flags.restore.is_some() && found != content(flags).as_bytes();
    if is_new_restore {
        return Ok(());
    }
    let cause = format!(
        "has no store, but this machine has held one: mount its disk. If that is lost, replace \
         this member, or run `laconic-restore`. To found a new store, delete {}",
        marker.display()
    );
    // The disk may just not be mounted yet, so fail with the kind of error after which a supervisor
    // restarts the member.
    Err(Failure::environment(flags.directory().display(), cause))
}

/// Records that this machine holds a store. A member that cannot do so still serves.
pub fn set(flags: &Flags) {
    let Some(marker) = &flags.marker_file else { return };
    if let Err(error) = write(marker, &content(flags)) {
        tracing::warn!(
            "cannot write {}, so a start without the data's disk may found an empty store: {error}",
            marker.display()
        );
    }
}

fn write(marker: &Path, content: &str) -> io::Result<()> {
    let found = fs::read(marker).unwrap_or_default();
    // The flag may name somebody else's file by mistake. Never overwrite such a file: it serves as
    // a marker just by existing.
    let is_foreign = !found.is_empty() && !found.starts_with(TEXT.as_bytes());
    if is_foreign || found == content.as_bytes() {
        return Ok(());
    }
    let mut file = File::create(marker)?;
    file.write_all(content.as_bytes())?;
    file.sync_all()?;
    File::open(marker.with_file_name("."))?.sync_all()
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[test]
    fn r84_a_machine_founds_a_second_store_only_when_it_is_told_to() {
        let directory = tempfile::tempdir().unwrap();
        let marker = format!("--marker-file={}/marker", directory.path().display());
        let flags = |more: &str| Flags::parse_from(more.split_whitespace().chain([&*marker]));
        let may_start = |more| check_first_start(&flags(more)).is_ok();
        assert!(may_start(""));

        set(&flags(""));
        assert!(!may_start(""));
        assert!(may_start("--initial-cluster-state=existing"));
        assert!(may_start("--restore=a.db"));

        set(&flags("--restore=a.db"));
        assert!(!may_start(""));
        assert!(!may_start("--restore=a.db"));
        assert!(may_start("--restore=a.db --initial-cluster-token=again"));
    }
}
