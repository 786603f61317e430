//! The periods of partitions.

use std::io::Write;

use laconic_raft::{MemberSet, Micros};

use super::chrome::{ChromeFile, Slice};
use super::rows::{Part, Row};

/// The present partition, if there is one.
#[derive(Debug, Default)]
pub(super) struct Partition {
    row: Option<Row>,
    standing: Option<(Micros, String)>,
}

impl Partition {
    /// From `at` on, `majority` is one side of a partition; if it is empty, there is no partition.
    pub fn on_partitioned<W: Write>(
        &mut self,
        at: Micros,
        majority: MemberSet,
        chrome: &mut ChromeFile<W>,
    ) {
        self.draw(at, chrome);
        if majority.is_empty() {
            return chrome.moment(at, "partition ends");
        }
        let side: Vec<String> = majority.iter().map(|member| member.to_string()).collect();
        let name = format!("partition: majority {}", side.join(", "));
        chrome.moment(at, &name);
        self.standing = Some((at, name));
    }

    /// Ends the run.
    pub fn finish<W: Write>(mut self, end: Micros, chrome: &mut ChromeFile<W>) {
        self.draw(end, chrome);
    }

    /// Draws the slice of the partition that ended at `at`.
    fn draw<W: Write>(&mut self, at: Micros, chrome: &mut ChromeFile<W>) {
        let Some((since, name)) = self.standing.take() else {
            return;
        };
        let row = *self.row.get_or_insert_with(|| chrome.new_row(Part::Overview, "partitions"));
        chrome.period(row, since..at, &Slice::new("partition", name));
    }
}
