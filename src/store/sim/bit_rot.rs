//! Damages stored values on several members, and checks that they are repaired (rule R61).

use laconic_mvcc::Error;
use laconic_mvcc::api::*;
use laconic_mvcc::command::Write;
use laconic_raft::Micros;
use laconic_wal::Files;

use crate::cluster::Cluster;
use crate::judge::Call;
use crate::process::SEGMENT_BYTES;

const KEYS: [&str; 4] = ["r1", "r2", "r3", "r4"];
/// The time for restarts, for repairs, and for saving them.
const SETTLING_TIME: Micros = Micros::from_seconds(8);

/// The value for `key`. It is unique in a run, so that it can be found in the members' files.
fn value_of(key: &str) -> Bytes {
    format!("the value of {key}. ").repeat(40).into()
}

pub fn get(key: &str) -> Request {
    Request::Range(RangeRequest { key: key.to_owned().into(), ..RangeRequest::default() })
}

/// A put that keeps the value, and returns it.
pub fn touch(key: &str) -> Write {
    let key = key.to_owned().into();
    let put = PutRequest { key, ignore_value: true, prev_kv: true, ..PutRequest::default() };
    Write::Keys(Request::Put(put).into())
}

/// A transaction that replaces the value of `key` if comparing it with the key's original value
/// gives `result`.
pub fn replace_if(key: &str, result: i32) -> Write {
    let value = value_of(key);
    let key = Bytes::from(key.to_owned());
    let target = compare_target::VALUE;
    let compare = vec![Compare { key: key.clone(), target, result, value, ..Compare::default() }];
    let put = Request::Put(PutRequest { key, value: "next".into(), ..PutRequest::default() });
    let txn = TxnRequest { compare, success: vec![put.into()], failure: Vec::new() };
    Write::Keys(Request::Txn(txn).into())
}

impl Cluster {
    /// Puts the [`KEYS`].
    pub fn put_marked_values(&mut self, host: usize) {
        for key in KEYS {
            let put = PutRequest { key: key.into(), value: value_of(key), ..PutRequest::default() };
            self.must_put(host, [put].into_iter());
        }
    }

    /// Puts the [`KEYS`]. Afterwards no member has them in memory, or in its log.
    pub fn store_cold_values(&mut self) {
        let host = self.leader().expect("a healthy cluster has a leader");
        self.put_marked_values(host);
        // Each of these values is larger than a log segment and than the cache, so it starts a new
        // segment and evicts the earlier values.
        for _ in 0..2 {
            self.run_for(Micros::from_seconds(1));
            let value = vec![b'f'; 17 * SEGMENT_BYTES].into();
            let put = PutRequest { key: "filler".into(), value, ..PutRequest::default() };
            self.must_put(host, [put].into_iter());
        }
        self.run_for(Micros::from_seconds(1));
        let filler = DeleteRangeRequest { key: "filler".into(), ..DeleteRangeRequest::default() };
        self.must_write(host, Write::Keys(Request::DeleteRange(filler).into()));
        self.must_compact(host);
        self.run_for(Micros::from_seconds(2));
        for host in self.running() {
            assert_eq!(self.defragment(host), Ok(()), "a defragmentation fails");
        }
        self.judge.expects_damage = true;
    }

    /// The file of `host` that holds the original value of `key`, and the value's offset in that
    /// file.
    fn find_value(&self, host: usize, key: &str) -> Option<(String, usize)> {
        let mut files = self.hosts[host].files.clone();
        let value = value_of(key);
        let names = files.list("log-").into_iter().chain(files.list("values-"));
        names.into_iter().find_map(|name| {
            let at = memchr::memmem::find(&files.read(&name).ok()?, &value)?;
            Some((name, at))
        })
    }

    /// Flips a bit of the first value of `key` on the disk of `host`.
    pub fn flip_value(&mut self, host: usize, key: &str) {
        let Some((name, at)) = self.find_value(host, key) else { return };
        let offset = self.random.below(value_of(key).len() as u64) as usize;
        let flipped = value_of(key)[offset] ^ 1 << self.random.below(8);
        let mut files = self.hosts[host].files.clone();
        files.write(&name, at + offset, &[flipped]).and_then(|()| files.sync(&name)).expect("room");
        self.count("damaged values");
    }

    /// Deletes or shortens the file of `host` that has the first value of `key`.
    pub fn lose_file(&mut self, host: usize, key: &str) {
        let Some((name, at)) = self.find_value(host, key) else { return };
        let mut files = self.hosts[host].files.clone();
        let content = files.read(&name).expect("the file exists");
        files.remove(&name).expect("the file exists");
        if self.one_in(2) {
            let shortened =
                files.create(&name, 0).and_then(|()| files.write(&name, 0, &content[..at]));
            shortened.and_then(|()| files.sync(&name)).expect("room");
        }
        files.sync_folder().expect("the disk works");
        self.count("lost files of values");
    }

