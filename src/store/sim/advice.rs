//! Restarts members as a supervisor such as systemd would, whatever made them exit. If a member's
//! error message gives advice, the simulated operator follows it (rules R67, R80 and R82).

use laconic_campaign::SharedFiles;
use laconic_mvcc::disk::{
    Disk, IntactPrefix, RecoveredState, RecoveryStep, Restart, StartupFailure, TermBound,
};
use laconic_mvcc::recovery;
use laconic_raft::Micros;
use laconic_wal::names::{DAMAGED, TERM};
use laconic_wal::{Files, Flag};

use crate::cluster::Cluster;
use crate::process::{RESTART_AFTER, value_files};

/// How soon a member whose term file is lost asks the other members again for an upper bound on its
/// term.
const TERM_QUERY_INTERVAL: Micros = Micros::from_millis(200);

impl Cluster {
    /// Opens the files of `host` as the server does. `None` if it must wait for other members.
    pub fn open_repairing(
        &mut self,
        host: usize,
    ) -> Option<Result<(Disk<SharedFiles>, RecoveredState), laconic_wal::StoreError>> {
        let own = &self.hosts[host];
        // Whether the member has run before. The real server knows that from its identity file.
        let has_run = self.damaged_host == Some(host) || !own.files.list(TERM).is_empty();
        if !has_run {
            return Some(self.open(host));
        }
        let initial = &self.hosts[0].initial_members;
        let restart = Restart {
            me: own.rank,
            first_incarnation: own.first_incarnation,
            initial_members: initial,
            is_last_member: false,
            accepts_loss: false,
        };
        let values = value_files(&own.files);
        let (files, id) = (own.files.clone(), own.id);
        let handle = || Ok(files.clone());
        let mut opened = Disk::open_repairing(handle, &values, restart);
        if let Err(cause) = &opened
            && cause.next_step(restart) == RecoveryStep::AskOthers
        {
            assert!(self.may_have_lost_synced_write(host), "a member loses its term: {cause:?}");
            let Some(all) = self.term_bound_of(host) else {
                self.at(self.now + TERM_QUERY_INTERVAL, move |cluster| cluster.start(host));
                return None;
            };
            opened = Disk::open_with_term(handle, &values, restart, cause, all, id);
            self.count("lost terms replaced");
        }
        match opened {
            Ok((disk, recovered)) => {
                if !recovered.repairs.is_empty() {
                    let repairs = &recovered.repairs;
                    self.log_event(host, format_args!("repairs {repairs:?}"));
                    self.count("repairs at a start");
                }
                Some(Ok((disk, recovered)))
            }
            Err(StartupFailure::Failed(error)) => {
                // A repair whose fsync failed may exist only in the page cache, so the damage would
                // return at a later power loss, when the checks expect none. Simulate that power
                // loss now.
                if !files.list(DAMAGED).is_empty() {
                    files.disk().crash();
                }
                Some(Err(error))
            }
            Err(StartupFailure::Forked) => {
                self.count("members removed as advised");
                self.host_being_removed = Some(host);
                self.retire(host);
                None
            }
            Err(cause) => panic!("a member gives up: {cause:?}"),
        }
    }

    /// The upper bound on the term of `host` that all other members report together; `None` unless
    /// they are all running.
    fn term_bound_of(&self, host: usize) -> Option<TermBound> {
        let mut all = TermBound::default();
        for (other, machine) in self.hosts.iter().enumerate() {
            if other != host && !machine.is_retired {
                let raft = machine.process.as_ref()?.node.raft();
                all = all.merge(TermBound::of(raft, self.hosts[host].rank));
            }
        }
        Some(all)
    }

    /// Whether `host` has had an accident that can lose a synced write.
    fn may_have_lost_synced_write(&self, host: usize) -> bool {
        self.damaged_host == Some(host) || self.hosts[host].was_rolled_back
    }

    /// Stops `host`, because another member has found its data directory to be outdated.
    pub fn on_outdated_directory(&mut self, host: usize, flag: Flag) {
        assert!(self.may_have_lost_synced_write(host), "an intact disk counts as outdated");
        self.count("outdated folders");
        let is_killed_first = flag == Flag::Outdated && self.one_in(2);
        if !is_killed_first && let Err(error) = flag.set(&mut self.hosts[host].files) {
            assert!(self.hosts[host].files.is_failing(), "{error}");
        }
        self.crash(host, false, RESTART_AFTER);
    }

    /// Starts `host`, the stopped and damaged only member of its cluster, with
    /// `--force-new-cluster` if its error message advises that. Checks that it keeps what the
    /// message promised, and all its old files. Returns its last log index, or `None` if it has
    /// dropped entries.
    pub fn start_alone_as_advised(&mut self, host: usize) -> Option<u64> {
        let own = &self.hosts[host];
        let open = |accepts_loss| {
            let restart = Restart {
                me: own.rank,
                first_incarnation: 0,
                initial_members: &own.initial_members,
                is_last_member: false,
                accepts_loss,
            };
            Disk::open_repairing(|| Ok(own.files.clone()), &value_files(&own.files), restart)
        };
        let with_values = [own.files.list("log-"), own.files.list("values-")].concat();
        let said = match open(false) {
            Ok((_, recovered)) => {
                // Only damage to the very last write can be mistaken for a torn write, and the
                // member always reports that it dropped one.
                return recovered
                    .torn_write
                    .is_none()
                    .then(|| recovered.raft_state.log.last_index());
            }
            Err(StartupFailure::LostOnlyCopy { intact, .. }) => intact,
            Err(other) => panic!("a lone member names no way to start it: {other:?}"),
        };
        let directory = match open(true) {
            Ok((disk, recovered)) => {
                force_new_cluster_from_disk(disk, recovered, own.id, said) + "/"
            }
            Err(refusal) => {
                assert!(said.index == 0, "the advised command fails: {refusal:?}");
                String::new()
            }
        };
        let names = own.files.clone().names().expect("the disk works");
        let is_kept = |name: &String| names.contains(&format!("{directory}{name}"));
        assert!(with_values.iter().all(is_kept), "a recovery deletes the old files");
        self.count("lone members that give up entries");
        None
    }
}

/// Carries out `--force-new-cluster`. Returns the directory with the old files.
fn force_new_cluster_from_disk(
    mut disk: Disk<SharedFiles>,
    mut recovered: RecoveredState,
    id: u64,
    said: IntactPrefix,
) -> String {
    assert!(said.index > 0, "an empty store replaces a damaged one");
    let whole = recovery::with_whole_log(recovered.state.clone(), recovered.raft_state.log.clone());
    let keys = &whole.state.keys;
    let is_as_said = keys.count() == said.keys && keys.revision() == said.revision;
    assert!(is_as_said, "a recovery keeps something else than {said:?}");
    let alone = recovery::single_member_snapshot(whole, id, recovered.raft_state.term)
        .expect("it is a member");
    let kept_in = recovery::start_from(alone, &mut disk, &mut recovered).expect("the disk works");
    kept_in.expect("a recovery keeps no old files")
}
