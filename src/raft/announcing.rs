//! Which start a managed member announces to each of the others (rule R80).
//!
//! The number for a member rises only after that member has confirmed the last one. So a folder
//! that a member would refuse stays refused, however often it starts, and whoever else accepts it.
//!
//! The announcements are stored in the list of the others' incarnations. This member's own place
//! has its first one. Behind the last rank follow the later ones, by the rank of their receiver.

use super::core::Core;
use super::incarnation::Incarnation;
use super::types::Member;

/// Replaces the mark of an announcement that its receiver has confirmed. No mark is this high.
const CONFIRMED: u32 = u32::MAX;

impl Core {
    /// The place of the announcement to `member` in the stored list.
    const fn place_for(&self, member: Member) -> Member {
        Member(self.count as u8 + member.0)
    }

    /// Chooses the announcements of this start. They are stored before any is sent.
    pub fn choose_announcements(&mut self) {
        let Incarnation { mark, .. } = self.incarnations.process;
        let first = self.incarnations.of(self.me);
        // A list that stays empty shows a repair that this member has always been alone.
        let is_lone_founder = self.joined_in == 0 && self.others().is_empty();
        if is_lone_founder && self.incarnations.known.is_empty() {
            self.incarnations.own = Incarnation { number: 1, mark };
            return;
        }
        if first.number == 0 {
            // The folder is new, repaired, or of an earlier version. No announcement has exceeded
            // its incarnation.
            let known = &mut self.incarnations.known;
            *known = known.iter().take(self.count).copied().collect();
            return self.store_first_announcement();
        }
        self.incarnations.own = first;
        for member in (0..self.count as u8).map(Member) {
            let place = self.place_for(member);
            let announced = match self.incarnations.of(place) {
                Incarnation { number: 0, .. } => first,
                Incarnation { number, mark: CONFIRMED } => {
                    let next = Incarnation { number: number + 1, mark };
                    self.store_announcement(place, next);
                    next
                }
                unanswered => unanswered,
            };
            self.incarnations.announced.push(announced);
        }
    }

    /// Stores what this member announces to those that it has never told anything.
    pub fn store_first_announcement(&mut self) {
        self.store_announcement(self.me, self.incarnations.own);
    }

    /// `member` has confirmed this start, so it will hear a higher number from the next. Returns
    /// whether it must hear one now: a repeated announcement does not tell this start from a copy
    /// of the folder that was made before it.
    pub fn on_confirmed(&mut self, member: Member) -> bool {
        let Incarnation { mark, .. } = self.incarnations.process;
        let mut announced = self.incarnations.announced_to(member);
        let is_repeated = announced.mark != mark;
        if is_repeated {
            announced = Incarnation { number: announced.number + 1, mark };
            self.incarnations.announced[member.rank()] = announced;
        }
        let confirmed = Incarnation { mark: CONFIRMED, ..announced };
        self.store_announcement(self.place_for(member), confirmed);
        is_repeated
    }

    fn store_announcement(&mut self, place: Member, announcement: Incarnation) {
        if self.policies.has_snapshots() && self.incarnations.of(place) != announcement {
            self.incarnations.note(place, announcement);
            self.store_soon();
        }
    }
}
