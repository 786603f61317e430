//! Damages the logs and the state files of members, which must recover without an operator (rules
//! R67 and R68). The judge notices if that loses a committed entry.

use laconic_campaign::{BadPage, SharedFiles};
use laconic_mvcc::api::PutRequest;
use laconic_mvcc::node::Node;
use laconic_raft::Micros;
use laconic_wal::Files;
use laconic_wal::names::{SNAPSHOT, TERM};

use crate::cluster::Cluster;

/// The time allowed for members with damaged logs to repair them one after the other, and to elect
/// a leader.
const RECOVERY_TIME: Micros = Micros::from_seconds(40);
const SHORT_DOWNTIME: Micros = Micros::from_millis(100);

/// Replaces the content of a file for good, even on a disk that is full or failing.
fn overwrite_file(files: &SharedFiles, name: &str, content: Option<&[u8]>) {
    let mut disk = files.disk();
    let was_full = std::mem::replace(&mut disk.is_full, false);
    let stored = match content {
        None => disk.remove(name),
        Some(content) => disk
            .create(name, 0)
            .and_then(|()| disk.write(name, 0, content))
            .and_then(|()| disk.sync(name)),
    };
    stored.and_then(|()| disk.sync_folder()).expect("the file exists");
    disk.is_full = was_full;
}

fn content_of(files: &SharedFiles, name: &str) -> Vec<u8> {
    files.disk().read_pages(name).expect("the file exists").content
}

/// The length of a file without the zeros at its end, and at least 1.
pub fn used_bytes(files: &SharedFiles, name: &str) -> usize {
    content_of(files, name).iter().rposition(|byte| *byte != 0).map_or(1, |last| last + 1)
}

/// A value that is unique in a run, so that its log entry can be found in the files.
fn marker(number: usize) -> Vec<u8> {
    format!("marker {number}. ").repeat(8).into_bytes()
}

impl Cluster {
    /// The files that a start of the running `host` would read.
    pub fn files_read_at_startup(&mut self, host: usize) -> Vec<String> {
        let (first, last) = self.process(host).disk.segments();
        let files = &self.hosts[host].files;
        // Another thread may just have written a snapshot that replaces the first segments.
        let first = SNAPSHOT.numbers(&files.list("")).pop().map_or(first, |it| it.max(first));
        let mut names = Vec::from_iter((first..=last).map(|number| format!("log-{number:08}")));
        names.extend(["snapshot-", "state-", TERM].iter().flat_map(|kind| files.list(kind)));
        names
    }

    /// Stops `host` for the time `down`, and damages one bit or one page of a file that it reads at
    /// startup. The member must recover without losing data.
    pub fn damage_page_at_rest(&mut self, host: usize, down: Micros) {
        // Do nothing while a log write is in progress. The crash could tear that write too, and
        // more than one page would be damaged.
        let log_free_at = self.process(host).log_free_at;
        if self.now <= log_free_at {
            return;
        }
        let names = self.files_read_at_startup(host);
        self.crash(host, false, down);
        let files = self.hosts[host].files.clone();
        let name = self.random.pick(&names).expect("a member has files");
        let mut content = content_of(&files, name);
        let reach = if self.one_in(8) { content.len() } else { used_bytes(&files, name) };
        let at = self.random.below(reach as u64) as usize;
        if let Some(byte) = content.get_mut(at).filter(|_| self.one_in(2)) {
            *byte ^= 1 << self.random.below(8);
            overwrite_file(&files, name, Some(&content));
            self.log_event(host, format_args!("has a flipped bit at byte {at} of {name}"));
        } else {
            self.corrupt_page(host, name, at);
        }
    }

    /// Corrupts, in a random way, the page that holds byte `at` of the file `name` of `host`.
    pub fn corrupt_page(&mut self, host: usize, name: &str, at: usize) {
        let how = *self.random.pick(&BadPage::ALL).expect("there are some");
        self.hosts[host].files.disk().spoil(name, at, how);
        self.log_event(host, format_args!("has a bad page at byte {at} of {name}: {how:?}"));
    }

    /// Stops a member for the time `down`, and destroys some or all of the files that it reads at
    /// startup. A run always picks the same member, and the others remain a quorum, so a copy of
    /// all data survives.
    pub fn destroy_files(&mut self, suggested: usize, down: Micros) {
        let host = self.damaged_host.unwrap_or(suggested);
        let has_spare_voter =
            self.configuration().voters.len() >= 3 && self.host_being_removed.is_none();
        if !has_spare_voter || self.incarnation(host).is_none() {
            return;
        }
        self.damaged_host = Some(host);
        self.judge.expects_damage = true;
        let names = self.files_read_at_startup(host);
        let loses_power = self.one_in(2);
        self.crash(host, loses_power, down);
        let files = self.hosts[host].files.clone();
        let chosen = match self.random.below(8) {
            0 => files.list(""),
            1 | 2 => Vec::from_iter(files.list("log-").pop()),
            _ => Vec::from_iter(self.random.pick(&names).cloned()),
        };
        for name in chosen.iter().filter(|name| files.list(name).contains(name)) {
            self.destroy(host, name);
        }
    }

