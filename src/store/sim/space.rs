//! Checks that a member's disk and memory usage stay proportional to its live data (rules R65 and
//! R66).

use laconic_mvcc::api::*;
use laconic_mvcc::command::Write;
use laconic_raft::Micros;
use laconic_wal::Volume;

use crate::cluster::Cluster;
use crate::judge::Call;
use crate::process::SEGMENT_BYTES;

/// The disk space that a member may use on top of its proportional share: the server's 40 MiB,
/// scaled down for the simulator.
const SLACK_BYTES: u64 = 40 * SEGMENT_BYTES as u64;
/// The largest normal size of a file of values that garbage collection has copied, including the
/// last value, which overfills it.
const LARGEST_USUAL_FILE_BYTES: u64 = 17 * SEGMENT_BYTES as u64;
/// The server's cache of values.
const CACHE_BYTES: usize = 4 * SEGMENT_BYTES;
/// The number of transactions that fill the store once, with a few times `SLACK_BYTES`. Each
/// transaction writes one key of every group.
const BATCHES: u8 = 12;
const GROUPS: u8 = 8;
const VALUE_BYTES: usize = 4_000;
/// The time in which a member applies and syncs a write, and cleans up after it.
const SETTLING_TIME: Micros = Micros::from_seconds(4);

fn key(group: u8, batch: u8) -> Bytes {
    vec![b's', group, batch].into()
}

impl Cluster {
    /// The size of all files of `host`.
    pub fn directory_bytes(&self, host: usize) -> u64 {
        let files = &self.hosts[host].files;
        files.list("").iter().flat_map(|name| files.size(name)).sum()
    }

    /// The disk space that `host` may use: `percent` of its store's size, plus `SLACK_BYTES`.
    fn allowed_bytes(&self, host: usize, percent: u64) -> u64 {
        self.node(host).state().size() * percent / 100 + SLACK_BYTES
    }

    /// Waits until `host` has collected its garbage, if it needs to. Its last write may have
    /// started a segment just after one collection, and the next collection starts only after a
    /// pause.
    pub fn wait_for_clean_up(&mut self, host: usize) {
        self.run_until(SETTLING_TIME, |it| it.directory_bytes(host) <= it.allowed_bytes(host, 200));
    }

    /// Checks that the data directory of `host` is no larger than `percent` of the store's size,
    /// plus `SLACK_BYTES` and `kept_bytes`.
    pub fn check_directory(&self, host: usize, percent: u64, kept_bytes: u64) {
        let store = self.node(host).state().size();
        let directory = self.directory_bytes(host);
        let files = &self.hosts[host].files;
        let with_size = |name: String| format!("{name} {}", files.size(&name).unwrap_or(0));
        assert!(
            directory <= self.allowed_bytes(host, percent) + kept_bytes,
            "a directory is too large for its store: {directory} bytes for {store}: {:?}",
            Vec::from_iter(files.list("").into_iter().map(with_size))
        );
    }

    /// The free disk space that garbage collection at `host` may need beyond the reserve file. One
    /// write can make a segment larger than any normal file, and half of that segment must then
    /// fit.
    fn extra_room(&self, host: usize) -> u64 {
        let files = &self.hosts[host].files;
        let largest = files.list("").iter().flat_map(|name| files.size(name)).max().unwrap_or(0);
        largest.saturating_sub(LARGEST_USUAL_FILE_BYTES) / 2
    }

    /// Makes a write at `host` that must succeed.
    pub fn must_write(&mut self, host: usize, write: Write) {
        let answer = self.call(host, Call::Write(write));
        assert!(answer.is_ok(), "a write fails in a healthy cluster: {answer:?}");
    }

    /// Makes a transaction of `puts` at `host`.
    pub fn must_put(&mut self, host: usize, puts: impl Iterator<Item = PutRequest>) {
        let success = puts.map(|put| Request::Put(put).into()).collect();
        let txn = Request::Txn(TxnRequest { success, ..TxnRequest::default() });
        self.must_write(host, Write::Keys(txn.into()));
    }

