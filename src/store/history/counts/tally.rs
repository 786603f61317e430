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

            /// Adds `other`, which this process has measured itself, so that the sum cannot
            /// overflow. Without an overflow check, the compiler adds several counters at once.
            pub const fn add_measured(&mut self, other: &$name) {
                $(self.$field = self.$field.wrapping_add(other.$field);)*
            }

            /// The counters after subtracting `other`.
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
    /// The counters for a group of requests, such as those of one client.
    Tally {
        /// All requests, also keep-alives.
        requests,
        /// The requests that went into the log.
        commits,
        /// The linearizable reads for which the leader had to confirm its leadership.
        reads,
        /// The sum of the writes' shares of the batches that carried them, in millionths of a
        /// batch.
        batch_parts,
        /// The sum of the reads' shares of leadership confirmations (`ReadIndex` rounds), in
        /// millionths of a round.
        confirmation_parts,
        /// The size of the writes.
        bytes_written,
        /// The size of the responses and events.
        bytes_returned,
        /// The events sent to watchers.
        events,
        /// The time of all requests together.
        busy_us,
        /// The writes that stored the value that the key already had.
        unchanged,
        /// The reads that got the same answer as the same client's last such read.
        polls,
        /// The range requests that returned many keys and had no limit.
        unpaged,
        /// The keys that the `unpaged` requests returned.
        unpaged_keys,
        /// The requests that ended with an error.
        failed,
        /// The successful requests that took longer than the latency goal.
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
    /// The requests that did not fail.
    pub const fn answered(&self) -> u64 {
        self.requests.saturating_sub(self.failed)
    }

    /// The tally's weight when the table decides which rows to keep. A kilobyte, or a millisecond
    /// of reading, weighs as much as a request.
    pub(crate) const fn weight(&self) -> u64 {
        let bytes = self.bytes_written + self.bytes_returned;
        self.requests + self.events + (bytes + self.read_us) / 1_000
    }
}

counters! {
    /// The resources that a member has used, and its share of the theoretical minimum for the same
    /// work.
    Spent {
        /// The writes that the member has committed as the leader.
        commits,
        /// The committed writes that arrived while another was not committed yet.
        overlaps,
        /// The messages for writes and reads that the member has caused by asking more followers
        /// than a quorum needs.
        spare_messages,
        /// The messages that the member has caused by sending each batch to both followers on long
        /// links.
        third_copy_messages,
        /// The syncs of the member's log.
        log_syncs,
        /// The total time of the log's syncs.
        log_sync_us,
        /// All of the member's calls of `fsync` and `fdatasync`.
        syncs,
        /// The bytes that the member has written to its disk, in whole pages and including
        /// snapshots.
        bytes_written,
        /// The fewest messages that could have reached a quorum for the member's writes and reads.
        /// [`laconic_mvcc::measure::CostLowerBound`] defines this minimum and the following ones.
        min_quorum_messages,
        /// The fewest messages that could have served the requests that arrived at followers.
        min_follower_messages,
        /// The fewest commit notices that could have served the member's watchers and writing
        /// clients.
        min_notice_messages,
        /// The fewest heartbeats that could have met the failover goal in idle times.
        min_idle_messages,
        /// The fewest syncs that could have stored the member's writes.
        min_syncs,
        /// The fewest bytes that could have replicated the member's writes.
        min_bytes_sent,
        /// The fewest bytes that could have stored the member's writes.
        min_bytes_written,
    }
}

counters! {
    /// The time that a group of requests has spent in each stage of processing.
    StageTimes {
        /// The number of requests in the group.
        requests,
        /// The time in a queue, or waiting for other requests to share a batch with.
        queue_us,
        /// The time waiting at a follower for the leader's answer.
        leader_us,
        /// The time waiting for this member's disk.
        disk_us,
        /// The time waiting for the answers of followers.
        followers_us,
        /// The time waiting for entries to be applied.
        apply_us,
        /// The time of reading keys.
        read_us,
        /// The time waiting for the client to take the response.
        send_us,
        /// The remaining time: receiving the request, checking a password, or waiting for a thread.
        other_us,
    }
}

/// The fraction that `some` is of `all`; 0 if `all` is 0.
pub fn part(some: u64, all: u64) -> f64 {
    if all == 0 { 0.0 } else { some as f64 / all as f64 }
}
