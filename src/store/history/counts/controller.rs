//! Finds the Kubernetes controller that caused a write.
//!
//! The API server makes every write itself, but it records which controller asked for the write in
//! the object's `managedFields`. The entry with the latest time is that of this write, except for
//! the binding of a pod, which changes no entry. A value is untrusted input, and only the
//! controller's name and the time are taken from it.

use std::borrow::Cow;
use std::time::UNIX_EPOCH;

use laconic_mvcc::api::length_delimited_fields;
use laconic_raft::Micros;
use prost::Message;
use prost::bytes::Bytes;
use serde::Deserialize;

use super::prefix::printable;

/// The name that is reported in place of the controller if values are encrypted.
pub const ENCRYPTED: &str = "(encrypted values)";
/// The usual name of the program that binds pods to nodes.
const SCHEDULER: &str = "kube-scheduler";
const PROTOBUF_MAGIC: &[u8] = b"k8s\0";
const ENCRYPTED_MAGIC: &[u8] = b"k8s:enc:";
const MAX_NAME_BYTES: usize = 44;
/// The most `managedFields` entries that are parsed. An object with more was not written by
/// Kubernetes itself, and would take much memory.
const MAX_ENTRIES: usize = 64;

/// The field `tag` of a protobuf message, each time that it occurs as bytes.
fn fields(message: &[u8], tag: u32) -> impl Iterator<Item = &[u8]> {
    length_delimited_fields(message).filter_map(move |(it, bytes)| (it == tag).then_some(bytes))
}

/// Kubernetes' `ManagedFieldsEntry`.
#[derive(Message)]
struct ProtobufEntry {
    #[prost(bytes = "bytes", tag = "1")]
    manager: Bytes,
    #[prost(message, optional, tag = "4")]
    time: Option<ProtobufTime>,
}

#[derive(Message)]
struct ProtobufTime {
    #[prost(int64, tag = "1")]
    seconds: i64,
}

/// When the `pod` was bound to its node, unless a kubelet has added conditions of its own since.
fn binding_time(pod: &[u8]) -> Option<i64> {
    let mut conditions = fields(fields(pod, 3).next()?, 2);
    let only = conditions.next().filter(|_| conditions.next().is_none())?;
    let is_bound = fields(only, 1).next()? == b"PodScheduled" && fields(only, 2).next()? == b"True";
    let changed = fields(only, 4).next().filter(|_| is_bound)?;
    Some(ProtobufTime::decode(changed).ok()?.seconds)
}

fn in_protobuf(envelope: Bytes) -> Option<(String, Option<Micros>)> {
    let object = fields(&envelope, 2).next()?;
    let metadata = fields(object, 1).next()?;
    let decode = |entry| ProtobufEntry::decode(envelope.slice_ref(entry));
    let entries = fields(metadata, 17).take(MAX_ENTRIES).flat_map(decode);
    let entries = entries.map(|entry| (entry.time.map(|time| time.seconds), entry.manager));
    let (mut name, mut seconds) = latest(entries.collect())?;

    let mut kinds = fields(&envelope, 1).flat_map(|of_type| fields(of_type, 2));
    let is_pod = kinds.any(|kind| kind == b"Pod");
    let is_being_deleted = || fields(metadata, 9).next().is_some();
    if is_pod
        && let Some(bound) = binding_time(object)
        && Some(bound) >= seconds
        && !is_being_deleted()
    {
        (name, seconds) = (SCHEDULER.to_owned(), Some(bound));
    }
    let seconds = seconds.and_then(|seconds| u32::try_from(seconds).ok());
    Some((name, seconds.map(|seconds| Micros::from_seconds(seconds.into()))))
}

#[derive(Deserialize)]
struct JsonObject<'a> {
    #[serde(borrow)]
    metadata: JsonMetadata<'a>,
}

#[derive(Deserialize)]
struct JsonMetadata<'a> {
    #[serde(borrow, rename = "managedFields")]
    entries: Vec<JsonEntry<'a>>,
}

#[derive(Deserialize)]
struct JsonEntry<'a> {
    #[serde(borrow)]
    manager: Cow<'a, str>,
    /// When the controller made its change. The time is in UTC, so comparing the texts compares the
    /// times.
    time: Option<&'a str>,
}

fn in_json(value: &[u8]) -> Option<(String, Option<Micros>)> {
    let entries = serde_json::from_slice::<JsonObject>(value).ok()?.metadata.entries;
    let entries = entries.iter().take(MAX_ENTRIES);
    let (name, time) =
        latest(entries.map(|entry| (entry.time, entry.manager.as_bytes())).collect())?;
    let time = time.and_then(|text| humantime::parse_rfc3339(text).ok());
    let since_1970 = time.and_then(|time| time.duration_since(UNIX_EPOCH).ok());
    Some((name, since_1970.map(|length| Micros::from_seconds(length.as_secs()))))
}

