//! Disk and machine failures on simulated disks with the real page size of 4 KiB (rules R78 to
//! R82).
//!
//! Each failure is timed to do the most harm. Only a bare majority has the last writes, one member
//! of that majority loses them, and the others of that majority restart last. The checker (`judge`)
//! notices if a committed entry is lost.

use laconic_campaign::random_stream::RandomStream;
use laconic_campaign::{Disk, SharedFiles};
use laconic_mvcc::api::{MemberInfo, PutRequest};
use laconic_mvcc::command::Write;
use laconic_mvcc::node::{Node, Settings};
use laconic_raft::Micros;
use laconic_wal::PAGE_BYTES;

use crate::cluster::{Cluster, Setup};
use crate::damage::used_bytes;
use crate::process::RESTART_AFTER;
use crate::quota;
use crate::workload::{get, put, put_of};

const SHORT_DELAY: Micros = Micros::from_millis(20);
const SECOND: Micros = Micros::from_seconds(1);
/// A downtime so long that the member stays down until the scenario restarts it explicitly.
pub const UNTIL_RESTARTED: Micros = Micros::from_seconds(100_000);
/// The possible delays, in seconds, with which the members that hold the last writes restart after
/// the other members.
const NO_RESTART_DELAY: &[u64] = &[0];
const SHORT_RESTART_DELAYS: &[u64] = &[0, 6];
const ANY_RESTART_DELAYS: &[u64] = &[0, 6, 20];

/// The role of each host in one failure scenario.
pub struct Roles {
    /// The host that receives the last writes and then suffers the failure.
    pub victim: usize,
    /// The other hosts that hold the last writes. With the victim, they are a bare majority.
    pub up_to_date_hosts: Vec<usize>,
    /// The remaining hosts, a minority that may lack the last writes.
    pub lagging_hosts: Vec<usize>,
}

impl Cluster {
    /// Creates a running cluster of `founders` members, whose disks have the real page size.
    pub fn on_real_pages(seed: u64, founders: u64, snapshot_entries: u64) -> Cluster {
        let settings = Settings { snapshot_entries, ..Settings::new(SECOND) };
        let setup = Setup { page_bytes: PAGE_BYTES, ..Setup::calm(founders, settings) };
        let mut cluster = Cluster::new(seed, setup);
        cluster.judge.expects_damage = true;
        cluster.repeat(SECOND, Micros::NEVER, Cluster::continue_changes);
        cluster
    }

    /// Adds one member after the other, until there are three.
    fn grow_to_three_members(&mut self) {
        for id in [2, 3] {
            self.must_write(0, Write::AddMember(MemberInfo { id, ..MemberInfo::default() }));
            let has_joined = |it: &Cluster| {
                let have_started = it.judge.members.current().all(|(_, one)| one.has_started());
                have_started && it.configuration().voters.len() as u64 == id
            };
            assert!(self.run_until(Micros::from_seconds(30), has_joined), "a member never joins");
        }
        self.count("clusters grown from one member");
    }

    /// Assigns the hosts' roles at random. The leader is always among those that get the last
    /// writes.
    pub fn roles(&mut self) -> Roles {
        self.wait_for_recovery();
        self.run_for(SECOND);
        let leader = self.leader().expect("a healthy cluster has a leader");
        let mut up_to_date_hosts = self.running();
        up_to_date_hosts.sort_by_cached_key(|host| (*host != leader, self.random.below(u64::MAX)));
        let lagging_hosts = up_to_date_hosts.split_off(up_to_date_hosts.len() / 2 + 1);
        let victim =
            up_to_date_hosts.remove(self.random.below(up_to_date_hosts.len() as u64) as usize);
        Roles { victim, up_to_date_hosts, lagging_hosts }
    }

    /// A random value size. The value may share a disk page with others, fill about one page, or
    /// need several.
    fn random_value_size(&mut self) -> u64 {
        let most = *self.random.pick(&[200, 200, 200, 5_000, 20_000]).expect("there are some");
        self.random.below(most)
    }

    /// Makes some writes, each in a batch of its own.
    fn write_some(&mut self) {
        for _ in 0..=self.random.below(8) {
            let leader = self.leader().expect("a healthy cluster has a leader");
            let key = format!("k{}", self.judge.commit()).into();
            let value = vec![self.random.below(3) as u8; self.random_value_size() as usize].into();
            self.must_put(leader, [PutRequest { key, value, ..PutRequest::default() }].into_iter());
            self.run_for(SHORT_DELAY);
        }
    }

    /// Cuts the power of each of `hosts` that is running.
    pub fn cut_power_of(&mut self, hosts: &[usize]) {
        for &host in hosts {
            self.crash(host, true, UNTIL_RESTARTED);
        }
    }

    /// Makes writes that only a bare majority gets, or that the others get late (rule R75).
    fn write_to_bare_majority(&mut self, roles: &Roles) {
        if self.one_in(2) {
            self.cut_power_of(&roles.lagging_hosts);
        }
        self.write_some();
    }

