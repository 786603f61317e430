//! Sets of counters that can be added and subtracted.

use serde::{Deserialize, Serialize, Serializer};

macro_rules! counters {
    ($(#[$doc:meta])* $name:ident { $($(#[$field_doc:meta])* $field:ident,)* }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
        #[serde(default)]
        pub struct $name {
            $($(#[$field_doc])* pub $field: u64,)*
        }

        impl $name {
            /// Adds `other`.
            pub const fn add(&mut self, other: &$name) {
                $(self.$field = self.$field.saturating_add(other.$field);)*
            }

            /// Adds what this process has measured, which cannot overflow. Without a check for
            /// that, the compiler adds several counters at once.
            pub const fn add_measured(&mut self, other: &$name) {
                $(self.$field = self.$field.wrapping_add(other.$field);)*
            }

            /// What remains without `other`.
            pub const fn without(&self, other: &$name) -> $name {
                $name { $($field: self.$field.saturating_sub(other.$field),)* }
            }

            /// Serializes only the counters that are not 0.
            pub fn without_zeros<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
                let all = [$((stringify!($field), self.$field),)*];
                out.collect_map(all.into_iter().filter(|(_, count)| *count > 0))
            }
        }
    };
}

counters! {
    /// What some requests have done.
    Tally {
        /// All requests, also keep-alives.
        requests,
        /// The requests that went into the log.
        commits,
        /// The reads that the leader had to confirm.
        reads,
        /// The writes' parts of the batches that carried them, in millionths.
        batch_parts,
        /// The reads' parts of confirmations, in millionths.
        confirmation_parts,
        /// The size of the writes.
        bytes_written,
        /// The size of the responses and events.
        bytes_returned,
        /// The events sent to watchers.
        events,
        /// The time of all requests together.
        busy_us,
        /// The writes that stored what was already there.
        unchanged,
        /// The reads that got the same answer as the same client's last such read.
        polls,
        /// The lists of many keys that had no limit.
        unpaged,
        /// The keys in those lists.
        unpaged_keys,
        /// The requests that ended with an error.
        failed,
        /// The others that took longer than the latency goal.
        slow,
        /// The transactions with writes whose comparisons failed.
        conflicts,
        /// The keys that were returned or deleted.
        keys,
        /// The time of reading keys.
        read_us,
    }
}

impl Tally {
    /// How much the tally counts for keeping its row: a kilobyte or a millisecond of reading as
    /// much as a request.
    pub(crate) const fn weight(&self) -> u64 {
        let bytes = self.bytes_written + self.bytes_returned;
        self.requests + self.events + (bytes + self.read_us) / 1_000
    }
}

counters! {
    /// What a member has spent, and its part of the minimum.
    Spent {
        /// The writes that it has committed as the leader.
        commits,
        /// The committed writes that arrived while another was not committed yet.
        overlaps,
        /// The messages for writes and reads that it has caused by asking spare followers.
        spare_messages,
        /// Those that it has caused by sending each batch to both followers on long links.
        third_copy_messages,
        /// The syncs of its log.
        log_syncs,
        /// The time of those syncs together.
        log_sync_us,
        /// All its calls of `fsync` and `fdatasync`.
        syncs,
        /// The bytes that it has written to its disk: whole pages, and snapshots too.
        bytes_written,
        /// The fewest messages that could have reached a quorum for its writes and reads.
        /// [`laconic_mvcc::measure::CostLowerBound`] defines this minimum and the following ones.
        min_quorum_messages,
        /// The fewest messages that could have served the requests that arrived at followers.
        min_follower_messages,
        /// The fewest commit notices that could have served its watchers and its writing clients.
        min_notice_messages,
        /// The fewest heartbeats that could have met the failover goal in idle times.
        min_idle_messages,
        /// The fewest syncs that could have stored its writes.
        min_syncs,
        /// The fewest bytes that could have replicated its writes.
        min_bytes_sent,
        /// The fewest bytes that could have stored its writes.
        min_bytes_written,
    }
}

counters! {
    /// Where some requests have spent their time.
    StageTimes {
        /// The number of those requests.
        requests,
        /// Waiting for their turn, or for others to share a batch with.
        queue_us,
        /// Waiting at a follower for the leader's answer.
        leader_us,
        /// Waiting for this member's disk.
        disk_us,
        /// Waiting for the answers of followers.
        followers_us,
        /// Waiting for entries to be applied.
        apply_us,
        /// Reading keys.
        read_us,
        /// Waiting for the client to take the response.
        send_us,
        /// The rest: the upload, a password, or a thread to run on.
        other_us,
    }
}

/// The fraction that `some` is of `all`; 0 if `all` is 0.
pub fn part(some: u64, all: u64) -> f64 {
    if all == 0 { 0.0 } else { some as f64 / all as f64 }
}
