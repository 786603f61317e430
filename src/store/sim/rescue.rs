//! Disaster recovery, such as restoring a backup or forcing a new cluster. Each step works on a
//! copy of the data, and leaves the running cluster alone.

use laconic_campaign::SharedFiles;
use laconic_mvcc::disk::{self, Disk, RecoveredState};
use laconic_mvcc::recovery;
use laconic_mvcc::snapshot::Snapshot;
use laconic_mvcc::state::State;
use laconic_raft::log::Log;
use laconic_raft::{Index, Micros};
use laconic_wal::{Files, StoreError};

use crate::checks::lift_limits;
use crate::cluster::{Cluster, LogEnd, Setup};
use crate::network::encoded;
use crate::process::value_files;
use crate::workload::{get, put};

impl Cluster {
    /// A copy of the files of `host`, as its process sees them.
    fn copy_files(&self, host: usize) -> SharedFiles {
        let copy = SharedFiles::new(0);
        *copy.disk() = self.hosts[host].files.disk().clone();
        copy.disk().is_full = false;
        copy
    }

    fn open_copy(
        &mut self,
        host: usize,
        copy: &SharedFiles,
    ) -> Result<(Disk<SharedFiles>, RecoveredState), StoreError> {
        let own = std::mem::replace(&mut self.hosts[host].files, copy.clone());
        let opened = self.open(host);
        self.hosts[host].files = own;
        opened
    }

    /// The state that `host` would reach from its files alone, if it lost its power now.
    pub fn state_after_power_loss(&mut self, host: usize) -> State {
        let files = self.copy_files(host);
        files.disk().crash();
        let (_, recovered) =
            self.open_copy(host, &files).expect("a power loss leaves usable files");
        recovery::with_whole_log(recovered.state, recovered.raft_state.log).state
    }

    /// Creates a new cluster, not started yet, that is to be restored from this one. Its expected
    /// log is this cluster's committed log up to `applied`, followed by the rest of `log`.
    fn new_cluster_for_restore(&mut self, members: u64, applied: Index, log: &Log) -> Cluster {
        let setup = Setup::calm(members, self.setup.settings.clone());
        let mut next = Cluster::new(self.random.below(u64::MAX), setup);
        let rest = log.range(applied + 1, log.last_index());
        next.judge.inherit(self.judge.log[..applied as usize].iter().chain(&*rest));
        next
    }

    /// Runs a new cluster. The judge compares its state with the history that it has inherited.
    fn check_successor(mut self) {
        assert!(
            self.run_until(Micros::from_seconds(5), |cluster| cluster.leader().is_some()),
            "a recovered cluster elects no leader"
        );
        lift_limits(&mut self);
        let is_served = self.call(0, put()).and(self.call(0, get())).is_ok();
        assert!(is_served, "a recovered cluster does not serve a client");
    }

    /// Takes a backup from `host` as if it had no quorum, and founds a cluster from it.
    pub fn back_up_and_restore(&mut self, host: usize) {
        let state = self.node(host).state().clone();
        let log = self.node(host).raft().log().clone();
        if log.last_index() == 0 {
            return;
        }
        let members = if self.one_in(4) { 3 } else { 1 };
        let next = self.new_cluster_for_restore(members, state.index, &log);
        let file = encoded(&recovery::with_whole_log(state, log));
        for host in &next.hosts {
            let backup = Snapshot::decode(&*file, Some(&value_files(&host.files)));
            let backup = backup.expect("a backup is valid").state;
            assert!(
                backup.index == next.judge.commit(),
                "a backup lacks entries of its member's log"
            );
            disk::save(&recovery::snapshot_from_backup(backup, &next.judge.members))
                .expect("a new disk works");
        }
        next.check_successor();
    }

    /// Starts the files of `host` with `--force-new-cluster`, after a power loss.
    pub fn force_new_cluster(&mut self, host: usize) {
        let files = self.copy_files(host);
        files.disk().crash();
        let (mut disk, mut recovered) = match self.open_copy(host, &files) {
            Err(StoreError::Dismissed { .. }) => return,
            opened => opened.expect("a power loss leaves usable files"),
        };
        let whole =
            recovery::with_whole_log(recovered.state.clone(), recovered.raft_state.log.clone());
        let term = recovered.raft_state.term;
        let Some(alone) = recovery::single_member_snapshot(whole, self.hosts[host].id, term) else {
            return;
        };
        let mut next =
            self.new_cluster_for_restore(1, recovered.state.index, &recovered.raft_state.log);
        let Snapshot { base, state } = &alone;
        next.judge.inherit(base.entry(state.index));
        next.judge.members = state.members.clone();
        next.judge.configuration = base.members().cloned();
        recovery::start_from(alone, &mut disk, &mut recovered).expect("a copy works");
        let old = &self.hosts[host];
        let new = &mut next.hosts[0];
        new.id = old.id;
        new.rank = old.rank;
        new.first_incarnation = old.first_incarnation;
        new.files = files;
        next.check_successor();
    }

    /// Deletes a file of `host`, or flips one bit, in a copy of its directory. The member must then
    /// refuse to start, or still have all its data.
    pub fn damage_files(&mut self, host: usize) {
        let mut files = self.copy_files(host);
        let names = files.list("");
        let segments = files.list("log-");
        // A write in progress is not acknowledged, so it may be lost.
        let is_idle = self.now.since(self.process(host).log_free_at).0 > 0;
        let Some(newest) = segments.last().filter(|_| is_idle) else { return };
        let name = self.random.pick(&names).filter(|_| self.one_in(2)).unwrap_or(newest);
        if self.one_in(2) {
            // Skip this case: the real server detects the loss of its only segment from its
            // identity file, which is not simulated.
            if segments == [name.as_str()] {
                return;
            }
            files.remove(name).expect("the file exists");
        } else {
            let Ok(content) = files.read(name) else { return };
            let Some(last) = content.iter().rposition(|byte| *byte != 0) else { return };
            let reach = if self.one_in(2) { last.min(80) } else { last };
            let at = last - self.random.below(reach as u64 + 1) as usize;
            let flipped = content[at] ^ 1 << self.random.below(8);
            files.write(name, at, &[flipped]).expect("written");
        }
        if let Ok((_, RecoveredState { raft_state, state, .. })) = self.open_copy(host, &files) {
            // A damaged value is noticed when it is read.
            let expected = &self.judge.model.keys[state.keys.revision() as usize];
            let live = state.keys.range(&[], &[0], state.keys.revision());
            for (version, right) in live.zip(expected.values()) {
                if let Ok(found) = state.keys.load(version) {
                    assert!(found == *right, "damage to {name} changes a value");
                }
            }
            let found = LogEnd { term: raft_state.term, index: raft_state.log.last_index() };
            let synced = self.process(host).synced_log_end;
            assert!(found >= synced, "damage to {name} goes unnoticed: {found:?}, not {synced:?}");
        }
    }
}
