//! The periods of the faults that leave no record, such as pauses.

use std::io::Write;

use laconic_model::faults::AppliedFault;
use laconic_raft::Micros;

use super::chrome::{ChromeFile, Slice};
use super::periods::{Period, join};
use super::rows::Part;

/// Draws `faults` up to the `end` of the run, with a row for each type.
pub(super) fn draw<W: Write>(faults: &[AppliedFault], end: Micros, chrome: &mut ChromeFile<W>) {
    let period = |fault: &&AppliedFault| {
        let until = Micros(fault.at_us.saturating_add(fault.lasts_us));
        Period::new(Micros(fault.at_us).min(end), until.min(end), fault.words())
    };
    let mut faults = Vec::from_iter(faults);
    faults.sort_by_key(|fault| &fault.kind);

    for alike in faults.chunk_by(|one, other| one.kind == other.kind) {
        let row = chrome.new_row(Part::Overview, &format!("fault: {}", alike[0].kind));
        for Period { time, item } in join(alike.iter().map(period).collect()) {
            chrome.period(row, time, &Slice::new("fault", item.join("; ")));
        }
    }
}
