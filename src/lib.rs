//! Laconic: a Raft key-value store that knows why it sent every message, with a simulator and a
//! message-budget profiler.
//!
//! This package contains the program ([`cli`]) and the library. `docs/architecture.md` is a tour of
//! the crates behind it.
//!
//! This file lists the library item by item, because every path here is a promise
//! (`docs/promises.md`). The crates are free to rename and move what they contain. Make a new type
//! `#[non_exhaustive]` before you add it.
//!
//! In comments, "design §5" is a section of `docs/research/design.md`, "interface §4" is a section
//! of `docs/interface.md`, and "R7" is a rule in `docs/rules.md`.

// The inner modules only group items, which have their own documentation.
#![allow(missing_docs)]

pub mod cli;

pub use budget::tuning_file;
pub use sim::{campaign, tune};

/// The consensus core, without I/O.
pub mod raft {
    pub use laconic_raft::{
        Cause, Configuration, Deposed, Disposition, Entry, Event, FollowerStatus, Form, Handled,
        Incarnation as Life, Index, Input, Kind, LingerRule, Lingering, MAX_RANKS as MOST_MEMBERS,
        Mark, Marks, Member, MemberSet, Message, Micros, Output, Raft, RoleName, Round, Status,
        Stored, Term, Ticket, To, Tuning, Unstored, Why, choices_of, limits_of,
    };
    pub mod grounds {
        pub use laconic_raft::grounds::Grounds;
    }
    pub mod invariants {
        pub use laconic_raft::invariants::{Broken, Invariants, check_all};
    }
    pub mod log {
        pub use laconic_raft::log::{ENTRY_FRAMING_BYTES, Log, MAX_IN_ROW as MOST_IN_ROW};
    }
    pub mod message {
        pub use laconic_raft::message::{
            Append, AppendReply, Cause, Form, Hint, Kind, MAX_HOPS as MOST_HOPS, Message, Position,
            PreVote, PreVoteReply, Question, Refusal, Repeated, Route, Transfer, Vote, VoteReply,
            Why,
        };
    }
    pub mod tuning {
        pub use laconic_raft::tuning::{
            Control, FanOut, HeartbeatAnswers, HeartbeatTo, MAX_INQUIRIES as MOST_INQUIRIES,
            MIN_INQUIRY_TIMEOUT as LEAST_INQUIRY_TIMEOUT, Reads, ResendFrom, Tuning, Violation,
            inquiries_take, inquiry_gap,
        };
    }
}

/// The facts that a member records.
pub mod record {
    #[doc(hidden)]
    pub use laconic_records::samples;
    pub use laconic_records::{
        AnswerKind, ClientRequest, Decision, Ends, Fact, Fate, Knob, KnobChange, MessageEnd,
        MessageId, Reason, Record, RequestId, SIMULATOR, Sink, Trigger, Upgrade, VERSION, Work,
        changed_knobs, incarnation_of as life_of, numbers_before, request_id, under_both,
    };
    pub mod frame {
        pub use laconic_records::frame::{
            FRAME_BYTES, VERSION, decode, encode, encode_into, encode_numbered, number,
        };
    }
}

/// The files of a saved run.
pub mod archive {
    pub use laconic_records::archive::{
        FileHeader, Ground, HistoryError, Program, ReadRecords, RecordFile, RecordFileError,
        RecordReader, RunFiles, RunRecords, Symptom, SymptomKind as Disease, read_history,
        read_records,
    };
    pub mod datagram {
        pub use laconic_records::archive::datagram::{
            Datagram, DatagramsError, FILE, line, omits_zeros, read,
        };
    }
}

/// The clock that times records.
pub mod clock {
    pub use laconic_records::MonotonicClock;
}

/// The write-ahead log.
pub mod store {
    pub use laconic_wal::{
        Files, Folder, Opened, Owner, Room, SEGMENT_BYTES, Snapshot, Store, StoreError, set_aside,
    };
}

