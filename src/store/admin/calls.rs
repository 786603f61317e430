//! The calls that migrations and backups share.

use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::Duration;

use laconic_common::Failure;
use laconic_common::client::connection::{Cause, code_of};
use laconic_common::client::{Client, status};
use laconic_mvcc::Error;
use laconic_mvcc::api::{
    AlarmMember, AlarmRequest, AlarmResponse, MemberInfo, MemberListRequest, MembersResponse,
    SnapshotRequest, SnapshotResponse,
};
use laconic_mvcc::state::State;
use laconic_server::for_admin::snapshot_contents;
use tempfile::NamedTempFile;
use tonic::Code;

/// The read rate from which the timeout for a snapshot is computed. A member that may leave out
/// lost values, and a member of 0.6.0, read all their values before they send the first part.
const SLOW_READ_BYTES_PER_SECOND: u64 = 2 << 20;

pub fn members(client: &mut Client) -> Result<Vec<MemberInfo>, Failure> {
    let request = MemberListRequest { linearizable: true };
    client.call("Cluster/MemberList", &request).map(|it: MembersResponse| it.members)
}

/// The active alarms. The request goes through the log, so afterwards the member has applied every
/// acknowledged write.
pub fn alarms(client: &mut Client) -> Result<Vec<AlarmMember>, Failure> {
    client.call("Maintenance/Alarm", &AlarmRequest::default()).map(|it: AlarmResponse| it.alarms)
}

/// What a snapshot must contain.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Freshness {
    /// Every acknowledged write.
    Current,
    /// The member's whole log, which may lack acknowledged writes.
    MayBeStale,
}

/// Waits until the member has every acknowledged write. etcd does not check that for a snapshot.
fn catch_up(client: &mut Client) -> Result<(), Failure> {
    // This call goes through the log.
    let called = client.try_call::<AlarmResponse>("Maintenance/Alarm", &AlarmRequest::default());
    let Err(error) = called else { return Ok(()) };
    if Cause::of(&error) == Cause::LostDirectory {
        // Such a member writes no entry, but its backup may be the last chance to keep the data.
        return Ok(());
    }
    if code_of(&error) == Some(Code::Unavailable) {
        return Err(Failure::environment(client.url(), Error::BackupMayBeStale));
    }
    Err(client.failure(&error))
}

/// A snapshot, as a temporary file in `directory`.
fn download(
    client: &mut Client,
    directory: &Path,
    freshness: Freshness,
) -> Result<NamedTempFile, Failure> {
    let failed = |error| Failure::environment(directory.display(), error);
    if freshness == Freshness::Current {
        catch_up(client)?;
    }

    let size = status(client)?.db_size.unsigned_abs();
    let preparation = Duration::from_secs(size / SLOW_READ_BYTES_PER_SECOND);
    let mut file = NamedTempFile::with_prefix_in("snapshot-", directory).map_err(failed)?;
    let take = |part: SnapshotResponse| file.as_file_mut().write_all(&part.blob);
    let request = SnapshotRequest { allow_stale: freshness == Freshness::MayBeStale };
    client.stream("Maintenance/Snapshot", &request, preparation, take)?.map_err(failed)?;
    Ok(file)
}

/// A checked snapshot as a temporary file in `directory`, and its state without the values.
pub fn checked_snapshot(
    client: &mut Client,
    directory: &Path,
    freshness: Freshness,
) -> Result<(NamedTempFile, State), Failure> {
    let file = download(client, directory, freshness)?;
    let opened = File::open(&file).map_err(|it| Failure::environment(directory.display(), it))?;
    let state = snapshot_contents(Path::new(&client.url().to_string()), opened)?;
    Ok((file, state))
}

pub fn directory_of(path: &Path) -> PathBuf {
    let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty());
    parent.unwrap_or(Path::new(".")).to_owned()
}
