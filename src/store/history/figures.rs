//! The measurements of each resource of a member during a time slice. Each resource is measured
//! separately, and work that has not finished counts too. A figure that the system does not offer
//! stays 0.

use laconic_raft::Micros;
use serde::{Deserialize, Serialize};

/// Whether `value` is the default, which serde can leave out because a reader assumes it anyway.
pub fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

const fn sum(own: &mut u64, later: &u64) {
    *own = own.saturating_add(*later);
}

fn max(own: &mut u64, later: &u64) {
    *own = (*own).max(*later);
}

/// Merges two figures by keeping the smaller one. 0 means that nothing was measured.
const fn least(own: &mut u64, later: &u64) {
    if *own == 0 || (*later > 0 && *later < *own) {
        *own = *later;
    }
}

fn latest<T: Clone + Default + PartialEq>(own: &mut T, later: &T) {
    if !is_default(later) {
        own.clone_from(later);
    }
}

/// Declares a struct of figures. Each field is preceded by the function that merges two of its
/// values.
macro_rules! figures {
    ($(#[$doc:meta])* $name:ident {
        $($(#[$field_doc:meta])* $merge:ident $field:ident: $type:ty,)*
    }) => {
        $(#[$doc])*
        #[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
        #[serde(default)]
        pub struct $name {
            $($(#[$field_doc])* #[serde(skip_serializing_if = "is_default")] pub $field: $type,)*
        }

        impl $name {
            /// Adds the figures of a `later` time.
            pub fn merge(&mut self, later: &$name) {
                $($merge(&mut self.$field, &later.$field);)*
            }
        }
    };
}

figures! {
    /// The count and the durations of jobs that one thread runs in sequence, such as syncs.
    Work {
        /// The number of jobs that have ended.
        sum count: u64,
        /// The total time of the jobs.
        sum time_us: u64,
        /// The duration of the longest job, or the age of the job in progress if that is longer.
        max longest_us: u64,
    }
}

impl Work {
    /// The mean time of a job.
    pub fn mean_us(&self) -> u64 {
        self.time_us.checked_div(self.count).unwrap_or(self.longest_us)
    }
}

figures! {
    /// The figures that show whether the process got enough CPU time.
    Processor {
        /// The total time by which a thread that only sleeps woke up late.
        sum paused_us: u64,
        /// The longest single delay of that sleeping thread.
        max longest_pause_us: u64,
        /// The longest time for which the core's thread took no event.
        max longest_turn_us: u64,
        /// The CPU time of all threads.
        sum used_us: u64,
        /// How long the threads were ready to run, and waited for a CPU.
        sum run_queue_us: u64,
        /// How long the process was throttled by the CPU limit of its cgroup.
        sum throttled_us: u64,
        /// How long the hypervisor gave the machine's CPUs to others, per CPU.
        sum stolen_us: u64,
        /// The pages of the process's memory that had to be read from a disk.
        sum major_faults: u64,
        /// How much of the process's memory is in swap.
        max swapped_bytes: u64,
    }
}

figures! {
    /// The disk's activity other than the syncs of the log.
    Disk {
        /// The reads of values that were not in memory.
        sum reads: u64,
        /// The total time of the reads.
        sum read_us: u64,
        /// The duration of the longest read.
        max longest_read_us: u64,
        /// The snapshots from other members for which the disk had no room.
        max lacks_room: u64,
        /// 1 if the data directory was gone.
        max lacks_directory: u64,
    }
}

figures! {
    /// The figures of the connection on which a member sends to another member.
    Link {
        /// How long the connection was not open.
        sum down_us: u64,
        /// The part of `down_us` in which a callback carried the frames (rule R95).
        sum callback_us: u64,
        /// How often the connection closed.
        sum closes: u64,
        /// How often the connection opened.
        sum opens: u64,
        /// Why the last attempt to open the connection failed.
        latest error: String,
        /// The attempts that found no process at the port.
        sum refusals: u64,
        /// The attempts that got no answer.
        sum timeouts: u64,
        /// The attempts in which a process took the call, and then did not answer.
        sum unanswered: u64,
        /// The attempts that failed in another way, such as in the TLS handshake.
        sum rejections: u64,
        /// The probes that the other member has answered. An answer needs no disk access.
        sum probes: u64,
        /// The round trip of the fastest probe.
        least fastest_probe_us: u64,
        /// The round trip of the slowest probe, or the age of the unanswered probe.
        max longest_probe_us: u64,
        /// The bytes sent.
        sum sent_bytes: u64,
        /// The further bytes that etcd may have sent only to keep the connection open.
        sum keep_alive_bytes: u64,
        /// The bytes received from the other member.
        sum received_bytes: u64,
        /// The bytes that waited to be sent.
        max backlog_bytes: u64,
        /// The round-trip time that the kernel's TCP has measured.
        max tcp_round_trip_us: u64,
        /// The segments that the kernel has sent.
        sum tcp_segments: u64,
        /// The segments that the kernel had to send again.
        sum tcp_retransmissions: u64,
        /// The bytes that the other machine has acknowledged.
        sum tcp_delivered_bytes: u64,
        /// A leader's usual round trip, which includes the follower's sync.
        max round_trip_us: u64,
    }
}

impl Link {
    /// A backlog above this size builds up only on a link that is too slow.
    pub const LONG_BACKLOG_BYTES: u64 = 32 << 10;

    /// Whether the connection is saturated: it delivers as much as it can, and more data waits.
    pub const fn is_saturated(&self) -> bool {
        let backlog = Link::LONG_BACKLOG_BYTES;
        self.backlog_bytes >= backlog && self.tcp_delivered_bytes >= backlog / 2
    }

    /// Whether the kernel's round trip takes most of the `latency_goal`. A client's delayed
    /// acknowledgements alone can make it 40 ms.
    pub const fn is_far_for_a_client(&self, latency_goal: Micros) -> bool {
        self.tcp_round_trip_us >= latency_goal.0 * 6 / 10 && self.tcp_round_trip_us > 50_000
    }
}

figures! {
    /// A member's leader, alarms, waiting requests and leases.
    ClusterStatus {
        /// The rank of the last leader that the member knew.
        latest leader: Option<u8>,
        /// How long the member knew no leader.
        sum leaderless_us: u64,
        /// The requests that waited for the cluster at the end of a second.
        max waiting: u64,
        /// The age of the oldest waiting request.
        max longest_wait_us: u64,
        /// How long the alarm NOSPACE was active.
        sum no_space_us: u64,
        /// How long the alarm CORRUPT was active, unless a migration had raised it.
        sum corrupt_us: u64,
        /// How long a migration had closed the store to clients.
        sum closed_us: u64,
        /// The leases that the member let expire as the leader.
        sum expired_leases: u64,
        /// The expired leases that their clients had renewed at least once.
        sum lapsed_leases: u64,
        /// The `lapsed_leases` that had no key.
        sum lapsed_without_keys: u64,
        /// The median time to live of the store's leases.
        latest lease_ttl_us: u64,
        /// The leases that are more than twice as old as their time to live. A renewed lease counts
        /// too, because only the leader knows of renewals.
        max aged_leases: u64,
        /// How long the member let writes wait for the budget, as the leader.
        max batch_wait_us: u64,
    }
}
