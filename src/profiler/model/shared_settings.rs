//! The settings that a simulated and a served cluster have in common, with their names in `--set`.

/// A setting that `--set` changes in both kinds of cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SharedSetting {
    /// How long a write may wait for others.
    BatchWait,
    /// The time between heartbeats.
    HeartbeatInterval,
    /// The shortest election timeout.
    ElectionTimeout,
    /// The number of voters.
    Members,
    /// The median round trip between members.
    RoundTrip,
    /// The bandwidth of each link between members.
    Bandwidth,
    /// The median time of a disk's sync.
    Sync,
    /// A factor on the requests.
    Load,
}

/// Each setting with its name, and with its key in a profile or a scenario if it has one.
const NAMES: [(SharedSetting, &str, Option<&str>); 8] = [
    (SharedSetting::BatchWait, "batch-wait", Some("linger_us")),
    (SharedSetting::HeartbeatInterval, "heartbeat-interval", Some("heartbeat_interval_us")),
    (SharedSetting::ElectionTimeout, "election-timeout", Some("election_timeout_min_us")),
    (SharedSetting::Members, "members", Some("replicas")),
    (SharedSetting::RoundTrip, "round-trip", None),
    (SharedSetting::Bandwidth, "bandwidth", None),
    (SharedSetting::Sync, "sync", None),
    (SharedSetting::Load, "load", None),
];

impl SharedSetting {
    /// The setting with this name or key.
    pub fn called(text: &str) -> Option<SharedSetting> {
        let dashed = text.replace('_', "-");
        let row = NAMES.iter().find(|(_, name, key)| *name == dashed || *key == Some(text));
        row.map(|(setting, ..)| *setting)
    }

    /// The names of all settings.
    pub fn names() -> impl Iterator<Item = &'static str> {
        NAMES.iter().map(|(_, name, _)| *name)
    }

    /// Its name, such as `batch-wait`.
    pub const fn name(self) -> &'static str {
        NAMES[self as usize].1
    }

    /// Its key in a profile or a scenario, such as `linger_us`.
    pub const fn key(self) -> Option<&'static str> {
        NAMES[self as usize].2
    }
}

/// Reads the factor of [`SharedSetting::Load`], such as `2` or `2x`.
///
/// # Errors
/// The rule that `text` breaks.
pub fn load_factor(text: &str) -> Result<f64, &'static str> {
    let factor = text.trim_end_matches('x').parse().ok();
    factor.filter(|factor| (0.1..=100.0).contains(factor)).ok_or("must be a factor from 0.1 to 100")
}