    /// Restarts the members that are down, in random order. The `up_to_date_hosts`, which hold the
    /// last writes, start after a delay drawn from `delays` (in seconds).
    fn restart_stopped_members(&mut self, roles: &Roles, delays: &[u64]) {
        let delay = Micros::from_seconds(*self.random.pick(delays).expect("there are some"));
        for host in 0..self.hosts.len() {
            let late = if roles.up_to_date_hosts.contains(&host) { delay } else { Micros(0) };
            let at = self.now + late + Micros(self.random.below(RESTART_AFTER.0));
            self.at(at, move |cluster| cluster.start(host));
        }
        self.run_for(delay + RESTART_AFTER);
    }

    pub fn copy_of_disk(&self, host: usize) -> Disk {
        self.hosts[host].files.disk().clone()
    }

    /// Replaces the data directory of the stopped `host` with `copy`.
    pub fn roll_back(&mut self, host: usize, copy: Disk) {
        self.log_event(host, format_args!("is rolled back"));
        self.hosts[host].was_rolled_back = true;
        *self.hosts[host].files.disk() = copy;
    }

    /// The last segment of `host`, and the offset of its last byte.
    pub fn end_of_log(&self, host: usize) -> (String, usize) {
        let files = &self.hosts[host].files;
        let name = files.list("log-").pop().expect("a member has a log");
        let at = used_bytes(files, &name) - 1;
        (name, at)
    }

    /// Crashes all members, and gives each one corrupt or stale disk page. For the victim, that is
    /// often the last page of its log.
    fn bad_pages(&mut self, roles: &Roles) {
        let mut earlier = Vec::from_iter((0..self.hosts.len()).map(|it| self.copy_of_disk(it)));
        self.write_to_bare_majority(roles);
        for host in self.running() {
            let names = self.files_read_at_startup(host);
            let log_free_at = self.process(host).log_free_at;
            self.cut_power_of(&[host]);
            if self.now <= log_free_at {
                // The power loss may have ruined a page already.
                continue;
            }
            let (mut name, mut at) = self.end_of_log(host);
            if host != roles.victim || self.one_in(2) {
                name.clone_from(self.random.pick(&names).expect("a member has files"));
                let used = used_bytes(&self.hosts[host].files, &name);
                at = self.random.below((used + PAGE_BYTES / 2) as u64) as usize;
            }
            if self.one_in(4) {
                self.log_event(host, format_args!("has a stale page at byte {at} of {name}"));
                self.hosts[host].files.disk().make_stale(&name, at, &mut earlier[host]);
            } else {
                self.corrupt_page(host, &name, at);
            }
        }
        self.restart_stopped_members(roles, ANY_RESTART_DELAYS);
        self.count("crashes with a bad page at each member");
    }

    /// The power fails during a write, and the largest minority does not come back.
    fn power_loss_during_write(&mut self, roles: &Roles) {
        self.write_some();
        let size = self.random_value_size();
        self.ask(roles.victim, put_of(size));
        let span = self.random_time_up_to_double(self.setup.sync);
        self.run_for(span);
        self.cut_power_of(&self.running());
        let others = if self.one_in(2) { &roles.up_to_date_hosts } else { &roles.lagging_hosts };
        for &host in others.iter().chain([&roles.victim]) {
            self.start(host);
        }
        self.run_until(Micros::from_seconds(20), |it| it.leader().is_some());
        let serves = self.leader().is_some_and(|leader| self.call(leader, put()).is_ok());
        assert!(serves, "an ordinary crash needs an operator");
        self.restart_stopped_members(roles, NO_RESTART_DELAY);
        self.count("power losses during a write");
    }

    /// Crashes all members, and destroys more pages at the end of the victim's log than the log's
    /// parity can restore.
    fn destroy_log_tail(&mut self, roles: &Roles) {
        self.write_to_bare_majority(roles);
        self.cut_power_of(&self.running());
        let (name, end) = self.end_of_log(roles.victim);
        for page in 0..2 + self.random.below(3) as usize {
            self.corrupt_page(roles.victim, &name, end.saturating_sub(page * PAGE_BYTES));
        }
        self.restart_stopped_members(roles, SHORT_RESTART_DELAYS);
        self.count("logs without their last pages");
    }

    /// The victim's disk reports its last writes as synced, but loses them. Nothing in its data
    /// directory reveals the loss.
    fn lost_writes(&mut self, roles: &Roles) {
        let synced = self.copy_of_disk(roles.victim);
        self.write_to_bare_majority(roles);
        let crashing = if self.one_in(2) { self.running() } else { vec![roles.victim] };
        self.cut_power_of(&crashing);
        self.roll_back(roles.victim, synced);
        self.restart_stopped_members(roles, NO_RESTART_DELAY);
        self.count("lost writes");
    }

