//! The calls that migrations and backups share.

use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::Duration;

use laconic_common::Failure;
use laconic_common::client::connection::Cause;
use laconic_common::client::{Client, status};
use laconic_mvcc::api::{
    AlarmMember, AlarmRequest, AlarmResponse, MemberInfo, MemberListRequest, MembersResponse,
    SnapshotResponse,
};
use laconic_mvcc::state::State;
use laconic_server::for_admin::snapshot_contents;
use tempfile::NamedTempFile;

/// The read rate from which the timeout for a snapshot is computed. A member reads all its values
/// before it sends the first part of a snapshot.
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

/// A snapshot with every acknowledged write, as a temporary file in `directory`.
fn download(client: &mut Client, directory: &Path) -> Result<NamedTempFile, Failure> {
    let failed = |error| Failure::environment(directory.display(), error);

    // This call goes through the log, so the member then has every acknowledged write.
    match client.try_call::<AlarmResponse>("Maintenance/Alarm", &AlarmRequest::default()) {
        Ok(_) => {}
        // A member without its directory writes no entry, but its backup may be the last chance to
        // keep the data.
        Err(error) if Cause::of(&error) == Cause::LostDirectory => {}
        Err(error) => return Err(client.failure(&error)),
    }

    let size = status(client)?.db_size.unsigned_abs();
    let preparation = Duration::from_secs(size / SLOW_READ_BYTES_PER_SECOND);
    let mut file = NamedTempFile::with_prefix_in("snapshot-", directory).map_err(failed)?;
    let take = |part: SnapshotResponse| file.as_file_mut().write_all(&part.blob);
    client.stream("Maintenance/Snapshot", preparation, take)?.map_err(failed)?;
    Ok(file)
}

/// A checked snapshot as a temporary file in `directory`, and its state without the values.
pub fn current_state(
    client: &mut Client,
    directory: &Path,
) -> Result<(NamedTempFile, State), Failure> {
    let file = download(client, directory)?;
    let opened = File::open(&file).map_err(|it| Failure::environment(directory.display(), it))?;
    let state = snapshot_contents(Path::new(&client.url().to_string()), opened)?;
    Ok((file, state))
}

pub fn directory_of(path: &Path) -> PathBuf {
    let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty());
    parent.unwrap_or(Path::new(".")).to_owned()
}
