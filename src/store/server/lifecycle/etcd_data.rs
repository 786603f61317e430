//! Keeps etcd and Laconic from serving an empty store in a directory that has the other's data
//! (rule R77).

use std::path::{Path, PathBuf};
use std::{fs, io};

use laconic_common::Failure;
use laconic_mvcc::disk::conversion::write_marker;
use laconic_wal::names::ETCD_DATA;
use laconic_wal::{Directory, Files};

use crate::flags::{ClusterState, Flags};

const ETCD_BLOCKER: &str = "This is a data folder of Laconic. etcd would serve an empty store \
    here, and this file stops it.\n";
/// How many directory levels are searched for etcd's data. Debian has it one level below
/// `/var/lib/etcd`, and a migration keeps it two levels below.
const SEARCHED_LEVELS: u32 = 2;

/// Fails if the first start of a member with these `flags` would hide etcd's data.
pub fn check_first_start(flags: &Flags) -> Result<(), Failure> {
    let path = flags.directory();
    let is_founder = matches!(flags.initial_cluster_state, ClusterState::New);
    let starts_empty = is_founder && flags.restore.is_none();
    if let Some(found) = find(&path, if starts_empty { SEARCHED_LEVELS } else { 0 }) {
        let cause = format!("has the data of etcd: {}", advice(&found));
        return Err(Failure::input(found.display(), cause));
    }
    // A blocker file with other content than ours was put there by an operator, after moving the
    // store to another directory.
    let stopper = path.join(ETCD_DATA);
    if starts_empty && fs::read(&stopper).is_ok_and(|text| text != ETCD_BLOCKER.as_bytes()) {
        let cause = "shows that the data is in another directory: name that in --data-dir";
        return Err(Failure::input(stopper.display(), cause));
    }
    Ok(())
}

/// The advice on how to keep the keys in etcd's `directory`. etcd's database can lack the latest
/// writes if etcd has run there, so a member never imports it by itself.
fn advice(directory: &Path) -> String {
    format!(
        "if `etcdutl snapshot restore` has just made it, run `laconic-restore SNAPSHOT \
         MACHINE...` instead, or move {} away and add `--restore SNAPSHOT`. If etcd has served \
         it, start etcd, and run `laconic-move to-laconic`. For an empty store, use another \
         --data-dir",
        directory.join(ETCD_DATA).display()
    )
}

/// A data directory of etcd at `path`, or up to that many `levels` below it.
fn find(path: &Path, levels: u32) -> Option<PathBuf> {
    if path.join(ETCD_DATA).is_dir() {
        return Some(path.to_owned());
    }
    let levels = levels.checked_sub(1)?;
    fs::read_dir(path).ok()?.flatten().find_map(|entry| find(&entry.path(), levels))
}

/// Writes a file that keeps etcd from starting on this directory, which an upgrade of Kubernetes or
/// a rollback might try.
pub fn write_etcd_blocker(directory: &mut Directory, path: &Path) -> io::Result<()> {
    if path.join(ETCD_DATA).is_dir() {
        let aside = directory.make_folder("etcd")?;
        directory.rename(ETCD_DATA, &format!("{aside}/{ETCD_DATA}"))?;
        let aside = directory.path(&aside);
        tracing::warn!(
            "etcd has run on this directory. Its writes are not served; they are in {aside}"
        );
    }
    if !path.join(ETCD_DATA).exists() {
        write_marker(directory, ETCD_DATA, ETCD_BLOCKER)?;
    }
    Ok(())
}
