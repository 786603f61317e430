//! The library, item by item. Every path here is a promise (`docs/reference/promises.md`), so the
//! crates behind it are free to rename and move what they contain. Make a new type
//! `#[non_exhaustive]` before you add it.
//!
//! Rustdoc shows each item once. Two kinds of export are hidden from it:
//!
//! - *Former paths* are old names, and second paths to an item. They are still promised, and
//!   `tests/released/` fails to compile without them.
//! - Items that are *not promised* are public only because our own tests and benchmarks use them.

pub mod budget;
pub mod foreign;
pub mod raft;
pub mod sim;

/// Profiles, which are sets of settings. Begin with [`load`](crate::tuning_file::load).
pub mod tuning_file {
    pub use laconic_model::tuning_file::{
        EMBEDDED, ExplainedKnob, ExplainedProfile, Profile, TuningFileError, base_of, explain,
        load, parse,
    };
}

/// The records from which all counts, traces and reports are computed.
pub mod record {
    pub use laconic_records::{
        AnswerKind, ClientRequest, Decision, Ends, Fact, Fate, Knob, KnobChange, MessageEnd,
        MessageId, Reason, Record, RequestId, SIMULATOR, Sink, Trigger, Upgrade, VERSION, Work,
        changed_knobs, incarnation_of, numbers_before, request_id, under_both,
    };

    /// A record's binary format.
    pub mod frame {
        pub use laconic_records::frame::{
            FRAME_BYTES, decode, encode, encode_into, encode_numbered, number,
        };

        // Former paths.
        #[doc(hidden)]
        pub use laconic_records::frame::VERSION;
    }

    // Former paths.
    #[doc(hidden)]
    pub use laconic_records::incarnation_of as life_of;

    // Not promised.
    #[doc(hidden)]
    pub use laconic_records::samples;
}

/// The files of a saved run.
pub mod archive {
    pub use laconic_records::archive::{
        FileHeader, HistoryError, ReadRecords, RecordFile, RecordFileError, RecordReader, RunFiles,
        RunRecords, read_history, read_records,
    };

    /// The datagrams that a real run of another program has saved.
    pub mod datagram {
        pub use laconic_records::archive::datagram::{
            Datagram, DatagramsError, FILE, line, omits_zeros, read,
        };
    }

    // Former paths.
    #[doc(hidden)]
    pub use laconic_records::archive::{Ground, Program, Symptom, SymptomKind as Disease};
}

/// The clock that times records.
pub mod clock {
    pub use laconic_records::MonotonicClock;
}

/// The write-ahead log, which keeps a member's term, vote and entries on disk.
pub mod wal {
    pub use laconic_wal::{
        Directory as Folder, Files, Opened, Owner, Room, SEGMENT_BYTES, Snapshot, Store,
        StoreError, set_aside,
    };
}

/// The controller that adjusts a replica's heartbeats and batching while it runs.
pub mod control {
    pub use laconic_replica::control::Controller;

    /// Chooses the cheapest heartbeats that detect a crash in time.
    pub mod heartbeats {
        pub use laconic_replica::control::heartbeats::{Goal, Link, PARTS_OF_LATENESS, Plan, plan};
    }

    /// Chooses how long a batch waits for more entries.
    pub mod linger {
        pub use laconic_replica::control::linger::Linger;
    }
}

/// The course's replica, without I/O.
pub mod replica {
    pub use laconic_replica::{Arrival, MAX_RECALLED, Named, Replica, named_by};
    pub use laconic_wal::Written;

    // Former paths.
    #[doc(hidden)]
    pub use super::{clock, control, interface, kv, record, store, wire};
    #[doc(hidden)]
    pub use laconic_replica::MAX_RECALLED as MOST_RECALLED;
    #[doc(hidden)]
    pub use laconic_sim::virtual_time::Observer;
}

/// The course's requests and answers.
pub mod interface {
    pub use laconic_records::{Address, BadAddress, OperationKind, Outcome, Text};
    pub use laconic_replica::interface::{Answer, Operation, Request};
}

/// The key-value table of the course's replica.
pub mod kv {
    pub use laconic_replica::kv::{Command, Store};
}

/// The course's datagrams.
pub mod wire {
    pub use laconic_records::{BadMembership, Garbage, Membership};
    pub use laconic_replica::wire::{
        BadRequest, Datagram, MAX_DATAGRAM_BYTES, MeasuredDatagram, Payload, SMALL_CHARGE,
        SOCKET_BYTES, decode, decode_bad_request, encode, encoded_length, socket_charge,
    };

