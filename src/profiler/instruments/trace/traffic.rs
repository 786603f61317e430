//! The messages in flight, with a row for each type and cause.
//!
//! A message takes a fraction of a millisecond, so at most zooms its slice is too narrow for a
//! label. The row's label can always be read.

use std::collections::BTreeSet;
use std::io::Write;

use laconic_raft::{Cause, Member, Micros};
use serde_json::json;

use super::chrome::{ChromeFile, Slice};
use super::periods::{Period, join};
use super::rows::{Part, name_of};

/// A message's type and cause.
pub(super) type Topic = (&'static str, Cause);

/// The way of one message to one receiver.
#[derive(Debug)]
pub(super) struct Trip {
    pub from: Member,
    pub to: Member,
    pub is_lost: bool,
}

/// The trips that have ended. Topics are in the order in which they first appeared.
#[derive(Debug, Default)]
pub(super) struct Traffic(Vec<(Topic, Vec<Period<Trip>>)>);

impl Traffic {
    pub fn add(&mut self, topic: Topic, trip: Period<Trip>) {
        match self.0.iter_mut().find(|(known, _)| *known == topic) {
            Some((_, trips)) => trips.push(trip),
            None => self.0.push((topic, vec![trip])),
        }
    }

    /// Draws all trips. `names` has the replicas' names, by rank.
    pub fn draw<W: Write>(self, names: &[String], chrome: &mut ChromeFile<W>) {
        self.draw_counter(chrome);
        for ((kind, cause), trips) in self.0 {
            let topic = format!("{kind} ({})", cause.name());
            let row = chrome.new_row(Part::Overview, &topic);
            for Period { time, item: trips } in join(trips) {
                chrome.period(row, time, &slice_of(&trips, &topic, names));
            }
        }
    }

    fn draw_counter<W: Write>(&self, chrome: &mut ChromeFile<W>) {
        let times = self.0.iter().flat_map(|(_, trips)| trips).map(|trip| &trip.time);
        let mut changes: Vec<(Micros, i64)> =
            times.flat_map(|time| [(time.start, 1), (time.end, -1)]).collect();
        changes.sort_unstable();
        let mut in_flight = 0;
        for together in changes.chunk_by(|one, other| one.0 == other.0) {
            in_flight += together.iter().map(|(_, change)| change).sum::<i64>();
            let at = together[0].0;
            chrome.counter(at, "messages in flight", "messages", in_flight.unsigned_abs());
        }
    }
}

/// The slice of `trips` that overlap, such as `0002 → 0000, 0001: 2 × append (replicate)`.
fn slice_of(trips: &[Trip], topic: &str, names: &[String]) -> Slice {
    let list = |end: fn(&Trip) -> Member| {
        let members: BTreeSet<Member> = trips.iter().map(end).collect();
        Vec::from_iter(members.into_iter().map(|member| name_of(names, member))).join(", ")
    };
    let senders = list(|trip| trip.from);
    let receivers = list(|trip| trip.to);
    let messages = trips.len();
    let lost = trips.iter().filter(|trip| trip.is_lost).count();
    let count = if messages == 1 { String::new() } else { format!("{messages} × ") };
    let loss = if lost == 0 { String::new() } else { format!(", {lost} not received") };
    let name = format!("{senders} → {receivers}: {count}{topic}{loss}");
    Slice { details: json!({"messages": messages, "lost": lost}), ..Slice::new("flight", name) }
}
