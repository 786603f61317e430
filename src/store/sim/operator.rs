//! An operator who adds, promotes and removes members, and replaces machines that are lost.

use laconic_campaign::SharedFiles;
use laconic_mvcc::api::MemberInfo;
use laconic_mvcc::command::Write;
use laconic_raft::{Configuration, Micros};

use crate::cluster::{Cluster, Host};
use crate::judge::Call;

impl Cluster {
    /// The latest committed configuration.
    pub fn configuration(&self) -> Configuration {
        let first = || Configuration::first(self.setup.members as usize);
        self.judge.configuration.clone().unwrap_or_else(first)
    }

    pub fn start_new_members(&mut self) {
        let known = self.judge.members.clone();
        for (rank, member) in known.current() {
            if self.host_of(member.id).is_some() {
                continue;
            }
            if self.hosts.iter().any(|host| host.rank == rank) {
                self.count("ranks reused");
            }
            let host = self.hosts.len();
            let files = SharedFiles::new(self.random.below(u64::MAX));
            files.disk().set_page_bytes(self.setup.page_bytes);
            self.hosts.push(Host {
                id: member.id,
                rank,
                first_incarnation: known.slots[rank.rank()].first_incarnation,
                initial_members: known.clone(),
                files,
                clock_rate: 1_000 + self.setup.drift * self.random.below(3) / 2,
                process: None,
                is_retired: false,
                paused_until: self.now,
                stalled_until: self.now,
                apply_stalled_until: self.now,
                extra_network_delay: Micros(0),
                install_time: Micros(0),
                sync_delay: Micros(0),
                measured_disk: None,
                sent_bytes: Default::default(),
                was_rolled_back: false,
                starts: 0,
                powered_off_until: Micros(0),
                history_file: Vec::new(),
                synced_history_bytes: 0,
            });
            self.at(self.now, move |cluster| cluster.start(host));
        }
    }

    /// Begins a random change.
    pub fn change_members(&mut self) {
        let Some(host) = self.any_running() else { return };
        let members = self.judge.members.clone();
        let learner = members.current().find(|(_, member)| member.is_learner);
        let stays = |member: &MemberInfo| {
            member.id != self.hosts[host].id && !member.is_learner && member.has_started()
        };
        // Remove no member while one is damaged, because the other members must remain a quorum
        // without the damaged one.
        let is_free = self.host_being_removed.is_none() && self.damaged_host.is_none();
        let may_leave = is_free && members.current().any(|(_, other)| stays(other));
        if let Some((_, learner)) = learner.filter(|_| self.one_in(2)) {
            self.ask(host, Call::Write(Write::PromoteMember(learner.id)));
        } else if (members.current().count() as u64) < self.setup.members + self.random.below(3) {
            let id = self.random.below(u64::MAX);
            let is_learner = self.one_in(3);
            let member = MemberInfo { id, is_learner, ..MemberInfo::default() };
            let addition = Call::Write(Write::AddMember(member));
            self.ask(host, addition);
        } else if may_leave {
            self.host_being_removed = Some(host);
            if self.configuration().voters.len() >= 3 && self.one_in(3) {
                self.count("machines lost");
                self.retire(host);
            }
        }
        self.continue_changes();
    }

    /// Repeats the steps that have not taken effect yet.
    pub fn continue_changes(&mut self) {
        self.start_new_members();
        let members = self.judge.members.clone();
        for (_, member) in members.current().filter(|(_, member)| !member.has_started()) {
            let named = MemberInfo { name: "joiner".into(), ..member.clone() };
            if let Some(host) = self.host_of(member.id) {
                self.ask(host, Call::Write(Write::UpdateMember(named)));
            }
        }
        let Some(host) = self.any_running() else { return };
        let Some(leaving) = self.host_being_removed else { return };
        let Host { id, rank, first_incarnation, .. } = &self.hosts[leaving];
        let configured = self.configuration();
        if members.find(*id).is_ok() {
            self.ask(host, Call::Write(Write::RemoveMember(*id)));
        } else if !configured.has(*rank) || configured.since(*rank) > *first_incarnation {
            self.count("members removed");
            self.host_being_removed = None;
            // A removed member that was ever in the Raft configuration must notice its removal and
            // exit by itself, so the operator does not always stop it.
            let host = &self.hosts[leaving];
            let was_never_admitted = configured.since(host.rank) < host.first_incarnation;
            if was_never_admitted || self.one_in(2) {
                self.retire(leaving);
            }
        }
    }
}