/// Sets the core's knobs while it runs.
pub mod control {
    pub use laconic_control::Controller;
    pub mod heartbeats {
        pub use laconic_control::heartbeats::{Goal, Link, PARTS_OF_LATENESS, Plan, plan};
    }
    pub mod linger {
        pub use laconic_control::linger::Linger;
    }
}

/// The course's replica, without I/O.
pub mod replica {
    pub use crate::{clock, control, interface, kv, record, store, wire};
    pub use laconic_replica::{Arrival, MAX_RECALLED as MOST_RECALLED, Named, Replica, named_by};
    pub use laconic_sim::virtual_time::Observer;
    pub use laconic_wal::Written;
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
        BadRequest, Datagram, MAX_DATAGRAM_BYTES as MOST_DATAGRAM_BYTES, MeasuredDatagram, Payload,
        SMALL_CHARGE, SOCKET_BYTES, decode, decode_bad_request, encode, encoded_length,
        socket_charge,
    };
}

/// The course's replica as a process.
pub mod service {
    pub use laconic_process::{
        AdminCommand as Order, AdminError as NotDone, Arguments, BadArguments, BadEnvironment,
        Environment, check_inherited, run, run_with_data, send_admin_command as give,
        timer_lateness,
    };
}

/// The course's simulator, its fault campaigns and its tuner.
pub mod sim {
    pub mod books {
        pub use laconic_sim::accounting::{Account, Balance, IncarnationAccounts as LifeAccounts};
    }
    pub mod calibration {
        pub use laconic_sim::calibration::Samples;
    }
    pub mod campaign {
        #[doc(hidden)]
        pub use laconic_campaign::panics;
        pub use laconic_sim::campaign::draw::draw;
        pub use laconic_sim::campaign::{
            Case, Coverage, Options, Tally, Violation, ViolationKind, try_case, try_seed,
        };
        pub mod case {
            pub use laconic_sim::campaign::case::{Case, FAULTS_END, Options};
        }
        pub mod coverage {
            pub use laconic_sim::campaign::coverage::{Coverage, Tally};
        }
        pub mod draw {
            pub use laconic_sim::campaign::draw::draw;
        }
        pub mod judge {
            pub use laconic_sim::campaign::judge::{Violation, ViolationKind, judge};
        }
        pub mod results {
            pub use laconic_campaign::results::{BLOCK, Failure, MergeError, Plan};
            pub use laconic_sim::campaign::driver::ENOUGH_RUNS;
            pub use laconic_sim::campaign::library::{Block, Found, merge, open};
        }
        pub mod runner {
            pub use laconic_sim::campaign::library::{Watcher, run_all};
        }
        pub mod shrink {
            pub use laconic_sim::campaign::shrink::{Shrunk, shrink, size};
        }
        pub mod story {
            pub use laconic_sim::campaign::story::tell;
        }
    }
    pub mod course {
        pub use laconic_sim::course::{
            Course, Effect, Incident, Liveness as Life, LossReason, Over,
        };
        pub mod incoming {
            pub use laconic_sim::course::incoming::{
                CLIENTS, Content, Incoming, Incorrect, Unreadable, address_of, client_address,
                client_at, parse, replica_at,
            };
        }
        pub mod score {
            pub use laconic_sim::course::score::{
                Benchmark, Check, Conclusion, Counts, Duplicate, GENERATION_CHECK, INCORRECT_CHECK,
                Unanswered,
            };
        }
        pub mod summary {
            pub use laconic_sim::course::summary::{OneLine, Summary};
        }
    }
    pub mod delays {
        pub use laconic_sim::delays::{COLD_AFTER, Delays, Pace, Quantiles, Syncs, Warmth};
    }
    pub mod fold {
        pub use laconic_sim::fold::{EarlyOk, EarlyRefusal, MessageTable, RunFold};
    }
    pub mod folder {
        pub use laconic_sim::folder::{
            FolderError, PRINTED, Scratch, Tuned, begin, clear, client_requests, files_of_a_run,
            finish, run_json, run_json_before,
        };
    }
    pub mod history {
        pub use laconic_sim::history::{Action, ClientOperation, Fault, HistoryVerdict, judge};
    }
    pub mod ideal_store {
        pub use laconic_sim::ideal_store::{fails_generation, run};
    }
    pub mod outcome {
        pub use laconic_sim::outcome::{
            Messages, Row, RunMeasurements, RunOutcome, SCHEMA, Setup, judge,
        };
    }
    pub mod pace {
        pub use laconic_sim::pace::Pacing;
    }
    pub mod random_stream {
        pub use laconic_campaign::random_stream::{Probability, RandomStream, scramble};
    }
    pub mod real {
        pub use laconic_sim::real::{RealError, RealOptions, RealRun, RequestSend, run};
    }
    pub mod recorder {
        pub use laconic_sim::recorder::Recorder;
    }
    pub mod report {
        pub use laconic_sim::report::{Line, RunReport};
    }
    pub mod scenario {
        pub use laconic_sim::scenario::{
            COURSE, Event, EventKind, Fault, FaultKind, FaultTarget as Whom, Found, Network,
            Scenario, ScenarioError, Tests, Thresholds, Warning, names,
        };
    }
    pub mod tune {
        #[doc(hidden)]
        pub use laconic_sim::tune::Journal;
        pub use laconic_sim::tune::{
            ComparedProfile, ComparedRow, Comparison, Examined, Experiment, ExperimentError,
            Figures, Finalist, Floors, ForkError, Forked, Found, FrontMember, JOURNAL, OBJECTIVES,
            Objective, Progress, Quantiles, Rerun, RunFigures, Runner, SEEDS, Search,
            SearchJournal, SearchObserver as Watcher, Trial, TuneError, Verdict, Weights, compare,
            conclude, document, files_of_a_search, finalists, fork, gather, knob, leave_finalists,
            model, profile_text, side_by_side, verify, write_front,
        };
    }
    pub mod virtual_time {
        #[doc(hidden)]
        pub use laconic_campaign::Disk;
        pub use laconic_sim::virtual_time::{
            Keep, Observer, Outage, Retuning, VirtualOptions, VirtualRun, run, run_given,
            run_observed, run_retuned, run_retuned_observed, true_time,
        };
    }
}

