//! Delivers requests and replica messages.

use laconic_raft::{Member, Micros};
use laconic_records::{Fact, Fate};
use laconic_replica::interface::Request;
use laconic_replica::wire::Payload;
use laconic_replica::{Arrival, named_by};

use super::super::disturbance::Passage;
use super::{Engine, Handed};
use crate::course::LossReason;
use crate::recorder::Recorder;

impl Engine<'_> {
    /// Sends a client's request to a replica, perhaps twice. Returns when that is done.
    pub(super) fn ask(&mut self, now: Micros, to: Member, request: Request) -> Micros {
        let copy = self.disturbance.repeat().map(|later| (now + later, request.clone()));
        let node = &mut self.nodes[to.rank()];
        let done = node.request(now, request, self.options);
        if let Some((at, copy)) = copy {
            self.repeated.push(copy.mid.clone());
            node.deliver_request(at.max(done), copy, self.options);
        }
        done
    }

    /// Forwards a datagram between replicas. Our own scenario keys may delay or double it.
    pub(super) fn forward(&mut self, now: Micros, to: Member, handed: Option<&Handed>) {
        let Some(Handed { from, datagram, bytes }) = handed else {
            return;
        };
        let passage = self.pass_link(now, *from, to, *bytes);
        self.record_fate(now, to, handed, passage.fate);
        if passage.fate != Fate::Delivered {
            return;
        }
        let Payload::Peer { number, message } = &datagram.payload else {
            return;
        };
        let named = named_by(self.nodes[to.rank()].replica.members(), datagram);
        let one_way = self.scenario.network.one_way_between(*from, to);
        let arrives = now + one_way + passage.delay;
        let arrival = || Arrival::Peer { from: *from, number: *number, message: message.clone() };
        let copies = if self.random.chance(self.duplicated) { 2 } else { 1 };
        for _ in 0..copies {
            let mut at = arrives;
            if self.random.chance(self.delayed) {
                at += Micros(self.random.below(self.scenario.network.delay_max.0));
            }
            self.nodes[to.rank()].deliver(at, arrival(), named, *bytes, self.options);
        }
        if let Some(later) = passage.copy {
            self.nodes[to.rank()].deliver(arrives + later, arrival(), named, *bytes, self.options);
        }
    }

    /// Applies the active faults and the link's bandwidth to a delivery, and counts a loss.
    fn pass_link(&mut self, now: Micros, from: Member, to: Member, bytes: usize) -> Passage {
        let mut passage = self.disturbance.deliver(from, to);
        if passage.fate == Fate::Delivered {
            match self.link_queues.send(&self.scenario.network, now, (from, to), bytes) {
                Some(sending) => passage.delay += sending,
                None => passage.fate = Fate::Dropped,
            }
        }

        match passage.fate {
            Fate::Dropped => self.course.on_lost(LossReason::Dropped),
            Fate::CutOff => self.course.on_lost(LossReason::CutOff),
            _ => {}
        }
        passage
    }

    pub(super) fn record_fate(
        &mut self,
        now: Micros,
        to: Member,
        handed: Option<&Handed>,
        fate: Fate,
    ) {
        if matches!(self.splitter.recorder, Recorder::Nothing) {
            return;
        }
        if let Some(Handed { from, datagram, bytes }) = handed
            && let Payload::Peer { number, .. } = &datagram.payload
        {
            let bytes = *bytes as u32;
            self.record(now, Fact::Routed { from: *from, to, number: *number, fate, bytes });
        }
    }
}
