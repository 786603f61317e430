//! Checks the state file and the log while a member runs or is stopped, without changing them.

use std::sync::Arc;

use laconic_raft::Member;
use laconic_wal::StoreError;
use laconic_wal::checking::{check_log, read_log};
use laconic_wal::names::STATE;

use super::opening::{owner_of, read_state, writable_files};
use super::state_file;
use crate::apply::replay;
use crate::state::{Members, State};
use crate::values::{ValueFiles, ValueStorage};

/// Why the current state file cannot be read, if it cannot.
fn state_file_error(files: &ValueFiles) -> Option<String> {
    let index = files.current().saved_index()?;
    let name = STATE.name(index);
    let error = state_file::check(files, &name).err()?;
    // Ignore the error if a newer state file exists, because a snapshot may just have replaced this
    // one.
    let names = files.volume().files().and_then(|mut directory| directory.names()).ok()?;
    let is_replaced = names.iter().any(|other| STATE.number(other) > Some(index));
    (!is_replaced).then(|| format!("{}: {error}", files.volume().path_of(&name)))
}

/// Reads these files of the member with rank `me`, and reports what is damaged.
pub(crate) fn check_files(storage: &ValueStorage, me: Member) {
    let files = storage.files();
    let owner = owner_of(me);
    let log_finding = || Some(check_log(files.device(), &owner).err()?.to_string());
    let Some(finding) = state_file_error(files).or_else(log_finding) else { return };
    // Everything in the damaged files is also in memory. Mark the log's last segment as bad,
    // because the snapshot that replaces that segment rewrites them all.
    let all = files.list().unwrap_or_default();
    if let Some(last_segment) = all.into_iter().rfind(|file| file.is_segment()) {
        storage.damage().mark_bad(last_segment, finding);
    }
}

/// The state of the stopped member with rank `me` after all entries of its log, committed or not.
/// `initial` are the members that founded its cluster.
///
/// # Errors
/// If the files are damaged, or cannot be read.
pub fn read_whole_log(
    values: &Arc<ValueFiles>,
    me: Member,
    initial: &Members,
) -> Result<State, StoreError> {
    let state = read_state(&mut writable_files(values)?, values, initial)?.snapshot.state;
    let log = read_log(values.volume(), &owner_of(me), |_, _| {})?.log;
    if state.index < log.cleaned_through() {
        let file = values.volume().path_of(&STATE.name(log.cleaned_through()));
        return Err(StoreError::Missing { file });
    }
    if log.last_index() <= state.index {
        return Ok(state);
    }
    let entries = log.range(state.index + 1, log.last_index());
    Ok(replay(state, entries))
}
