//! Crashes and restarts replicas.

use laconic_raft::{Member, Micros};
use laconic_records::Fact;

use super::super::observed::Outage;
use super::Engine;
use crate::scenario::Found;

impl Engine<'_> {
    /// Ends a replica's process at `at`. With `loses_power`, its machine crashes too. The course is
    /// not notified.
    pub(super) fn end(&mut self, at: Micros, member: Member, loses_power: bool) {
        let rank = member.rank();
        if self.nodes[rank].alive {
            self.sample(at, rank);
            let replica = &self.nodes[rank].replica;
            self.grounds.note_end(replica.raft());
            self.nodes[rank].end(at, loses_power);
            self.outages.push(Outage { member, from: at, until: Micros::NEVER });
            self.record(at, Fact::Killed { member, by_itself: false });
        }
    }

    /// Crashes a replica, and lets the clients notice that.
    pub(super) fn vanish(&mut self, member: Member) {
        self.end(self.now, member, true);
        self.course.on_crashed(self.now, member);
    }

    /// Lets a replica restart with all that it knew, whatever has ended it.
    pub(super) fn keep_state(&mut self, member: Member) {
        let node = &mut self.nodes[member.rank()];
        if !node.alive {
            node.keep_state(self.now, self.options);
        }
    }

    /// Simulates SIGTERM: the replica transfers leadership, and keeps running until its machine
    /// crashes.
    pub(super) fn terminate(&mut self, rank: usize) {
        if self.nodes[rank].alive {
            self.nodes[rank].hand_over(self.now, &mut self.splitter);
            self.check_step(rank);
            self.send(rank);
        }
    }

    /// Puts the disk of a replica that is down into the state `found`.
    pub(super) fn change_disk(&mut self, member: Member, found: Found) {
        let node = &mut self.nodes[member.rank()];
        node.change_disk(found);
        if found == Found::Old && !node.alive {
            self.with_old_disks.insert(member);
        }
    }

    /// Restarts a replica that is down, unless the simulator has killed it.
    pub(super) fn restart(&mut self, member: Member) {
        let rank = member.rank();
        if self.nodes[rank].restart(self.now, self.options, &mut self.splitter) {
            if let Some(outage) = self.outages.iter_mut().rfind(|one| one.member == member) {
                outage.until = self.now;
            }
            self.invariants.note_begin(self.nodes[rank].replica.raft());
            self.grounds.note_begin(self.nodes[rank].replica.raft());
            if self.with_old_disks.contains(member) {
                self.with_old_disks.remove(member);
                self.grounds.note_outdated(member);
            }
            self.course.on_restarted(member);
            self.check_step(rank);
            self.send(rank);
            self.show_turn(rank);
        }
    }
}