/// The message budget and its reports.
pub mod budget {
    pub use laconic_budget::html::html;
    pub use laconic_budget::{
        Analysis, Block, BudgetReport, Chart, Difference, FactsError, FrontPlot, FrontPoint,
        Limits, Phases, RunInfo, SpreadPanel, SpreadRow, Standing, StatedBy, Table, apply, chart,
        chart_names, diff, document, escaped, html_of_difference, limited, markdown, page,
        read_run, spreads, summary, text, turn, written,
    };
    pub mod bounds {
        pub use laconic_budget::bounds::{
            Demand, LedSpan, Lingered, ample_lag, batches_by_linger, fewest_batches,
            fewest_messages, messages_per_batch, others_needed, simulator_floor, textbook,
            thrifty_star, with_loss,
        };
    }
    pub mod html {
        pub use laconic_budget::html::{
            SCRIPTS, changes, embedded, html, html_of_difference, problems, scripts, sections,
            style,
        };
    }
    pub mod report {
        pub use laconic_budget::report::{
            Accounting as Books, BudgetReport, CauseShare, Change, ChangedKnob, DecisionRow,
            Distribution, EventRow, FailedCheck, FateRow, Figure, Finding, FindingVerdict,
            LatencyRow, LimitRow, LingerPoint, LinkRow, MessageRow as Traveller, Model, ModelRow,
            Number, PhaseRow, Recommendation, Reference, RequestStory, RunSummary, RunVerdict,
            SCHEMA, SpaceTime, Spread, StageRow, TableRow, TradeOff, Verification, VerifiedRow,
        };
    }
    pub mod tuning_file {
        pub use laconic_budget::tuning_file::{
            EMBEDDED, ExplainedKnob, ExplainedProfile, Profile, TuningFileError, base_of, explain,
            load, parse,
        };
    }
}

