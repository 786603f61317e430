//! The steps that several of etcd's troubles share. A step that changes something comes after its
//! precondition, and a value that the doctor does not know stays a word in capitals.

use laconic_history::MemberSetup;
use laconic_history::counts::bytes_of;
use serde::Deserialize;

use crate::model::advice::{Advice, shell_quote};
use crate::model::context::Context;

/// A series of steps that several kinds of trouble share in their advice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, strum::Display, strum::EnumIter)]
#[serde(rename_all = "snake_case")]
pub enum Procedure {
    /// Gives a member new data from the others.
    Replace,
    /// Adds a removed member again.
    Rejoin,
    /// Gives the only member new data from a backup.
    Restore,
    /// Continues with one survivor of a lost majority.
    Recover,
    /// Reunites two clusters after a split brain.
    Reunite,
    /// Tells the causes of slowness apart.
    Measure,
}

pub const TEST_DISK: &str = "Test the disk: `iostat -x 1` should show writes below 10 ms. If they \
    take longer, give etcd a faster disk of its own.";
pub const TEST_CPU: &str = "Test the CPU: look with `top` for other load, stolen time and \
    swapping, and check for a CPU limit on etcd's container.";
pub const TEST_NETWORK: &str =
    "Test the network: `ping HOST` between the members should take a few ms, and lose nothing.";

const MOVE_DATA: &str = "Stop {member}. If it has data, keep them as a copy with \
    `mv {directory}/member {directory}/member.old`, and do the same with a separate --wal-dir.";
const ADD: &str = "Run `etcdctl member add {name} --peer-urls={url}`.";
const START: &str = "Start {member} with `--initial-cluster-state=existing`, and with the \
    --initial-cluster that the last command has printed.";

const REJOIN: &[&str] = &[
    "Point ETCDCTL_ENDPOINTS at the other members, and check with `etcdctl endpoint health` that \
     they are healthy.",
    MOVE_DATA,
    ADD,
    START,
];
const REPLACE: &[&str] = &[
    "Point ETCDCTL_ENDPOINTS at the other members, and check with `etcdctl endpoint health` that \
     they are a healthy majority. If that fails, first check etcdctl's certificates, and start \
     the members that are only stopped. If no majority can come back, go to the last step.",
    MOVE_DATA,
    "If `etcdctl member list` still shows it, run `etcdctl member remove {id}`.",
    ADD,
    START,
    "Only without a healthy majority, and if none can come back: stop all members, and copy their \
     data directories. Start the most current intact member once with --force-new-cluster, and \
     then remove that flag. If none is intact, run `etcdutl snapshot restore BACKUP \
     --data-dir=NEW_DIR`, which loses all later writes. Never start the others on their old data: \
     add them one at a time, each with an empty directory.",
];
const RESTORE: &[&str] = &[
    "Stop {member}, and keep its data directory as it is, because no other member has these data.",
    "Check your latest backup with `etcdutl snapshot status BACKUP`. Without a backup, try a copy \
     of member/snap/db, and restore it with --skip-hash-check.",
    "Run `etcdutl snapshot restore BACKUP --data-dir=NEW_DIR --name={name} \
     --initial-cluster={name}={url} --initial-advertise-peer-urls={url}`, and start {member} on \
     that directory. All later writes are lost.",
];
const RECOVER: &[&str] = &[
    "Go on only if a majority is lost for good, and make sure that those members stay off. If \
     several members survive, stop them all, and take the next steps only at the one with the \
     highest Raft index.",
    "Stop {member}. If its disk has room, copy its data with `cp -a {directory} {directory}.copy`, \
     and otherwise to another disk.",
    "Start {member} once with `--force-new-cluster`, and then remove that flag. k3s and RKE2 call \
     it --cluster-reset. Writes that only the lost members had are gone.",
    "Add new members one at a time, each with an empty data directory.",
];
const REUNITE: &[&str] = &[
    "Compare the revisions and sizes of both sides with `etcdctl endpoint status -w fields`, and \
     keep clients away from the side with the wrong data.",
    "Save a backup of each side, with `etcdctl snapshot save FILE`.",
    "The side with the right data needs a healthy majority. There, replace each other member with \
     `etcdctl member remove ID` and `etcdctl member add NAME --peer-urls=URL`. Start it with an \
     empty directory and --initial-cluster-state=existing.",
];

impl Procedure {
    pub(crate) const fn steps(self) -> &'static [&'static str] {
        match self {
            Procedure::Replace => REPLACE,
            Procedure::Rejoin => REJOIN,
            Procedure::Restore => RESTORE,
            Procedure::Recover => RECOVER,
            Procedure::Reunite => REUNITE,
            Procedure::Measure => &[TEST_DISK, TEST_CPU, TEST_NETWORK],
        }
    }

    /// The procedure's steps for the member with this `rank`.
    pub(crate) fn advice(self, context: &Context, rank: u8) -> Advice {
        let is_single = context.etcd().is_some_and(|etcd| etcd.is_single);
        let steps = match self {
            Procedure::Replace if is_single => RESTORE,
            Procedure::Measure if is_single => &[TEST_DISK, TEST_CPU],
            _ => self.steps(),
        };
        steps.iter().map(|step| fill_for(context, rank, None, step)).collect()
    }
}

/// Replaces the placeholders in braces in `text` by their values. A value is never searched for
/// further placeholders.
pub fn fill_placeholders(
    text: &str,
    member: &str,
    peer: Option<&str>,
    setup: &MemberSetup,
) -> String {
    let word = |value: &Option<String>, unknown: &str| match value {
        Some(value) if !value.starts_with('-') => shell_quote(&bytes_of(value)),
        _ => unknown.to_owned(),
    };
    let part = |(place, part): (usize, &str)| match part {
        _ if place % 2 == 0 => part.to_owned(),
        "member" => member.to_owned(),
        "peer" => peer.unwrap_or("another member").to_owned(),
        "id" => setup.id.map_or("ID".to_owned(), |id| format!("{id:x}")),
        "name" => word(&setup.name, "NAME"),
        "directory" => word(&setup.directory, "DATA_DIR"),
        "url" => word(&setup.peer_url, "PEER_URL"),
        _ => unreachable!("a test fills in every text"),
    };
    text.split(['{', '}']).enumerate().map(part).collect()
}

/// Fills the placeholders in `text` for the member with this `rank`, and perhaps for a `peer`.
pub fn fill_for(context: &Context, rank: u8, peer: Option<u8>, text: &str) -> String {
    let setup = context.etcd().and_then(|etcd| etcd.setups.get(&rank)).cloned();
    let peer = peer.map(|peer| context.name(peer));
    fill_placeholders(text, &context.name(rank), peer.as_deref(), &setup.unwrap_or_default())
}
