//! Finds the changes of users and roles in the log of a stopped member of etcd.
//!
//! The alarm that closes a store for a migration does not stop such changes, and etcd's database
//! may not have the last ones yet. The log is a directory of files `*.wal`. Each has records, and
//! each record follows a word of 8 bytes with its length and its padding. A file ends with zeros.

use std::fs::{self, File};
use std::io::{self, BufReader, ErrorKind, Read};
use std::path::Path;

use laconic_mvcc::api::{
    AlarmMember, AlarmRequest, Bytes, GrantPermissionRequest, Name, RevokePermissionRequest, User,
    UserRoleRequest, alarm_action,
};
use laconic_mvcc::command::AuthChange;
use prost::{Message, Oneof};

/// The type of a record that has an entry.
const ENTRY: i64 = 2;
/// The type of an entry that has a request, and not a change of members.
const NORMAL: i32 = 0;

#[derive(Message)]
struct Record {
    #[prost(int64, tag = "1")]
    kind: i64,
    #[prost(bytes = "bytes", tag = "3")]
    data: Bytes,
}

#[derive(Message)]
struct Entry {
    #[prost(int32, tag = "1")]
    kind: i32,
    #[prost(bytes = "bytes", tag = "4")]
    data: Bytes,
}

/// etcd's `InternalRaftRequest`, without the requests that do not matter here.
#[derive(Message)]
struct Envelope {
    #[prost(
        oneof = "Request",
        tags = "10, 1000, 1011, 1100, 1101, 1103, 1104, 1105, 1200, 1201, 1203, 1204"
    )]
    request: Option<Request>,
}

#[derive(Oneof)]
enum Request {
    #[prost(message, tag = "10")]
    Alarm(AlarmRequest),
    #[prost(message, tag = "1000")]
    Enable(()),
    #[prost(message, tag = "1011")]
    Disable(()),
    #[prost(message, tag = "1100")]
    AddUser(Name),
    #[prost(message, tag = "1101")]
    DeleteUser(Name),
    #[prost(message, tag = "1103")]
    SetPassword(Name),
    #[prost(message, tag = "1104")]
    GrantRole(UserRoleRequest),
    #[prost(message, tag = "1105")]
    RevokeRole(UserRoleRequest),
    #[prost(message, tag = "1200")]
    AddRole(Name),
    #[prost(message, tag = "1201")]
    DeleteRole(Name),
    #[prost(message, tag = "1203")]
    GrantPermission(GrantPermissionRequest),
    #[prost(message, tag = "1204")]
    RevokePermission(RevokePermissionRequest),
}

impl Request {
    /// The change of users or roles that the request asks for. A new password is left empty, which
    /// differs from any old one.
    fn into_change(self) -> Option<AuthChange> {
        let user = |Name { name }| User { name, ..User::default() };
        Some(match self {
            Request::Alarm(_) => return None,
            Request::Enable(()) => AuthChange::Enable(true),
            Request::Disable(()) => AuthChange::Enable(false),
            Request::AddUser(name) => AuthChange::AddUser(user(name)),
            Request::DeleteUser(Name { name }) => AuthChange::DeleteUser(name),
            Request::SetPassword(name) => AuthChange::SetPassword(user(name)),
            Request::GrantRole(request) => AuthChange::GrantRole(request),
            Request::RevokeRole(request) => AuthChange::RevokeRole(request),
            Request::AddRole(Name { name }) => AuthChange::AddRole(name),
            Request::DeleteRole(Name { name }) => AuthChange::DeleteRole(name),
            Request::GrantPermission(request) => AuthChange::GrantPermission(request),
            Request::RevokePermission(request) => AuthChange::RevokePermission(request),
        })
    }
}

/// The changes that were requested since the store was closed, whether or not etcd has committed
/// and allowed them. `None` if the log in `directory` ends with an open store.
///
/// # Errors
/// If the log cannot be read, or is damaged before its last record.
pub fn changes_while_closed(directory: &Path) -> io::Result<Option<Vec<AuthChange>>> {
    let mut paths = Vec::new();
    for entry in fs::read_dir(directory)? {
        paths.push(entry?.path());
    }
    paths.retain(|path| path.extension().is_some_and(|ending| ending == "wal"));
    // Sorting by name gives the log's order, because each name begins with the file's number in 16
    // digits.
    paths.sort();
    let mut changes = None;
    for path in paths {
        let mut input = BufReader::new(File::open(&path)?);
        while let Some(record) = next_record(&mut input)? {
            let Some(request) = request_in(record) else { continue };
            add(&mut changes, request);
        }
    }
    Ok(changes)
}

fn add(changes: &mut Option<Vec<AuthChange>>, request: Request) {
    match request {
        Request::Alarm(AlarmRequest { action, member_id, alarm })
            if (AlarmMember { member_id, alarm }) == AlarmMember::CLOSED_FOR_MIGRATION =>
        {
            if action == alarm_action::ACTIVATE {
                changes.get_or_insert_default();
            } else if action == alarm_action::DEACTIVATE {
                *changes = None;
            }
        }
        request => {
            if let Some(changes) = changes {
                changes.extend(request.into_change());
            }
        }
    }
}

/// The request in `record`, if it has one. Entries of etcd's v2 API have another format, and change
/// no user.
fn request_in(record: Record) -> Option<Request> {
    let entry = Entry::decode(record.data).ok().filter(|_| record.kind == ENTRY)?;
    Envelope::decode(entry.data).ok().filter(|_| entry.kind == NORMAL)?.request
}

/// Reads the next record, or returns `None` at the end of the file.
fn next_record(input: &mut impl Read) -> io::Result<Option<Record>> {
    let Some(bytes) = next_frame(input)? else { return Ok(None) };
    match Record::decode(Bytes::from(bytes)) {
        Ok(record) => Ok(Some(record)),
        // A kill can cut the last record short. That record was never synced, so it can be ignored.
        Err(_) if next_frame(input)?.is_none() => Ok(None),
        Err(error) => Err(io::Error::new(ErrorKind::InvalidData, error)),
    }
}

fn next_frame(input: &mut impl Read) -> io::Result<Option<Vec<u8>>> {
    let mut word = [0; 8];
    match input.read_exact(&mut word) {
        Err(error) if error.kind() == ErrorKind::UnexpectedEof => return Ok(None),
        read => read?,
    }
    // The highest byte has the padding in its lowest three bits.
    let padding = u64::from(std::mem::take(&mut word[7]) & 0b111);
    let length = u64::from_le_bytes(word);
    let mut bytes = Vec::new();
    input.take(length + padding).read_to_end(&mut bytes)?;
    bytes.truncate(length as usize);
    Ok((length > 0).then_some(bytes))
}
