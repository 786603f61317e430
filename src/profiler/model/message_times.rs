//! The time that real processes spend on each type of message. Sampled spans give the mean time,
//! and the counters give the number of messages.

use laconic_util::blocks::{Block, heading, table};
use laconic_util::words::{count, number, spaced, time};
use serde::{Deserialize, Serialize};

/// The end of a message's way that a span has timed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Side {
    /// The sender's work.
    Send,
    /// The receiver's work.
    Receive,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Sum {
    kind: String,
    side: Side,
    spans: u64,
    nanoseconds: u64,
}

/// The times of some spans, added up by type of message.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TimeSamples(Vec<Sum>);

impl TimeSamples {
    fn find(&self, kind: &str, side: Side) -> Option<usize> {
        self.0.iter().position(|sum| sum.kind == kind && sum.side == side)
    }

    /// Adds this many `spans`, which took these `nanoseconds` together.
    pub fn add(&mut self, kind: &str, side: Side, spans: u64, nanoseconds: u64) {
        let Some(place) = self.find(kind, side) else {
            return self.0.push(Sum { kind: kind.to_owned(), side, spans, nanoseconds });
        };
        let sum = &mut self.0[place];
        sum.spans = sum.spans.saturating_add(spans);
        sum.nanoseconds = sum.nanoseconds.saturating_add(nanoseconds);
    }

    /// Adds the spans of another process.
    pub fn merge(&mut self, other: &TimeSamples) {
        for sum in &other.0 {
            self.add(&sum.kind, sum.side, sum.spans, sum.nanoseconds);
        }
    }

    /// Leaves the spans that the same process has timed after those `before`.
    pub fn subtract(&mut self, before: &TimeSamples) {
        for sum in &mut self.0 {
            if let Some(place) = before.find(&sum.kind, sum.side) {
                sum.spans = sum.spans.saturating_sub(before.0[place].spans);
                sum.nanoseconds = sum.nanoseconds.saturating_sub(before.0[place].nanoseconds);
            }
        }
    }

    /// A row for each type in `counts`, which may name a type several times. The costliest is
    /// first. There are none if nothing was timed.
    pub fn beside(&self, counts: &[(&str, u64)]) -> Vec<MessageTime> {
        let mut rows = Vec::<MessageTime>::new();
        for (kind, _) in counts.iter().filter(|_| !self.0.is_empty()) {
            if rows.iter().all(|row| row.kind != *kind) {
                let messages = counts.iter().filter(|(other, _)| other == kind).map(|(_, it)| it);
                rows.push(self.row(kind, messages.sum()));
            }
        }
        rows.sort_by(|one, other| other.total_us.total_cmp(&one.total_us));
        rows
    }

    fn row(&self, kind: &str, messages: u64) -> MessageTime {
        let sum = |side| self.find(kind, side).map(|at| &self.0[at]).filter(|sum| sum.spans > 0);
        let sums = [Side::Send, Side::Receive].map(sum);
        let means = sums.map(|sum| sum.map(|it| it.nanoseconds as f64 / 1e3 / it.spans as f64));
        MessageTime {
            kind: kind.to_owned(),
            messages,
            spans: sums.iter().flatten().map(|sum| sum.spans).fold(0, u64::saturating_add),
            send_us: means[0],
            receive_us: means[1],
            total_us: messages as f64 * means.iter().flatten().sum::<f64>(),
        }
    }
}

/// The count and the time of one type of message.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct MessageTime {
    /// That type.
    pub kind: String,
    /// How many were sent.
    pub messages: u64,
    /// How many spans have timed one.
    pub spans: u64,
    /// The mean time to send one; `None` without a sample.
    pub send_us: Option<f64>,
    /// The mean time to handle one; `None` without a sample.
    pub receive_us: Option<f64>,
    /// The estimate for all of them.
    pub total_us: f64,
}

/// The table of `rows` with its heading, or nothing if there are none.
pub fn document(rows: &[MessageTime]) -> Vec<Block> {
    if rows.is_empty() {
        return Vec::new();
    }
    let mean = |us: Option<f64>| us.map_or("-".into(), |us| format!("{} µs", number(us, 1)));
    let cells = |row: &MessageTime| {
        vec![
            spaced(&row.kind),
            count(row.messages),
            mean(row.send_us),
            mean(row.receive_us),
            if row.spans > 0 { time(row.total_us) } else { "-".into() },
            count(row.spans),
        ]
    };
    let head = ["type", "messages", "to send", "to handle", "in all", "spans"];
    vec![heading("Time by type of message"), table(&head, 1, rows.iter().map(cells).collect())]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_of_a_period_is_its_count_times_the_means_of_its_spans() {
        let mut samples = TimeSamples::default();
        samples.add("append", Side::Send, 1, 900_000);
        let before = samples.clone();
        samples.add("append", Side::Send, 2, 6_000);
        samples.add("append", Side::Receive, 1, 5_000);
        samples.subtract(&before);
        let rows = samples.beside(&[("vote", 2), ("append", 70), ("append", 30)]);
        let figures = Vec::from_iter(rows.iter().map(|it| (it.messages, it.spans, it.total_us)));
        assert_eq!(figures, [(100, 3, 800.0), (2, 0, 0.0)]);
    }
}