    /// Compacts all history.
    pub fn must_compact(&mut self, host: usize) {
        let latest = self.judge.model.latest();
        if latest.compacted < latest.revision {
            self.must_write(host, Write::Compact(latest.revision));
        }
    }

    /// Defragments `host`, and returns its answer.
    pub fn defragment(&mut self, host: usize) -> Result<(), laconic_mvcc::Error> {
        self.input(host, |node, _| node.defragment());
        let result = |cluster: &Cluster| cluster.node(host).defragmentation_result();
        self.run_until(Micros::from_seconds(30), |cluster| result(cluster).is_some());
        result(self).expect("a defragmentation never ends")
    }

    fn fill_groups(&mut self, host: usize, byte: u8) {
        let value = Bytes::from(vec![byte; VALUE_BYTES]);
        for batch in 0..BATCHES {
            let put = |group| PutRequest {
                key: key(group, batch),
                value: value.clone(),
                ..PutRequest::default()
            };
            self.must_put(host, (0..GROUPS).map(put));
        }
    }

    /// Touches a few groups with `ignore_value`, which must not pull their values into memory.
    fn check_memory(&mut self, host: usize) {
        let keys = (0..BATCHES / 2).flat_map(|batch| (0..3).map(move |group| key(group, batch)));
        let put = |key| PutRequest { key, ignore_value: true, ..PutRequest::default() };
        self.must_put(host, keys.map(put));
        let memory = self.node(host).state().keys.value_memory_bytes();
        let newest = usize::from(GROUPS) * VALUE_BYTES;
        assert!(memory <= CACHE_BYTES + newest, "values take {memory} bytes of memory");
    }

    /// Deletes most keys or all, and compacts at that very revision.
    fn delete_groups(&mut self, host: usize) {
        let first = [0, 1, 3][self.random.below(3) as usize];
        let deletion =
            DeleteRangeRequest { key: key(first, 0), range_end: "t".into(), prev_kv: false };
        self.must_write(host, Write::Keys(Request::DeleteRange(deletion).into()));
        self.must_compact(host);
        self.run_for(SETTLING_TIME);
    }
}

/// Creates much garbage, sometimes while a backup is stalled or the disk is nearly full. All
/// members must free the space by themselves, and then become idle.
pub fn check(cluster: &mut Cluster) {
    let host = cluster.any_running().expect("a member runs");
    cluster.fill_groups(host, 1);
    cluster.run_for(Micros::from_seconds(1));
    cluster.check_memory(host);

    let mut backup = None;
    let mut kept_bytes = 0;
    if cluster.one_in(4) {
        cluster.count("stopped backups");
        backup = Some(cluster.node(host).snapshot().pin());
        // Garbage collection copies live values from mostly empty files to a new file, and the
        // stalled backup may keep that file too.
        kept_bytes = cluster.directory_bytes(host) * 3 / 2;
        for byte in 2..5 {
            cluster.fill_groups(host, byte);
            cluster.must_compact(host);
        }
    } else if cluster.one_in(2) {
        cluster.count("nearly full disks");
        cluster.run_for(Micros::from_seconds(2));
        let free = cluster.random.below(3 * SEGMENT_BYTES as u64) + cluster.extra_room(host);
        cluster.hosts[host].files.set_capacity(cluster.directory_bytes(host) + free);
    }
    let errors = cluster.count_of("disk errors");
    cluster.delete_groups(host);
    assert_eq!(cluster.count_of("disk errors"), errors, "a clean-up fills the disk");
    for other in cluster.running() {
        cluster.check_directory(other, 200, if other == host { kept_bytes } else { 0 });
    }
    let saves = cluster.count_of("saves begun");
    cluster.run_for(SETTLING_TIME);
    assert_eq!(cluster.count_of("saves begun"), saves, "an idle member keeps saving snapshots");

    if let Some(backup) = backup {
        let is_whole = backup.state.keys.versions().all(|version| version.is_ok());
        assert!(is_whole, "a file is removed under a backup");
    }
    assert_eq!(cluster.defragment(host), Ok(()), "a defragmentation fails");
    cluster.check_directory(host, 120, 0);
    cluster.hosts[host].files.set_capacity(u64::MAX);
}