/// Explains the messages of other Raft programs.
pub mod foreign {
    pub use crate::archive::datagram;
    pub use laconic_foreign::{Ground, Names, Pace, Program};
    pub mod course {
        pub use laconic_foreign::course::{judge, lines};
    }
    pub mod etcd {
        pub use laconic_foreign::etcd::{
            Members, MembersError, Requests, Survey, Translator, Way, beside,
        };
        pub mod advice {
            pub use laconic_foreign::etcd::advice::{Traffic, advise, advise_for};
        }
        pub mod capture {
            pub use laconic_foreign::etcd::capture::{Capture, CaptureError, Packet};
        }
        pub mod gaps {
            pub use laconic_foreign::etcd::gaps::{Gaps, nobody};
        }
        pub mod live {
            pub use laconic_foreign::etcd::live::Live;
        }
        pub mod members {
            pub use laconic_foreign::etcd::members::{Members, MembersError, Survey, Way};
        }
        pub mod sealed {
            pub use laconic_foreign::etcd::sealed::{Records, SealedSurvey, Unsealer, is_record};
        }
        pub mod tap {
            pub use laconic_foreign::etcd::tap::{Overview, Sealed, Sighting, Tap};
        }
        pub mod timers {
            pub use laconic_foreign::etcd::timers::{LONGEST_WAIT, Setting, Timers, USUAL_TIMEOUT};
        }
    }
    pub mod hindsight {
        pub use laconic_foreign::hindsight::{Explained, explain};
    }
    pub mod import {
        pub use laconic_foreign::import::{Importer, Learnt, Silences, Tally};
    }
    pub mod infer {
        pub use laconic_foreign::infer::{Inference, Inferred, Timing};
    }
    pub mod lexicon {
        pub use laconic_foreign::lexicon::{Condition, Form, Lexicon, Suggestion, Yes, suggest};
        pub mod path {
            pub use laconic_foreign::lexicon::path::{
                Path, entries, entries_at, inner_json, texts, truth, whole,
            };
        }
    }
    pub mod log {
        pub use laconic_foreign::log::{
            Entry, Header, Line, LogError, LogReader, Request, VERSION, header, json_line,
            kind_called,
        };
    }
    pub mod message {
        #[doc(hidden)]
        pub use laconic_foreign::message::Message;
        pub use laconic_foreign::message::SeenMessage;
    }
    pub mod names {
        pub use laconic_foreign::names::{MAX_REPLICAS as MOST_REPLICAS, Names, TooMany};
    }
    pub mod observe {
        #[doc(hidden)]
        pub use laconic_foreign::observe::Observer;
        pub use laconic_foreign::observe::{LogExporter, observe};
    }
    pub mod raft_text {
        pub use laconic_foreign::raft_text::{
            Described, Description, Log, Logged, Logs, TimeReader, find,
        };
    }
    pub mod symptoms {
        pub use laconic_foreign::symptoms::{
            Fields, Symptom, SymptomKind as Disease, Symptoms, worst_first,
        };
    }
}

/// Prometheus metrics, computed from records.
pub mod metrics {
    pub use laconic_instruments::metrics::{
        EPOCH_SECONDS, KeptMetrics, MetricsHandle, MetricsSink, OpenMetrics, ProcessGauges,
        SeenHandle, SeenMetrics, core_status_json, ended_now, status_json,
    };
    pub mod exposition {
        pub use laconic_instruments::metrics::exposition::{Format, Series, by_series, samples};
    }
    pub mod family {
        #[doc(hidden)]
        pub use laconic_instruments::metrics::family::FORMER;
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
    pub use laconic_instruments::top::{
        Away, Latency, Reading, Scrape, Target, View, Viewport, draw, scrape, targets_of,
    };
}

/// Aligned text.
pub mod columns {
    pub use laconic_util::columns::Columns;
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