    /// Deletes or shortens a file, or spoils up to 16 pages in a row.
    pub fn destroy(&mut self, host: usize, name: &str) {
        let files = self.hosts[host].files.clone();
        let content = content_of(&files, name);
        let at = self.random.below(used_bytes(&files, name) as u64) as usize;
        let how = self.random.below(3);
        match how {
            0 => overwrite_file(&files, name, None),
            1 => overwrite_file(&files, name, Some(&content[..at])),
            _ => {
                for page in 0..1 << self.random.below(5) {
                    self.corrupt_page(host, name, at + page * self.setup.page_bytes);
                }
            }
        }
        self.log_event(host, format_args!("has damage of kind {how} at byte {at} of {name}"));
        self.count("files destroyed");
    }

    /// Reads all values of the damaged member, so that it repairs them before others are damaged.
    pub fn read_damaged_values(&mut self) {
        if let Some(host) = self.damaged_host.filter(|host| self.incarnation(*host).is_some()) {
            self.node(host).state().keys.versions().for_each(drop);
            self.input(host, |_, _| {});
        }
    }

    /// Overwrites the log entry with the marker value `number` on the stopped `host`, so that the
    /// log's parity cannot restore it.
    pub fn destroy_marker(&mut self, host: usize, number: usize) {
        let files = self.hosts[host].files.clone();
        let marker = marker(number);
        for name in files.list("log-") {
            let mut content = content_of(&files, &name);
            if let Some(at) = content.windows(marker.len()).position(|part| part == marker) {
                content[at..at + marker.len()].fill(b'?');
                // Corrupt the parity too, which has the same effect as a second bad page.
                let page = self.setup.page_bytes;
                content[page..3 * page].iter_mut().for_each(|byte| *byte = !*byte);
                overwrite_file(&files, &name, Some(&content));
            }
        }
    }

    /// Puts `count` marker values, which are unique and can be found in the files. Snapshots are
    /// turned off so that they stay in each member's log. Waits until all members have synced them.
    pub fn put_markers(&mut self, count: usize) {
        self.setup.settings.snapshot_entries = u64::MAX;
        for host in self.running() {
            self.crash(host, false, SHORT_DOWNTIME);
        }
        self.wait_for_recovery();
        let host = self.leader().expect("a healthy cluster has a leader");
        for number in 0..count {
            let key = format!("m{number}").into();
            let put = PutRequest { key, value: marker(number).into(), ..PutRequest::default() };
            self.must_put(host, [put].into_iter());
            // Wait so that each marker is written in a separate batch, even by a follower that
            // delays its fsyncs.
            self.run_for(Node::LONGEST_NOTICE_DELAY + Micros::from_millis(300));
        }
        self.judge.expects_damage = true;
    }

    /// Waits until all members run, follow a leader, and have applied all that was committed.
    pub fn wait_for_recovery(&mut self) {
        let has_recovered = |cluster: &Cluster| {
            let Some(leader) = cluster.leader() else { return false };
            let last = cluster.node(leader).raft().log().last_index();
            cluster.hosts.iter().filter(|host| !host.is_retired).all(|host| {
                host.process.as_ref().is_some_and(|process| {
                    process.node.raft().loss().is_none() && process.node.state().index == last
                })
            })
        };
        assert!(self.run_until(RECOVERY_TIME, has_recovered), "damaged members never recover");
    }
}

/// Stops all members at once, and damages each in another place. They must lose nothing, although
/// none of them can lead, and although their disks fail during the repair.
pub fn check(cluster: &mut Cluster) {
    let hosts = cluster.running();
    if hosts.len() < 2 || !cluster.one_in(3) {
        return;
    }
    cluster.count("clusters damaged at once");
    cluster.put_markers(2 * hosts.len() + 2);
    let commit = cluster.judge.commit();
    // With at least three voters, one member may lose more: two others can repair each other's
    // logs, and then form a quorum without it.
    let worst = cluster.any_running().filter(|_| cluster.configuration().voters.len() >= 3);
    let shift = cluster.random.below(hosts.len() as u64) as usize;
    for (place, &host) in hosts.iter().enumerate() {
        let names = cluster.files_read_at_startup(host);
        let down = cluster.random_time_up_to_double(SHORT_DOWNTIME);
        cluster.crash(host, true, down);
        if worst == Some(host) {
            cluster.damaged_host = worst;
            let name = cluster.random.pick(&names).expect("a member has files");
            cluster.destroy(host, name);
        } else {
            cluster.destroy_marker(host, 2 * ((place + shift) % hosts.len()) + 1);
        }
    }
    cluster.flaky_until = cluster.now + Micros::from_seconds(2);
    cluster.run_for(Micros::from_seconds(2));
    for host in &cluster.hosts {
        host.files.fail_after(u64::MAX);
    }
    cluster.wait_for_recovery();
    cluster.read_damaged_values();
    cluster.run_for(Micros::from_seconds(4));
    assert!(cluster.judge.commit() > commit, "a recovered cluster commits nothing");
    cluster.check_files_are_whole();
    for host in hosts {
        cluster.check_directory(host, 200, 0);
    }
}