    /// Damages several members, but leaves a good copy of each value.
    fn damage_values(&mut self) {
        let hosts = self.running();
        let loses_files = self.one_in(3);
        let mut keeper = self.any_running();
        for key in KEYS {
            // Losing a file also loses other keys' values. So if files are lost, the same member
            // keeps the good copy of every value.
            if !loses_files {
                keeper = self.any_running();
            }
            for &host in hosts.iter().filter(|host| Some(**host) != keeper) {
                if loses_files && self.one_in(3) {
                    self.lose_file(host, key);
                } else if self.one_in(2) {
                    self.flip_value(host, key);
                }
            }
        }
    }

    /// Requests that need the damaged values, while a member may restart or fall behind.
    fn use_damaged_values(&mut self) {
        let host = self.any_running().expect("a member runs");
        match self.random.below(4) {
            0 => self.crash(host, true, Micros::from_millis(200)),
            1 => self.hosts[host].apply_stalled_until = self.now + Micros::from_seconds(4),
            _ => {}
        }
        for key in KEYS {
            let call = match self.random.below(6) {
                0 => Call::Read(get(key)),
                1 => Call::Write(touch(key)),
                2 => Call::Write(replace_if(key, compare_result::EQUAL)),
                3 => Call::Write(replace_if(key, compare_result::LESS)),
                _ => continue,
            };
            let host = self.any_running().expect("a member runs");
            self.ask(host, call);
        }
        self.run_for(Micros::from_seconds(1));
        // After a compaction, a member that is behind needs values that the others have dropped.
        let revision = self.judge.model.latest().revision;
        let host = self.any_running().expect("a member runs");
        self.ask(host, Call::Write(Write::Compact(revision)));
        self.run_for(SETTLING_TIME);
    }

    /// Restarts the members one by one, with a scrub (the background check of stored values) that
    /// takes one second. No client reads the values, so only the scrub can find the damage.
    fn scrub_soon(&mut self) {
        self.setup.settings.scrub_period = Micros::from_seconds(1);
        for host in self.running() {
            self.crash(host, false, Micros::from_millis(100));
            self.run_for(Micros::from_millis(200));
        }
    }

    /// Checks that the files of each member have all its values, without help from the others.
    pub fn check_files_are_whole(&mut self) {
        for host in self.running() {
            let state = self.state_after_power_loss(host);
            let is_whole = state.keys.versions().all(|version| version.is_ok());
            assert!(is_whole, "damage is never repaired at member {}", self.hosts[host].rank.0);
        }
    }
}

/// Damages stored values, and checks that only values without any good copy are lost.
pub fn check(cluster: &mut Cluster) {
    cluster.store_cold_values();
    let hosts = cluster.running();
    if let [only] = hosts[..] {
        return check_alone(cluster, only);
    }
    cluster.damage_values();
    cluster.use_damaged_values();
    if cluster.one_in(4) {
        cluster.scrub_soon();
    } else {
        for &host in &hosts {
            // A reader asks again after a pause, and each attempt starts further repairs.
            for version in cluster.node(host).state().keys.versions() {
                drop(version);
            }
            cluster.input(host, |_, _| {});
        }
    }
    cluster.run_for(SETTLING_TIME);
    // An election can reveal that a member's data directory has diverged from the cluster's. The
    // operator has then removed that member (rule R80).
    for &host in hosts.iter().filter(|host| !cluster.hosts[**host].is_retired) {
        let applied = cluster.node(host).state().index;
        assert!(applied == cluster.judge.commit(), "damage keeps a member at index {applied}");
    }
    cluster.check_files_are_whole();
}

/// Without another member, only the damaged key fails, and only until it is replaced.
fn check_alone(cluster: &mut Cluster, host: usize) {
    let [damaged, sound, ..] = KEYS;
    cluster.flip_value(host, damaged);
    if cluster.one_in(2) {
        cluster.crash(host, true, Micros::from_millis(100));
        cluster.run_for(Micros::from_seconds(4));
    }
    let read = |cluster: &Cluster, key| cluster.node(host).state().read(&get(key)).err();
    assert_eq!(read(cluster, damaged), Some(Error::Repairing), "a damaged value is served");
    cluster.input(host, |_, _| {});
    cluster.run_for(Micros::from_seconds(2));
    assert_eq!(read(cluster, damaged), Some(Error::Unreadable), "a lost value is not named");
    assert_eq!(read(cluster, sound), None, "damage to one value fails another");
    cluster.must_write(host, replace_if(damaged, compare_result::EQUAL));
    cluster.must_compact(host);
    cluster.run_for(Micros::from_seconds(2));
    let is_whole = cluster.node(host).state().keys.lost_versions().is_empty();
    assert!(is_whole, "a replaced value stays lost");
    cluster.check_files_are_whole();
}
