//! A member's identity, and its two files. Each has a magic line, a checksum and a protobuf
//! message.

use std::io::{self, ErrorKind};

use laconic_common::Failure;
use laconic_common::failure::REPLACE_MEMBER_ADVICE;
use laconic_mvcc::disk::Repair;
use laconic_mvcc::state::{MemberSlot, Members};
use laconic_raft::Member;
use laconic_wal::names::{IDENTITY, IDENTITY_COPY, IDENTITY_MAGIC, TERM, UNFINISHED};
use laconic_wal::repair::bit_correction::{bit_flips, first_that_works};
use laconic_wal::{Directory, Files, aside, is_damage};
use prost::Message;
use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};

/// An ID from the hash of `bytes`. etcd derives the IDs of a new cluster in this way too.
pub fn id_of(bytes: &[u8]) -> u64 {
    let hash = digest(&SHA1_FOR_LEGACY_USE_ONLY, bytes);
    hash.as_ref().first_chunk().copied().map_or(0, u64::from_be_bytes)
}

/// Identifies where a cluster's history begins. Members with different origins have unrelated logs,
/// although their cluster ID may be the same (rule R57).
#[derive(Clone, Copy, PartialEq, Message)]
pub struct Origin {
    /// Identifies the founders' first state. 0 means that they were of a version that did not store
    /// it.
    #[prost(fixed64, tag = "1")]
    pub initial_state_hash: u64,
    /// A random number from the latest `--force-new-cluster`. 0 means that there was none.
    #[prost(fixed64, tag = "2")]
    pub forced_cluster_nonce: u64,
}

impl Origin {
    /// Why members with these origins must refuse each other, if they must.
    pub const fn conflict_with(self, other: Origin) -> Option<&'static str> {
        let are_both_known = self.initial_state_hash != 0 && other.initial_state_hash != 0;
        if self.forced_cluster_nonce != other.forced_cluster_nonce {
            Some(
                "--force-new-cluster has separated these members: to rejoin, use `etcdctl member \
                 add` and an empty directory",
            )
        } else if are_both_known && self.initial_state_hash != other.initial_state_hash {
            Some(
                "the founders started from different states: start all of them with empty \
                 directories and the same --restore file, or all without one",
            )
        } else {
            None
        }
    }
}

/// A member's identity, and the members that it knows.
#[derive(Clone, PartialEq, Message)]
pub struct Identity {
    #[prost(fixed64, tag = "1")]
    pub cluster_id: u64,
    #[prost(fixed64, tag = "2")]
    pub member_id: u64,
    #[prost(uint32, tag = "3")]
    pub rank: u32,
    /// The member's first incarnation.
    #[prost(uint32, tag = "4")]
    pub first_incarnation: u32,
    /// The members that founded the cluster.
    #[prost(message, required, tag = "5")]
    pub initial_members: Members,
    /// The latest members that this member knew before this start. It needs their URLs before it
    /// has any log, and after it has lost its state.
    #[prost(message, required, tag = "6")]
    pub known_members: Members,
    #[prost(message, required, tag = "7")]
    pub origin: Origin,
}

impl Identity {
    pub fn me(&self) -> Member {
        Member(self.rank as u8)
    }

    /// The identity that is stored in `directory`; `None` if there is none yet. It repairs either
    /// file from the other, and adds that to `repairs`.
    pub fn read(
        directory: &mut Directory,
        repairs: &mut Vec<Repair>,
    ) -> Result<Option<Identity>, Failure> {
        let path = directory.name();
        let failed = |error| Failure::environment(&path, error);
        let found = [
            IdentityFile::in_file(directory, IDENTITY)?,
            IdentityFile::in_file(directory, IDENTITY_COPY)?,
        ];
        let Some(identity) = found.iter().find_map(IdentityFile::identity) else {
            if found.iter().all(|one| matches!(one, IdentityFile::Missing)) {
                return Ok(None);
            }
            let advice = format!("damaged: {REPLACE_MEMBER_ADVICE}");
            return Err(Failure::environment(directory.path(IDENTITY), advice));
        };
        // Earlier versions wrote neither the identity's copy nor the term file. So a missing copy
        // counts as damage only if the term file exists.
        let has_had_copy = directory.names().map_err(failed)?.iter().any(|name| name == TERM);
        for (name, found) in [IDENTITY, IDENTITY_COPY].into_iter().zip(found) {
            let problem = match found {
                IdentityFile::Intact(stored) if stored == identity => continue,
                // A crash came between the two writes of a change.
                IdentityFile::Intact(_) => None,
                IdentityFile::Missing => (name == IDENTITY || has_had_copy).then_some("missing"),
                IdentityFile::Damaged(content) => {
                    // A damaged but readable file may be the only source of the identity. So it is
                    // copied to the quarantine, not moved, and stays until it is replaced.
                    let kept = if content.is_empty() {
                        aside::quarantine(directory, name)
                    } else {
                        aside::quarantine_copy(directory, name, &content)
                    };
                    kept.map_err(failed)?;
                    Some("damaged")
                }
            };
            write_file(directory, name, &identity.to_file()).map_err(failed)?;
            let line = problem.map(|problem| format!("{}: {problem}", directory.path(name)));
            repairs.extend(line.map(Repair::Identity));
        }
        Ok(Some(identity))
    }