    /// Restarts the victim with a data directory from before its last start, or with an empty one.
    fn old_directory(&mut self, roles: &Roles) {
        let mut copy = self.copy_of_disk(roles.victim);
        // Use an empty directory only if the cluster began with several members. Only such a
        // founding member starts from an empty directory without asking the cluster first.
        if self.setup.members > 1 && self.one_in(2) {
            copy = SharedFiles::new(0).disk().clone();
        }
        self.crash(roles.victim, false, SHORT_DELAY);
        self.wait_for_recovery();
        self.run_for(SECOND);
        self.cut_power_of(&roles.lagging_hosts);
        self.run_until(Micros::from_seconds(20), |it| it.leader().is_some());
        self.write_some();
        self.cut_power_of(&self.running());
        self.roll_back(roles.victim, copy);
        for _ in 0..self.random.below(4) {
            self.start(roles.victim);
            self.run_for(SECOND + SECOND);
            self.crash(roles.victim, false, UNTIL_RESTARTED);
        }
        if self.one_in(2) {
            self.start(roles.victim);
            self.run_for(SECOND + SECOND);
        }
        self.restart_stopped_members(roles, ANY_RESTART_DELAYS);
        self.count("old folders");
    }

    /// Stops all members and upgrades the victim, whose next start moves its files out of a
    /// directory that also holds other programs' files.
    fn upgrade(&mut self, roles: &Roles) {
        self.write_to_bare_majority(roles);
        let names = self.files_read_at_startup(roles.victim);
        let log_free_at = self.process(roles.victim).log_free_at;
        let is_writing = self.now <= log_free_at;
        self.cut_power_of(&self.running());
        // A power loss during a write may have ruined a page already.
        if !is_writing && self.one_in(2) {
            let name = self.random.pick(&names).expect("a member has files");
            self.corrupt_page(roles.victim, name, 0);
        }
        self.convert_directory(roles.victim);
        self.restart_stopped_members(roles, ANY_RESTART_DELAYS);
    }

    /// Moves the victim's data directory away while it runs, and puts the directory back for its
    /// next start.
    fn lost_directory(&mut self, roles: &Roles) {
        let victim = roles.victim;
        self.write_some();
        self.run_for(SECOND);
        let log_end = self.process(victim).synced_log_end.index;
        self.input(victim, Node::on_directory_lost);
        let refusal = self.input(victim, |node, now| node.write(now, Write::Compact(1)));
        assert!(self.node(victim).waiting_requests() == 0, "request {refusal} is not refused");
        let is_alone = self.hosts.len() == 1;
        if !is_alone {
            self.ask(roles.lagging_hosts[0], put());
            let has_other_leader = |it: &Cluster| it.leader().is_some_and(|host| host != victim);
            assert!(self.run_until(Micros::from_seconds(20), has_other_leader), "it keeps leading");
            self.write_some();
        }
        let is_unchanged = self.process(victim).synced_log_end.index == log_end;
        assert!(is_unchanged, "a lost directory takes a write");
        // The others must have everything, also if the victim was in the bare majority before.
        self.cut_power_of(&self.running());
        self.restart_stopped_members(roles, NO_RESTART_DELAY);
        self.count("lost folders");
    }

    /// Destroys a file of a single-member cluster. The operator then follows the advice in the
    /// member's error message.
    fn destroy_file_of_only_member(&mut self) {
        self.write_some();
        let names = self.files_read_at_startup(0);
        self.cut_power_of(&[0]);
        let name = self.random.pick(&names).expect("a member has files");
        self.destroy(0, name);
        let kept = self.start_alone_as_advised(0);
        assert!(kept.is_none_or(|index| index >= self.judge.commit()), "a loss is silent");
    }

    fn run_failure_scenarios(&mut self) {
        self.wait_for_recovery();
        self.write_some();
        if self.setup.members == 1 && self.one_in(2) {
            self.grow_to_three_members();
        }
        let is_alone = self.hosts.len() == 1;
        let accidents: [fn(&mut Cluster, &Roles); 7] = [
            Cluster::upgrade,
            Cluster::lost_directory,
            Cluster::bad_pages,
            Cluster::power_loss_during_write,
            Cluster::destroy_log_tail,
            Cluster::lost_writes,
            Cluster::old_directory,
        ];
        let survivable = if is_alone { &accidents[..4] } else { &accidents[..] };
        for _ in 0..2 {
            let roles = self.roles();
            let accident = self.random.pick(survivable).expect("there are some");
            accident(self, &roles);
            self.wait_for_recovery();
            for host in self.running() {
                let serves = self.call(host, get()).is_ok();
                assert!(serves, "a member does not serve after an accident");
                // Reading all values makes this member repair the damaged ones, before the next
                // failure destroys other members' copies.
                self.node(host).state().keys.versions().for_each(drop);
            }
        }
        if is_alone { self.destroy_file_of_only_member() } else { quota::check(self) }
    }
}

/// Replaces `cluster` with a new one, and runs the failure scenarios on it. The event log and the
/// counters carry over.
pub fn check(cluster: &mut Cluster, seed: u64) {
    let mut random = RandomStream::new(seed, "accidents", 0);
    let founders = *random.pick(&[1, 1, 1, 3, 3, 3, 5]).expect("there are some");
    let snapshot_entries = *random.pick(&[6, 1_000]).expect("there are some");
    let old = std::mem::replace(cluster, Cluster::on_real_pages(seed, founders, snapshot_entries));
    cluster.counts = old.counts;
    cluster.event_log = old.event_log.map(|story| story + "A new cluster has accidents.\n");
    cluster.run_failure_scenarios();
}