/// Returns the name with the latest time, and that time. Times have a resolution of one second, so
/// the result can be two alternative names.
fn latest<T: Ord + Copy>(entries: Vec<(T, impl AsRef<[u8]>)>) -> Option<(String, T)> {
    let last = entries.iter().map(|(time, _)| *time).max()?;
    let names = entries.iter().filter(|(time, _)| *time == last).map(|(_, name)| name.as_ref());
    let mut names = Vec::from_iter(names.filter(|name| !name.is_empty()));
    names.sort();
    names.dedup();
    let shown = names.iter().take(2).map(|name| printable(&name[..name.len().min(MAX_NAME_BYTES)]));
    Some(Vec::from_iter(shown).join(" or "))
        .filter(|name| !name.is_empty())
        .map(|name| (name, last))
}

/// Whether `value` looks like an object of Kubernetes.
pub fn is_object(value: &[u8]) -> bool {
    let starts = [PROTOBUF_MAGIC, ENCRYPTED_MAGIC, b"{\"apiVersion\"", b"{\"kind\""];
    starts.iter().any(|start| value.starts_with(start))
}

/// The controller that has written `value`, if it is an object of Kubernetes that names one.
pub fn controller_of(value: &Bytes) -> Option<String> {
    last_change(value).map(|(name, _)| name)
}

/// The controller that last wrote `value`, and the Unix time of that change if the object has one.
pub fn last_change(value: &Bytes) -> Option<(String, Option<Micros>)> {
    if value.starts_with(PROTOBUF_MAGIC) {
        in_protobuf(value.slice(PROTOBUF_MAGIC.len()..))
    } else if value.starts_with(ENCRYPTED_MAGIC) {
        Some((ENCRYPTED.to_owned(), None))
    } else {
        in_json(value)
    }
}

#[cfg(test)]
mod tests {
    use prost::encoding::bytes::encode;

    use super::*;

    fn field(tag: u32, content: &[u8]) -> Vec<u8> {
        let mut bytes = Vec::new();
        encode(tag, &content.to_vec(), &mut bytes);
        bytes
    }

    fn object(entries: &[(&str, i64)]) -> Bytes {
        let entry = |&(manager, seconds): &(&str, i64)| {
            let manager = Bytes::copy_from_slice(manager.as_bytes());
            let entry = ProtobufEntry { manager, time: Some(ProtobufTime { seconds }) };
            field(17, &entry.encode_to_vec())
        };
        let metadata = [field(1, b"name"), entries.iter().flat_map(entry).collect()].concat();
        let object = [field(1, &metadata), field(2, b"secret")].concat();
        [PROTOBUF_MAGIC, &field(1, b"type"), &field(2, &object)].concat().into()
    }

    #[test]
    fn the_latest_manager_is_the_controller() {
        let of = |entries| controller_of(&object(entries));
        assert_eq!(of(&[("kubectl", 5), ("shop", 9), ("helm", 7)]).unwrap(), "shop");
        assert_eq!(of(&[("shop", 9), ("billing", 9), ("shop", 9)]).unwrap(), "billing or shop");
        assert_eq!(of(&[]), None);
        let json = r#"{"apiVersion":"v1","data":{"managedFields":[{"manager":"decoy"}]},"metadata":
            {"managedFields":[{"manager":"shop","time":"2026-01-02T00:00:00Z","fieldsV1":{}},
            {"manager":"helm","time":"2026-01-01T00:00:00Z"}]}}"#;
        assert_eq!(controller_of(&json.into()).unwrap(), "shop");
        assert_eq!(controller_of(&"k8s:enc:aescbc:v1:key:…".into()).unwrap(), ENCRYPTED);
    }

    #[test]
    fn the_binding_of_a_pod_is_the_schedulers() {
        let of = |conditions: &[&str], bound_at: i64| {
            let time = |seconds| Some(ProtobufTime { seconds });
            let entry = ProtobufEntry { manager: "maker".into(), time: time(5) };
            let condition = |kind: &&str| {
                let changed = ProtobufTime { seconds: bound_at }.encode_to_vec();
                let parts = [field(1, kind.as_bytes()), field(2, b"True"), field(4, &changed)];
                field(2, &parts.concat())
            };
            let status = Vec::from_iter(conditions.iter().flat_map(condition));
            let pod = [field(1, &field(17, &entry.encode_to_vec())), field(3, &status)].concat();
            let value = [PROTOBUF_MAGIC, &field(1, &field(2, b"Pod")), &field(2, &pod)].concat();
            controller_of(&value.into()).unwrap()
        };
        assert_eq!(of(&["PodScheduled"], 5), SCHEDULER);
        assert_eq!([of(&[], 5), of(&["PodScheduled"], 4)], ["maker"; 2]);
        assert_eq!(of(&["PodScheduled", "Ready"], 5), "maker");
    }

    #[test]
    fn a_value_is_untrusted() {
        let name = controller_of(&object(&[(&"\x1b[2J".repeat(1_000), 1)])).unwrap();
        assert!(name.starts_with(r"\u{1b}[2J") && name.len() < 200);
        let whole = object(&[("shop", 9)]);
        for place in 0..whole.len() {
            assert_eq!(controller_of(&whole.slice(..place)), None);
            let mut changed = whole.to_vec();
            changed[place] ^= 0xff;
            assert!(controller_of(&changed.into()).is_none_or(|name| !name.contains("secret")));
        }
        let deep = format!("{{\"kind\":{}", "[".repeat(100_000));
        assert_eq!(controller_of(&deep.into()), None);
    }
}