    // Former paths.
    #[doc(hidden)]
    pub use laconic_replica::wire::MAX_DATAGRAM_BYTES as MOST_DATAGRAM_BYTES;
}

/// The course's replica as a process.
pub mod service {
    pub use laconic_process::{
        AdminCommand, AdminError, Arguments, BadArguments, BadEnvironment, Environment,
        check_inherited, run, run_with_data, send_admin_command, timer_lateness,
    };

    // Former paths.
    #[doc(hidden)]
    pub use laconic_process::{
        AdminCommand as Order, AdminError as NotDone, send_admin_command as give,
    };
}

/// Prometheus metrics, computed from records.
pub mod metrics {
    pub use laconic_instruments::metrics::{
        EPOCH_SECONDS, KeptMetrics, MetricsHandle, MetricsSink, OpenMetrics, ProcessGauges,
        SeenHandle, SeenMetrics, core_status_json, ended_now, status_json,
    };

    /// The text formats of Prometheus and OpenMetrics.
    pub mod exposition {
        pub use laconic_instruments::metrics::exposition::{Format, Series, by_series, samples};
    }

    /// The name, type and labels of each metric.
    pub mod family {
        pub use laconic_instruments::metrics::family::{
            APPLIED_INDEX, BATCH_ENTRIES, BUDGET_ALLOWED, BUDGET_SPENT, BUILD_INFO,
            CLIENT_REQUESTS, COMMIT_FLOOR, COMMIT_INDEX, COMMIT_LATENCY, DATAGRAMS_DROPPED,
            DISK_FREE, DISK_SIZE, ELECTIONS, FAMILIES, FORMER_LEADERLESS, FORMER_READ_FLOOR,
            FORMER_UPTIME, Family, FamilyKind, LAST_INDEX, LEADER, LEADER_CHANGES, LEADERLESS,
            LEASE_REMAINING, MESSAGES_HANDLED, MESSAGES_PER_COMMIT, MESSAGES_PER_COMMIT_FLOOR,
            MESSAGES_PER_READ, MESSAGES_RECEIVED, MESSAGES_SENT, Occurs, PEER_LAG, PEER_LOSS,
            PEER_ROUND_TRIP, PROCESS_CPU, PROCESS_DESCRIPTORS, PROCESS_MEMORY, REPLICA_LABEL,
            REPLICAS, REQUEST_DURATION, REQUESTS_HELD, RESEND_TIMEOUTS, ROLE, SENT_BYTES,
            START_TIME, STEPPED_DOWN, STORED_BYTES, STORED_ENTRIES, SYNC_DURATION, TELEMETRY_COST,
            TERM, TRUNCATED_ENTRIES, TUNING, TUNING_CHOICE, markdown_table,
        };

        // Not promised.
        #[doc(hidden)]
        pub use laconic_instruments::metrics::family::FORMER;
    }
}

/// Black boxes and postmortems.
pub mod recorder {
    pub use laconic_instruments::recorder::{
        BlackBox, BlackBoxError, BoxHeader, Failure, InFlight, KnownState, Later, Leader,
        OpenRequest, Postmortem, ReadBox, Registered, ReplicaState, SLOTS, SeenLogs, Where,
        examine, read_box,
    };
}

/// Traces for Perfetto.
pub mod trace {
    pub use laconic_instruments::trace::{Arrows, BadSpans, SpanFile, Window, draw};
}

/// The terminal view.
#[cfg(feature = "top")]
pub mod top {
    pub use laconic_top::{
        Away, Latency, Reading, Scrape, Target, View, Viewport, draw, scrape, targets_of,
    };
}

/// Ctrl-C and other signals.
pub mod interrupt {
    pub use laconic_util::interrupt::{seen, survive_file_size_limit, watch};
}

/// Resumable results of a long job.
pub mod journal {
    pub use laconic_util::journal::{Journal, JournalError, Shard, difference, read};
}

/// Spelling suggestions.
pub mod nearest {
    pub use laconic_util::nearest::{did_you_mean, nearest, shorten_unknown_field};
}

/// Text files that may be compressed.
pub mod text_file {
    pub use laconic_util::text_file::{
        Stream, json_reason, open, open_text, printable, read, read_line, shell_word,
    };
}

// Former paths.
#[doc(hidden)]
pub use sim::{campaign, tune};
#[doc(hidden)]
pub use wal as store;
