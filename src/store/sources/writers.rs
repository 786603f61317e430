//! Says which controller of Kubernetes has made each write, in a snapshot or in a watch. A value is
//! read only for that name, and is not kept.

use laconic_history::counts::controller::last_change;
use laconic_history::names::alternatives;
use laconic_mvcc::api::KeyValue;
use laconic_raft::Micros;
use rustc_hash::FxHashMap;
use xxhash_rust::xxh3::xxh3_64;

/// Beyond this many keys, the earlier writers are forgotten.
const MAX_KEYS: usize = 50_000;

/// The last writer of a key.
struct LastWriter {
    name: String,
    /// Whether its value had named another controller for the same second.
    was_tied: bool,
}

/// Follows the versions of keys in the order in which they were written.
#[derive(Default)]
pub struct Writers(FxHashMap<u64, LastWriter>);

impl Writers {
    /// The controller that has written `version`, and the time that the object states for that.
    pub fn of(&mut self, version: &KeyValue) -> Option<(String, Option<Micros>)> {
        let key = xxh3_64(&version.key);
        let last = self.0.remove(&key);
        // A deletion has no value. Whoever has just changed an object mostly deletes it too.
        if version.version == 0 {
            return last.map(|last| (last.name, None));
        }
        let (names, time) = last_change(&version.value)?;

        // An object's times are whole seconds. If a second controller appears in the second of the
        // last write, that one has written now.
        let was_tied = alternatives(&names).count() > 1;
        let name = match last.filter(|last| alternatives(&names).any(|it| it == last.name)) {
            Some(last) if last.was_tied || !was_tied => last.name,
            Some(last) => alternatives(&names).filter(|it| *it != last.name).collect(),
            None => names,
        };
        if self.0.len() >= MAX_KEYS {
            self.0.clear();
        }
        self.0.insert(key, LastWriter { name: name.clone(), was_tied });
        Some((name, time))
    }
}

#[test]
fn the_earlier_version_decides_a_tie_and_a_deletion() {
    let mut writers = Writers::default();
    let mut of = |version, managers: &[&str]| {
        let entry = |name| format!(r#"{{"manager":"{name}","time":"2026-01-02T00:00:00Z"}}"#);
        let entries = Vec::from_iter(managers.iter().map(entry)).join(",");
        let value = format!(r#"{{"metadata":{{"managedFields":[{entries}]}}}}"#).into();
        writers.of(&KeyValue { version, value, ..KeyValue::default() }).map(|(name, _)| name)
    };
    assert_eq!(of(1, &["maker"]).unwrap(), "maker");
    assert_eq!(of(2, &["maker", "agent"]).unwrap(), "agent");
    assert_eq!(of(3, &["maker", "agent"]).unwrap(), "agent");
    assert_eq!([of(0, &[]), of(0, &[])], [Some("agent".to_owned()), None]);
}
