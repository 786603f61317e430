//! Imports the messages of other Raft programs, so that the profiler can explain them.

pub use laconic_import::{Ground, Names, Pace, Program};

/// Converts the datagrams of a course replica to a message log.
pub mod course {
    pub use laconic_import::course::{judge, lines};
}

/// Reads packet captures of etcd.
pub mod etcd {
    pub use laconic_import::etcd::{
        Members, MembersError, Requests, Survey, Translator, Way, beside,
    };

    /// Advice for the operator of an etcd cluster.
    pub mod advice {
        pub use laconic_import::etcd::advice::{Traffic, advise, advise_for};
    }

    /// Reads pcap and pcapng files.
    pub mod capture {
        pub use laconic_import::etcd::capture::{Capture, CaptureError, Packet};
    }

    /// Finds the places where a capture lacks packets.
    pub mod gaps {
        pub use laconic_import::etcd::gaps::{Gaps, nobody};
    }

    /// Counts messages while they are captured.
    pub mod live {
        pub use laconic_import::etcd::live::Live;
    }

    // A former path.
    #[doc(hidden)]
    pub mod members {
        pub use laconic_import::etcd::members::{Members, MembersError, Survey, Way};
    }

    /// Estimates the messages inside TLS connections.
    pub mod sealed {
        pub use laconic_import::etcd::sealed::{Records, SealedSurvey, Unsealer, is_record};
    }

    /// Reassembles etcd's messages from packets.
    pub mod tap {
        pub use laconic_import::etcd::tap::{Overview, Sealed, Sighting, Tap};
    }

    /// Checks whether etcd's timers suit its network.
    pub mod timers {
        pub use laconic_import::etcd::timers::{LONGEST_WAIT, Setting, Timers, USUAL_TIMEOUT};
    }
}

/// Infers causes with knowledge of the whole run.
pub mod hindsight {
    pub use laconic_import::hindsight::{Explained, explain};
}

/// Turns a program's messages into records.
pub mod import {
    pub use laconic_import::import::{Importer, Learnt, Silences, Tally};
}

/// Infers the cause of a message.
pub mod infer {
    pub use laconic_import::infer::{Inference, Inferred, Timing};
}

/// Describes which JSON fields of a program carry Raft's messages.
pub mod lexicon {
    pub use laconic_import::lexicon::{Condition, Form, Lexicon, Suggestion, Yes, suggest};

    /// Finds a field in a JSON message.
    pub mod path {
        pub use laconic_import::lexicon::path::{
            Path, entries, entries_at, inner_json, texts, truth, whole,
        };
    }
}

/// The message log, a format that any program can write.
pub mod log {
    pub use laconic_import::log::{
        Entry, Header, Line, LogError, LogReader, Request, VERSION, header, json_line, kind_called,
    };
}

/// A message of another program.
pub mod message {
    pub use laconic_import::message::SeenMessage;

    // Not promised.
    #[doc(hidden)]
    pub use laconic_import::message::Message;
}

/// Maps a program's member names to ranks.
pub mod names {
    pub use laconic_import::names::{MAX_REPLICAS, TooMany};

    // Former paths.
    #[doc(hidden)]
    pub use laconic_import::names::{MAX_REPLICAS as MOST_REPLICAS, Names};
}

/// Converts a run's records to a message log.
pub mod observe {
    pub use laconic_import::observe::{LogExporter, observe};

    // Not promised.
    #[doc(hidden)]
    pub use laconic_import::observe::Observer;
}

/// Reads the log lines of etcd's Raft library.
pub mod raft_text {
    pub use laconic_import::raft_text::{
        Described, Description, Log, Logged, Logs, TimeReader, find,
    };
}

/// Common mistakes in a course replica.
pub mod symptoms {
    pub use laconic_import::symptoms::{Fields, Symptom, SymptomKind, Symptoms, worst_first};

    // Former paths.
    #[doc(hidden)]
    pub use laconic_import::symptoms::SymptomKind as Disease;
}

// Former paths.
#[doc(hidden)]
pub use crate::archive::datagram;
