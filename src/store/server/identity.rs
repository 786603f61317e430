//! A member's identity, and its file in the data folder.

use std::io::{self, ErrorKind};

use laconic_mvcc::state::Members;
use laconic_raft::Member;
use laconic_wal::{Files, Folder};
use prost::Message;
use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};

use crate::failure::{Failure, REPLACE};

/// The file has the magic line, a checksum and a protobuf message.
pub const FILE: &str = "identity";
const MAGIC: &[u8] = b"laconic member 1\n";

/// An ID from the hash of `bytes`. etcd derives the IDs of a new cluster in this way too.
pub fn id_of(bytes: &[u8]) -> u64 {
    let hash = digest(&SHA1_FOR_LEGACY_USE_ONLY, bytes);
    hash.as_ref().first_chunk().copied().map_or(0, u64::from_be_bytes)
}

/// Where a cluster's history begins. Members with different origins have unrelated logs, although
/// their cluster ID may be the same (rule R57).
#[derive(Clone, Copy, PartialEq, Message)]
pub struct Origin {
    /// Identifies the founders' first state. 0: they were of a version that did not store it.
    #[prost(fixed64, tag = "1")]
    pub state: u64,
    /// A random number from the latest `--force-new-cluster`; 0: there was none.
    #[prost(fixed64, tag = "2")]
    pub forced: u64,
}

impl Origin {
    /// Why members with these origins must refuse each other, if they must.
    pub const fn conflict(self, other: Origin) -> Option<&'static str> {
        let are_both_known = self.state != 0 && other.state != 0;
        if self.forced != other.forced {
            Some(
                "--force-new-cluster has separated these members: to rejoin, use `etcdctl member \
                 add` and an empty folder",
            )
        } else if are_both_known && self.state != other.state {
            Some(
                "the founders started from different states: start all of them with empty folders \
                 and the same --restore file, or all without one",
            )
        } else {
            None
        }
    }
}

/// A member's identity. Only `--force-new-cluster` changes it.
#[derive(Clone, PartialEq, Message)]
pub struct Identity {
    #[prost(fixed64, tag = "1")]
    pub cluster_id: u64,
    #[prost(fixed64, tag = "2")]
    pub member_id: u64,
    #[prost(uint32, tag = "3")]
    pub rank: u32,
    /// Its first incarnation.
    #[prost(uint32, tag = "4")]
    pub since: u32,
    /// The members that founded the cluster.
    #[prost(message, required, tag = "5")]
    pub initial: Members,
    /// The members when this one joined. It needs their URLs before it has any log.
    #[prost(message, required, tag = "6")]
    pub known: Members,
    #[prost(message, required, tag = "7")]
    pub origin: Origin,
}

impl Identity {
    pub fn me(&self) -> Member {
        Member(self.rank as u8)
    }

    /// The identity that is stored in `folder`; `None` if there is none yet.
    pub fn read(folder: &mut Folder) -> Result<Option<Identity>, Failure> {
        let bytes = match folder.read(FILE) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            read => read.map_err(|error| Failure::environment(folder.path(FILE), error))?,
        };
        let parts = bytes.strip_prefix(MAGIC).and_then(<[u8]>::split_first_chunk);
        let whole = parts.filter(|(checksum, body)| **checksum == id_of(body).to_be_bytes());
        let identity = whole.and_then(|(_, body)| Identity::decode(body).ok());
        let damaged = || Failure::environment(folder.path(FILE), format!("damaged: {REPLACE}"));
        identity.map(Some).ok_or_else(damaged)
    }

    pub fn write(&self, folder: &mut Folder) -> io::Result<()> {
        let body = self.encode_to_vec();
        write_file(folder, FILE, &[MAGIC, &id_of(&body).to_be_bytes(), &body].concat())
    }
}

/// Writes a small file. A crash leaves either the old one or the new one.
pub fn write_file(folder: &mut Folder, name: &str, content: &[u8]) -> io::Result<()> {
    let unfinished = &format!("{name}.new");
    folder.create(unfinished, 0)?;
    folder.write(unfinished, 0, content)?;
    folder.sync(unfinished)?;
    folder.rename(unfinished, name)?;
    folder.sync_folder()
}
