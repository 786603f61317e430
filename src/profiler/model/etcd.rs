//! The terms that the readers of etcd share with the model of its timers.

use serde::{Deserialize, Serialize};

/// Where a member of etcd gets one of its settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Place {
    /// The command line. etcd does not start if the flag's variable is set too.
    Flag,
    /// The environment.
    Variable,
    /// A configuration file, beside which etcd ignores all flags and variables.
    File,
    /// The `etcd-arg` of k3s, which writes etcd's file anew at each start.
    K3s,
    /// The `etcd-arg` of RKE2, which does the same.
    Rke2,
}

impl Place {
    /// The distribution of Kubernetes to which the program or the file at `path` belongs.
    pub fn of_distribution(path: &str) -> Option<Place> {
        let program = path.split(' ').next()?.rsplit('/').next()?;
        if path.contains("/rancher/k3s/") || matches!(program, "k3s" | "k3s-server") {
            Some(Place::K3s)
        } else {
            path.contains("/rancher/rke2/").then_some(Place::Rke2)
        }
    }
}

/// Why a cluster of etcd has elected a leader.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ElectionCause {
    /// The leader was stopped on purpose, or restarted together with other members.
    Rollout,
    /// A client has moved the leadership.
    Transfer,
    /// The leader's process has ended, and nothing shows that this was planned.
    Restart,
    /// The leader waited for its disk.
    DiskStall,
    /// The leader was silent, and no sync was slow: it was paused, short of CPU or cut off.
    Pause,
    /// Nothing has measured the cause.
    #[default]
    Unknown,
}

impl ElectionCause {
    /// The cause in a few words.
    pub const fn words(self) -> &'static str {
        match self {
            ElectionCause::Rollout => "rollout",
            ElectionCause::Transfer => "moved on request",
            ElectionCause::Restart => "restart of the leader",
            ElectionCause::DiskStall => "stall of a disk",
            ElectionCause::Pause => "pause, CPU or network",
            ElectionCause::Unknown => "unknown",
        }
    }

    /// Whether the former leader may have been alive, so that a longer timeout could have kept it.
    pub const fn is_needless(self) -> bool {
        matches!(self, ElectionCause::DiskStall | ElectionCause::Pause | ElectionCause::Unknown)
    }
}
