//! Translates the sentences of etcd 3.4's text format into the messages and fields of its JSON.

use super::fields::Fields;
use crate::registry::parse_id;

/// The start of each sentence with its fields in braces, and the matching message of the JSON
/// format. The first match decides.
const SENTENCES: &[(&str, &str)] = &[
    ("etcd Version: {etcd-version}", "starting an etcd server"),
    ("name = {name}", "setting"),
    ("data dir = {data-dir}", "setting"),
    ("initial advertise peer URLs = {initial-advertise-peer-urls}", "setting"),
    ("heartbeat = {heartbeat-interval}", "setting"),
    ("election = {election-timeout}", "setting"),
    ("initial cluster = {initial-cluster}", "setting"),
    ("starting member {local-member-id} in cluster {cluster-id}", "starting local member"),
    ("restarting member {local-member-id} in cluster {cluster-id} ", "restarting local member"),
    ("added member {added-peer-id} [{added-peer-peer-urls}]", "added member"),
    ("promote member {} in cluster", "promote member"),
    ("removed member {removed-remote-peer-id} from cluster", "removed member"),
    ("published {}Name:", "ready to serve client requests"),
    ("ready to serve client requests", "ready to serve client requests"),
    ("received {} signal, shutting down", "received signal; shutting down"),
    ("/health OK", "/health OK"),
    ("/health error due to {alarm}", "serving /health false due to an alarm"),
    ("alarm {alarm} raised by peer {from}", "alarm raised"),
    ("alarm disarmed {alarm}", "alarm disarmed"),
    (
        "applying raft message exceeded backend quota",
        "message exceeded backend quota; raising alarm",
    ),
    ("mismatched hashes ", "found hash mismatch"),
    ("finished scheduled compaction at ", "finished scheduled compaction"),
    ("finished defragmenting the storage backend", "defragmented"),
    ("start to send database snapshot [index: {}, to {to}]", "sending merged snapshot"),
    ("sync duration of {took}, expected", "slow fdatasync"),
    ("peer {peer-id} became active", "peer became active"),
    ("peer {peer-id} became inactive", "peer became inactive (message send to peer failed)"),
    (
        "health check for peer {remote-peer-id} could not connect: {error}",
        "prober detected unhealthy status",
    ),
    (
        "lost the TCP streaming connection with peer {remote-peer-id} ",
        "lost TCP streaming connection",
    ),
    ("failed to dial {remote-peer-id} on {error}", "lost TCP streaming connection"),
    ("failed to read {remote-peer-id} on stream {error}", "lost TCP streaming connection"),
    ("failed to write {remote-peer-id} on {error}", "lost TCP streaming connection"),
    (
        "failed to reach the peerURL({}) of member {remote-member-id} {error}",
        "failed to reach the peer URL",
    ),
    ("cannot get the version of member {remote-member-id} {error}", "failed to get version"),
    ("dropped internal raft message to {remote-peer-id} ", "sending buffer is full"),
    (
        "request sent was ignored (cluster ID mismatch: {}[{remote-peer-id}]",
        "request sent was ignored due to cluster ID mismatch",
    ),
    (
        "the clock difference against peer {remote-peer-id} is too high [{clock-drift} ",
        "prober found high clock drift",
    ),
    (
        "failed to send out heartbeat {}the {heartbeat-interval} {}for {exceeded-duration}",
        "leader failed to send out heartbeat on time",
    ),
    ("rejected connection from {remote-addr} (error {error}", "rejected connection"),
    (
        "read-only range request {range} with result {response} took too long ({took})",
        "apply request took too long",
    ),
    ("read-only range request {range} took too long ({took})", "apply request took too long"),
    (
        "request {request} with result {response} took too long ({took})",
        "apply request took too long",
    ),
    (
        "failed to apply request {request} with response {} err is {error}",
        "failed to apply request",
    ),
];

/// The fields of `text`, if it has the form of `sentence`.
fn fields_of<'a>(text: &'a str, sentence: &'static str) -> Option<Fields<'a>> {
    let mut parts = sentence.split(['{', '}']);
    let mut rest = text.strip_prefix(parts.next()?)?;

    let mut fields = Fields::default();
    while let (Some(name), Some(end)) = (parts.next(), parts.next()) {
        let (value, after) = if end.is_empty() { (rest, "") } else { rest.split_once(end)? };
        if name.ends_with("-id") {
            parse_id(value)?;
        }
        fields.push(name, value);
        rest = after;
    }
    Some(fields)
}

/// The message and the fields of the sentence `text`, if the doctor needs any of its parts.
pub fn parse_text_message(text: &str) -> Option<(&'static str, Fields<'_>)> {
    let mut likely = SENTENCES.iter().filter(|(sentence, _)| sentence.get(..4) == text.get(..4));
    likely.find_map(|(sentence, message)| Some((*message, fields_of(text, sentence)?)))
}