    /// The identity that either file in `directory` has. This repairs nothing.
    pub fn look_up(directory: &mut Directory) -> Result<Option<Identity>, Failure> {
        let found = [
            IdentityFile::in_file(directory, IDENTITY)?,
            IdentityFile::in_file(directory, IDENTITY_COPY)?,
        ];
        Ok(found.iter().find_map(IdentityFile::identity))
    }

    /// Whether [`Identity::known_members`] says how to reach all these `members`, and no others.
    pub fn knows_addresses_of(&self, members: &Members) -> bool {
        fn contact(slot: &MemberSlot) -> (u64, &[String], bool, bool) {
            (slot.member.id, &slot.member.peer_urls, slot.member.has_started(), slot.is_removed())
        }
        self.known_members.slots.iter().map(contact).eq(members.slots.iter().map(contact))
    }

    pub fn write(&self, directory: &mut dyn Files) -> io::Result<()> {
        write_file(directory, IDENTITY, &self.to_file())?;
        write_file(directory, IDENTITY_COPY, &self.to_file())
    }

    fn to_file(&self) -> Vec<u8> {
        let body = self.encode_to_vec();
        [IDENTITY_MAGIC, &id_of(&body).to_be_bytes(), &body].concat()
    }

    /// Decodes an identity file. Returns `None` if `content` is damaged.
    fn from_file(content: &[u8]) -> Option<Identity> {
        let (checksum, body) = content.strip_prefix(IDENTITY_MAGIC)?.split_first_chunk()?;
        Identity::decode(body).ok().filter(|_| *checksum == id_of(body).to_be_bytes())
    }
}

/// The content of one of the two identity files.
enum IdentityFile {
    Intact(Identity),
    Missing,
    /// The file's content, which is empty if it cannot be read.
    Damaged(Vec<u8>),
}

impl IdentityFile {
    /// The largest file that is searched for a flipped bit. A larger one would take seconds.
    const MAX_BIT_FLIP_SEARCH_BYTES: usize = 8 << 10;

    fn in_file(directory: &mut Directory, name: &str) -> Result<IdentityFile, Failure> {
        match directory.read(name) {
            Ok(content) => Ok(Identity::from_file(&content)
                .map_or(IdentityFile::Damaged(content), IdentityFile::Intact)),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(IdentityFile::Missing),
            Err(error) if is_damage(&error) => Ok(IdentityFile::Damaged(Vec::new())),
            Err(error) => Err(Failure::environment(directory.path(name), error)),
        }
    }

    /// The file's identity, if at most one bit is flipped (rule R68).
    fn identity(&self) -> Option<Identity> {
        match self {
            IdentityFile::Intact(identity) => Some(identity.clone()),
            IdentityFile::Damaged(content)
                if content.len() <= IdentityFile::MAX_BIT_FLIP_SEARCH_BYTES =>
            {
                let mut content = content.clone();
                let flips = bit_flips(0..content.len());
                let is_whole = |content: &[u8]| Identity::from_file(content).is_some();
                first_that_works(&mut content, flips, is_whole)?.apply(&mut content);
                Identity::from_file(&content)
            }
            IdentityFile::Damaged(_) | IdentityFile::Missing => None,
        }
    }
}

/// Writes a small file. A crash leaves either the old one or the new one.
fn write_file(directory: &mut dyn Files, name: &str, content: &[u8]) -> io::Result<()> {
    let unfinished = &format!("{name}{UNFINISHED}");
    directory.create(unfinished, 0)?;
    directory.write(unfinished, 0, content)?;
    directory.sync(unfinished)?;
    directory.rename(unfinished, name)?;
    directory.sync_folder()
}

/// A random number for IDs and seeds.
pub fn random() -> u64 {
    std::hash::BuildHasher::hash_one(&std::hash::RandomState::new(), ())
}
