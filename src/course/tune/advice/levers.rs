//! Divides the way from one set of settings to another into a few steps with names. A *lever* is a
//! group of settings that serve one purpose.

use laconic_budget::report::Change;
use laconic_budget::with_values;
use laconic_raft::Tuning;
use laconic_raft::tuning::{Control, FanOut, HeartbeatTo, Reads};

use super::candidates::{changed, changes};

/// The name of the step that has all remaining changes.
pub const OTHERS: &str = "Other settings";

struct Lever {
    /// Its name, given the settings before and after it.
    name: fn(&Tuning, &Tuning) -> &'static str,
    /// Its settings, the most telling one first.
    settings: &'static [&'static str],
}

/// The levers in the order in which they are pulled.
const LEVERS: [Lever; 13] = [
    // A long resend timeout would keep the heartbeat interval from growing.
    Lever {
        name: |_, _| "Tune resends and probes",
        settings: &["resend_timeout_us", "resend_from", "probe_interval_us"],
    },
    Lever {
        name: |old, new| match (old.fan_out == new.fan_out, new.fan_out) {
            (true, _) => "Tune the quorums",
            (_, FanOut::Chain) => "Relay along a chain",
            (_, FanOut::Thrifty) => "Send only to a quorum",
            _ => "Send to all followers",
        },
        settings: &[
            "fan_out",
            "quorum_spares",
            "chain_length",
            "chain_most_entries",
            "lag_most_entries",
            "silence_is_loss_above_per_mille",
        ],
    },
    Lever { name: |_, _| "Piggyback the commit index", settings: &["eager_commit"] },
    Lever { name: |_, _| "Skip needless heartbeats", settings: &["heartbeat_always"] },
    Lever {
        name: |old, new| match (old.reads == new.reads, new.reads) {
            (true, _) => "Tune the lease",
            (_, Reads::Lease) => "Read under a lease",
            (_, Reads::Confirm) => "Confirm each read",
        },
        settings: &["reads", "lease_margin_us", "check_quorum", "promise_us"],
    },
    Lever {
        name: |old, new| match (old.heartbeat_to, new.heartbeat_to) {
            (HeartbeatTo::Everyone, HeartbeatTo::Watchers) => "Heartbeats to a majority",
            _ => "Fewer replies to heartbeats",
        },
        settings: &["heartbeat_to", "heartbeat_answers", "inquiries", "pre_vote", "check_quorum"],
    },
    Lever {
        name: |old, new| {
            if new.election_timeout_min_us > old.election_timeout_min_us {
                "Longer election timeout"
            } else if new.heartbeat_interval_us > old.heartbeat_interval_us {
                "Longer heartbeat interval"
            } else {
                "Shorter timers"
            }
        },
        settings: &[
            "election_timeout_min_us",
            "heartbeat_interval_us",
            "election_timeout_max_us",
            "election_timeout_under_load_us",
            "promise_us",
            "promise_under_load_us",
        ],
    },
    Lever { name: |_, _| "No heartbeats when idle", settings: &["quiet"] },
    Lever {
        name: |old, new| {
            let size = |it: &Tuning| (it.batch_most_entries, it.batch_most_bytes);
            if size(new) > size(old) { "Larger batches" } else { "Smaller batches" }
        },
        settings: &["batch_most_entries", "batch_most_bytes"],
    },
    Lever {
        name: |old, new| {
            if new.linger_us > old.linger_us { "Longer batch wait" } else { "Shorter batch wait" }
        },
        settings: &["linger_us"],
    },
    Lever { name: |_, _| "Another pipeline depth", settings: &["pipeline_window"] },
    Lever { name: |_, _| "Share acknowledgements", settings: &["shared_acknowledgements"] },
    Lever {
        name: |_, new| {
            if new.control == Control::Adaptive { "Tune at run time" } else { "Fixed settings" }
        },
        settings: &["control", "message_price_us", "detection_target_us"],
    },
];

/// A lever that has been pulled.
pub struct Pulled {
    pub name: &'static str,
    /// Its changes, the most telling one first.
    pub changes: Vec<Change>,
    /// The settings after it.
    pub tuning: Tuning,
}

/// Valid settings that lead step by step `from` one tuning `to` another.
pub fn way(from: &Tuning, to: &Tuning) -> Vec<Pulled> {
    let mut steps: Vec<Pulled> = Vec::new();
    let mut open = Vec::from_iter(&LEVERS);
    let mut present = from.clone();

    // A lever may need another one first.
    while let Some((place, step)) =
        open.iter().enumerate().find_map(|(place, it)| Some((place, it.pull(&present, to)?)))
    {
        open.remove(place);
        present = step.tuning.clone();
        steps.push(step);
    }

    if present != *to {
        steps.push(Pulled { name: OTHERS, changes: changes(&present, to), tuning: to.clone() });
    }
    steps
}

impl Lever {
    /// Gives its settings the values of `target`. Returns `None` if its main settings have those
    /// values already, or if the result breaks a rule.
    fn pull(&self, present: &Tuning, target: &Tuning) -> Option<Pulled> {
        let open = changes(present, target);
        let find = |setting: &&str| open.iter().find(|change| change.setting == *setting).cloned();
        let own = Vec::from_iter(self.settings.iter().filter_map(find));
        if own.iter().all(|change| SHARED.contains(&change.setting)) {
            return None;
        }

        let asked = with_values(present, own.iter().map(|it| (it.setting, &it.to))).ok()?;
        let tuning = changed(&asked, |_| ())?;
        Some(Pulled { name: (self.name)(present, &tuning), changes: own, tuning })
    }
}

/// Several levers need these settings, so a change of them alone has none of the levers' names.
const SHARED: [&str; 5] = [
    "check_quorum",
    "promise_us",
    "promise_under_load_us",
    "lease_margin_us",
    "detection_target_us",
];

#[test]
fn the_way_between_any_two_built_in_profiles_is_valid_and_arrives() {
    let profiles = Vec::from_iter(super::candidates::built_in());
    for (first, from) in &profiles {
        for (second, to) in profiles.iter().filter(|(_, to)| to != from) {
            let steps = way(from, to);
            assert!(steps.iter().all(|step| step.tuning.check().is_ok()), "{first} {second}");
            assert_eq!(&steps.last().unwrap().tuning, to, "{first} {second}");
        }
    }

    let names = way(&profiles[1].1, &profiles[0].1).into_iter().map(|step| step.name);
    let expected = ["Tune resends and probes", "Relay along a chain"];
    assert_eq!(Vec::from_iter(names.take(2)), expected);
}
