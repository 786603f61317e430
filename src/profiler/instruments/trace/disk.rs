//! A replica's disk track, with one slice per sync. Messages that must wait for a sync (rule R34)
//! start from the handling after it.

use std::io::Write;

use laconic_raft::Micros;
use laconic_records::{Fact, Record};
use serde_json::json;

use super::chrome::{ChromeFile, Slice, SliceTime, Tip, Track};
use super::messages::Messages;
use super::rows::{Part, Row};

/// The track of a replica's disk.
#[derive(Debug)]
pub(super) struct DiskTrack {
    member: String,
    row: Row,
    /// Whether something was stored yet. If nothing ever is, the track is not shown.
    is_shown: bool,
    /// When the latest sync ended.
    reached: Micros,
}

impl DiskTrack {
    /// Of the replica `member`, below its handlings.
    pub fn new<W: Write>(member: &str, chrome: &mut ChromeFile<W>) -> DiskTrack {
        let row = chrome.reserve_row(Part::Details);
        DiskTrack { member: member.to_owned(), row, is_shown: false, reached: Micros(0) }
    }

    /// Draws the sync in a `Stored` record.
    pub fn on_stored<W: Write>(&mut self, record: &Record, chrome: &mut ChromeFile<W>) {
        let Record { at, fact: Fact::Stored { entries, bytes, took }, .. } = *record else {
            return;
        };
        if !std::mem::replace(&mut self.is_shown, true) {
            chrome.name_row(self.row, &format!("{} disk", self.member));
        }
        // By a clock that drifts it might have begun before the last one ended.
        let from = at.since(took).max(self.reached);
        self.reached = at;
        let span = SliceTime { begin: from.0 * 1_000, width: (at.since(from).0 * 1_000).max(1) };
        let details = json!({"entries": entries, "bytes": bytes});
        let slice = Slice { category: "sync", name: "sync".to_owned(), details, tips: Vec::new() };
        chrome.slice(self.row, span, &slice);
    }
}

/// Moves the arrows that waited for a sync from the latest `handlings` to `stored`, the handling at
/// the end of the sync. A `sync` arrow links each original handling to it.
pub(super) fn move_delayed_arrows<W: Write>(
    handlings: &mut Track,
    at: Micros,
    stored: &mut Slice,
    messages: &mut Messages,
    chrome: &mut ChromeFile<W>,
) {
    for handling in handlings.pending() {
        let tips = std::mem::take(&mut handling.tips).into_iter();
        let (late, others): (Vec<Tip>, Vec<Tip>) =
            tips.partition(|tip| tip.starts && messages.leaves_late(&tip.arrow, at));
        handling.tips = others;
        if !late.is_empty() {
            let arrow = chrome.new_arrow("sync", "stored");
            handling.tips.push(Tip { arrow: arrow.clone(), starts: true });
            stored.tips.push(Tip { arrow, starts: false });
            stored.tips.extend(late);
        }
    }
}
