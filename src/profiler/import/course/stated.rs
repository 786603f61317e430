//! Reads the causes that Laconic's own replica writes into its datagrams. They cannot all be
//! inferred: its resends often go to another follower, or carry new entries too.

use laconic_raft::{Kind, Why};
use serde_json::Value;

/// Why a message of `kind` was sent, if its `body` has the key `cause` with one of our causes.
pub(super) fn why(kind: Kind, body: &Value) -> Option<Why> {
    // The keys below may mean something else in a program with other names for its messages.
    if body["type"] != kind.name() {
        return None;
    }
    let cause = body["cause"].as_str()?.parse().ok()?;

    let is_relayed = body["accepted"].as_array().is_some_and(|members| !members.is_empty());
    let is_refusal = body["refused"].is_number() || body["granted"] == false;
    Some(match kind {
        Kind::Append if is_relayed => Why::Relay(cause),
        Kind::Append | Kind::PreVote | Kind::Vote => Why::Own(cause),
        _ if is_refusal => Why::Reject(cause),
        _ => Why::Ack(cause),
    })
}
