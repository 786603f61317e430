//! The events in a member's Chrome trace, one on each line.
//!
//! Spans are asynchronous events. Two kinds of metadata, which viewers
//! ignore, have what `laconic trace` needs to merge the files of a cluster.

use std::collections::HashMap;
use std::process;

use base64::prelude::{BASE64_STANDARD, Engine};
use laconic_raft::Micros;
use laconic_records::{Record, VERSION, frame};
use serde_json::{Value, json};

/// The first event. It has the member's `name`, and the Unix time from which its spans count.
pub const MEMBER: &str = "laconic_member";
/// An event with records in the frames of record files, and the members' names.
pub const RECORDS: &str = "laconic_records";
/// The category of the slice around a message's span.
pub const MESSAGE: &str = "message";

fn metadata(name: &str, args: Value) -> Value {
    json!({"ph": "M", "pid": process::id(), "name": name, "args": args})
}

/// The beginning of each file of the member with this `name`.
pub fn file_header(name: &str, started: Micros) -> String {
    let member = metadata(MEMBER, json!({"name": name, "started_us": started.0}));
    // Perfetto prints the ID of the process after its name.
    let title = metadata("process_name", json!({"name": format!("{name}, process")}));
    format!("[\n{member},\n{title}")
}

pub fn of_records(records: &[Record], names: &[String]) -> Value {
    let frames = BASE64_STANDARD.encode(Vec::from_iter(records.iter().flat_map(frame::encode)));
    metadata(RECORDS, json!({"version": VERSION, "names": names, "frames": frames}))
}

/// A label such as `send append (replicate) to m2`, if the span with this `name` is a message's.
pub fn message_label(name: &str, fields: &Value) -> Option<String> {
    let direction = match name {
        "send" => "to",
        "receive" => "from",
        _ => return None,
    };
    let kind = fields["kind"].as_str()?;
    let cause = fields["cause"].as_str()?;
    let peer = fields["peer"].as_str()?;
    Some(format!("{name} {kind} ({cause}) {direction} {peer}"))
}

/// A span without a parent, whose stages share its ID.
struct Root {
    /// The span's ID in the file. `tracing` reuses IDs, but Perfetto keeps the first label of each.
    serial: u64,
    open_spans: usize,
}

/// Rewrites the library's events, so that a viewer labels each message with its type.
#[derive(Default)]
pub struct Relabeller {
    roots: HashMap<u64, Root>,
    last_serial: u64,
}

impl Relabeller {
    /// The events that replace one end of a span.
    pub fn relabel(&mut self, mut event: Value) -> Vec<Value> {
        let begins = event["ph"] == "b";
        event["id"] = self.serial_of(event["id"].as_u64().unwrap_or_default(), begins).into();
        event["pid"] = process::id().into();
        let name = event["name"].as_str().unwrap_or_default();
        let Some(label) = message_label(name, &event["args"]) else { return vec![event] };
        // Span names are a stable interface and must not change. So the message's label goes on an
        // extra trace event that encloses the span.
        let around = json!({
            "ph": event["ph"], "name": label, "cat": MESSAGE, "ts": event["ts"],
            "pid": event["pid"], "tid": event["tid"], "id": event["id"],
        });
        if begins { vec![around, event] } else { vec![event, around] }
    }

    fn serial_of(&mut self, id: u64, begins: bool) -> u64 {
        let root = self.roots.entry(id).or_insert_with(|| {
            self.last_serial += 1;
            Root { serial: self.last_serial, open_spans: 0 }
        });
        let serial = root.serial;
        if begins {
            root.open_spans += 1;
        } else if root.open_spans > 1 {
            root.open_spans -= 1;
        } else {
            self.roots.remove(&id);
        }
        serial
    }
}
