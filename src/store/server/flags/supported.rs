//! The supported flags. Names and meanings are etcd's, except under "Laconic only".

use std::path::PathBuf;
use std::time::Duration;

use clap::builder::BoolishValueParser;
use clap::{ArgAction, Parser, value_parser};
use hyper::http::uri::Authority;
use laconic_common::url::{Url, sorted};
use laconic_util::times::{self, Unit};

use super::choices::{ClusterState, CompactionMode, LogFormat, Logger, TlsVersion};
use super::profile::{Profile, parse_size};

/// The etcd version whose behaviour clients may expect. Kubernetes needs 3.5.13 or later before it
/// relies on progress requests, and kubeadm refuses versions before 3.5.24.
pub const ETCD_VERSION: &str = "3.7.0";
pub const ETCD_MINOR_VERSION: &str = "3.7";
const PEER_URL: &str = "http://localhost:2380";
pub const SNAPSHOT_COUNT: u64 = 100_000;

/// Run one member of a cluster with etcd's v3 API
#[derive(Debug, Parser)]
#[command(
    name = "laconic serve",
    no_binary_name = true,
    after_help = "\
Every flag can also be a variable (--data-dir is ETCD_DATA_DIR) or a key in the YAML file of \
--config-file. That file replaces all flags and variables, as in etcd."
)]
pub struct Flags {
    /// This member's name
    #[arg(long, default_value = "default")]
    pub name: String,
    /// The data directory [default: NAME.etcd]
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
    /// Where to listen for clients
    #[arg(
        long,
        value_name = "URLS",
        value_delimiter = ',',
        default_value = "http://localhost:2379"
    )]
    pub listen_client_urls: Vec<Url>,
    /// More places to listen for clients
    #[arg(long, value_name = "URLS", value_delimiter = ',')]
    pub listen_client_http_urls: Vec<Url>,
    /// Let other sockets of this user bind the same ports
    #[arg(long, value_name = "BOOL", action = ArgAction::Set, default_value_t)]
    #[arg(value_parser = BoolishValueParser::new())]
    pub socket_reuse_port: bool,
    /// The client URLs in the member list [default: the listen URLs]
    #[arg(long, value_name = "URLS", value_delimiter = ',')]
    pub advertise_client_urls: Vec<Url>,
    /// Where to listen for other members
    #[arg(
        long,
        value_name = "URLS",
        value_delimiter = ',',
        default_value = PEER_URL
    )]
    pub listen_peer_urls: Vec<Url>,
    /// Where other members reach this one
    #[arg(
        long,
        value_name = "URLS",
        value_delimiter = ',',
        default_value = PEER_URL
    )]
    pub initial_advertise_peer_urls: Vec<Url>,
    /// More places that serve only metrics and health checks
    #[arg(long, value_name = "URLS", value_delimiter = ',')]
    pub listen_metrics_urls: Vec<Url>,
    /// All members at the first start [default: only this one]
    #[arg(long, value_name = "NAME=URL,...", value_delimiter = ',', value_parser = named_url)]
    pub initial_cluster: Vec<(String, Url)>,
    /// Whether to found a cluster, or to join one after `member add`
    #[arg(long, value_name = "STATE", default_value = "new")]
    pub initial_cluster_state: ClusterState,
    /// Distinguishes clusters that have the same URLs
    #[arg(long, value_name = "TEXT", default_value = "etcd-cluster")]
    pub initial_cluster_token: String,
    /// Make this member the only one, with everything in its log, after a majority is lost
    #[arg(long, value_name = "BOOL", action = ArgAction::Set, default_value_t)]
    #[arg(value_parser = BoolishValueParser::new())]
    pub force_new_cluster: bool,
    /// Pin the time between heartbeats [default: tuned to --failover-goal]
    #[arg(long, value_name = "MS", value_parser = Unit::Milliseconds.flag(1..=10_000))]
    pub heartbeat_interval: Option<u64>,
    /// Pin the minimum election timeout [default: tuned to --failover-goal]
    #[arg(long, value_name = "MS", value_parser = Unit::Milliseconds.flag(50..=50_000))]
    pub election_timeout: Option<u64>,
    /// Log the requests that take this long
    #[arg(long, value_name = "TIME", default_value = "300ms", value_parser = parse_duration)]
    pub warning_unary_request_duration: Duration,
    /// The least severe messages to log
    #[arg(long, value_name = "LEVEL", default_value = "info")]
    #[arg(value_parser = ["debug", "info", "warn", "error", "panic", "fatal"])]
    pub log_level: String,
    /// Text or JSON lines [default: json with --logger=zap, otherwise console]
    #[arg(long, value_name = "FORMAT")]
    pub log_format: Option<LogFormat>,
    /// The older flag for the same choice
    #[arg(long, value_name = "NAME", default_value = "capnslog")]
    pub logger: Logger,
    /// Where to log: stderr, stdout or files
    #[arg(long, value_name = "PLACES", value_delimiter = ',', default_value = "stderr")]
    pub log_outputs: Vec<String>,

    /// Refuse puts above this size of keys and history; 0 means 2 GiB
    #[arg(long, value_name = "BYTES", default_value_t = 0, help_heading = "Limits")]
    pub quota_backend_bytes: i64,
    /// The largest write
    #[arg(long, value_name = "BYTES", default_value_t = 1_572_864)]
    #[arg(value_parser = value_parser!(u32).range(1..=32 << 20), help_heading = "Limits")]
    pub max_request_bytes: u32,
    /// The most operations in a transaction
    #[arg(long, value_name = "N", default_value_t = 128, help_heading = "Limits")]
    pub max_txn_ops: usize,
    /// The most open requests on one connection; 0 means no limit
    #[arg(long, value_name = "N", default_value_t = 10_000, help_heading = "Limits")]
    pub max_concurrent_streams: u32,
    /// Save a snapshot after this many entries
    #[arg(long, value_name = "N", default_value_t = SNAPSHOT_COUNT, help_heading = "Limits")]
    pub snapshot_count: u64,
    /// Whether the retention is a time or a number of revisions
    #[arg(long, value_name = "MODE", default_value = "periodic", help_heading = "Limits")]
    pub auto_compaction_mode: CompactionMode,
    /// How much history to keep: hours, a time such as 5m, or revisions; 0 keeps all
    #[arg(long, value_name = "AMOUNT", default_value = "0", help_heading = "Limits")]
    pub auto_compaction_retention: String,
    /// The time between progress notifications to an idle watcher
    #[arg(long, value_name = "TIME", default_value = "10m")]
    #[arg(value_parser = parse_duration, help_heading = "Limits")]
    pub watch_progress_notify_interval: Duration,

    /// The certificate for client connections, in PEM
    #[arg(long, value_name = "FILE", requires = "key_file", help_heading = "TLS")]
    pub cert_file: Option<PathBuf>,
    /// Its private key
    #[arg(long, value_name = "FILE", requires = "cert_file", help_heading = "TLS")]
    pub key_file: Option<PathBuf>,
    /// Require client certificates from these authorities
    #[arg(long, value_name = "FILE", help_heading = "TLS")]
    pub trusted_ca_file: Option<PathBuf>,
    /// Require client certificates; needs --trusted-ca-file
    #[arg(long, value_name = "BOOL", action = ArgAction::Set, default_value_t)]
    #[arg(value_parser = BoolishValueParser::new(), help_heading = "TLS")]
    pub client_cert_auth: bool,
    /// Refuse the client certificates in this revocation list
    #[arg(long, value_name = "FILE", help_heading = "TLS")]
    pub client_crl_file: Option<PathBuf>,
    /// Accept only client certificates with one of these common names
    #[arg(long, value_name = "NAMES", value_delimiter = ',', help_heading = "TLS")]
    pub client_cert_allowed_cn: Vec<String>,
    /// Accept only client certificates for one of these hosts
    #[arg(long, value_name = "HOSTS", value_delimiter = ',', help_heading = "TLS")]
    pub client_cert_allowed_hostname: Vec<String>,
    /// Without --cert-file, make a certificate that no client can check
    #[arg(long, value_name = "BOOL", action = ArgAction::Set, default_value_t)]
    #[arg(value_parser = BoolishValueParser::new(), help_heading = "TLS")]
    pub auto_tls: bool,
    /// The certificate for connections between members
    #[arg(long, value_name = "FILE", requires_all = ["peer_key_file", "peer_trusted_ca_file"])]
    #[arg(help_heading = "TLS")]
    pub peer_cert_file: Option<PathBuf>,
    /// Its private key
    #[arg(long, value_name = "FILE", requires = "peer_cert_file", help_heading = "TLS")]
    pub peer_key_file: Option<PathBuf>,
    /// The authorities that sign the members' certificates
    #[arg(long, value_name = "FILE", help_heading = "TLS")]
    pub peer_trusted_ca_file: Option<PathBuf>,
    /// Members that use TLS always check each other's certificates
    #[arg(long, value_name = "BOOL", action = ArgAction::Set, default_value_t)]
    #[arg(value_parser = BoolishValueParser::new(), help_heading = "TLS")]
    pub peer_client_cert_auth: bool,
    /// Another certificate for the connections that this member opens
    #[arg(long, value_name = "FILE", requires = "peer_client_key_file", help_heading = "TLS")]
    pub peer_client_cert_file: Option<PathBuf>,
    /// Its private key
    #[arg(long, value_name = "FILE", requires = "peer_client_cert_file", help_heading = "TLS")]
    pub peer_client_key_file: Option<PathBuf>,
    /// Refuse the members' certificates in this revocation list
    #[arg(long, value_name = "FILE", help_heading = "TLS")]
    pub peer_crl_file: Option<PathBuf>,
    /// Accept only members with one of these common names
    #[arg(long, value_name = "NAMES", value_delimiter = ',', help_heading = "TLS")]
    pub peer_cert_allowed_cn: Vec<String>,
    /// Accept only members with a certificate for one of these hosts
    #[arg(long, value_name = "HOSTS", value_delimiter = ',', help_heading = "TLS")]
    pub peer_cert_allowed_hostname: Vec<String>,
    /// Accept a member whose certificate does not name the host of its peer URL
    #[arg(long, value_name = "BOOL", action = ArgAction::Set, default_value_t)]
    #[arg(value_parser = BoolishValueParser::new(), help_heading = "TLS")]
    pub peer_skip_client_san_verification: bool,
    /// Without --peer-cert-file, encrypt but let anyone act as a member
    #[arg(long, value_name = "BOOL", action = ArgAction::Set, default_value_t)]
    #[arg(value_parser = BoolishValueParser::new(), help_heading = "TLS")]
    pub peer_auto_tls: bool,
    /// The oldest protocol version to accept
    #[arg(long, value_name = "VERSION", default_value = "TLS1.2", help_heading = "TLS")]
    pub tls_min_version: TlsVersion,
    /// The newest protocol version to accept
    #[arg(long, value_name = "VERSION", default_value = "TLS1.3", help_heading = "TLS")]
    pub tls_max_version: TlsVersion,
    /// The cipher suites to allow with TLS 1.2
    #[arg(long, value_name = "NAMES", value_delimiter = ',', help_heading = "TLS")]
    pub cipher_suites: Vec<String>,

    /// The kind of token: simple, or jwt,sign-method=NAME,priv-key=FILE,pub-key=FILE,ttl=TIME
    #[arg(long, value_name = "KIND", default_value = "simple", help_heading = "Access")]
    pub auth_token: String,
    /// A simple token expires when it has not been used for this long
    #[arg(long, value_name = "SECONDS", default_value_t = 300, help_heading = "Access")]
    #[arg(value_parser = Unit::Seconds.flag(0..=u64::MAX))]
    pub auth_token_ttl: u64,
    /// The cost of a password's hash, from 4 to 31; each step doubles the time
    #[arg(long, value_name = "N", default_value_t = 10, help_heading = "Access")]
    pub bcrypt_cost: u32,
    /// Serve the API as JSON at /v3/
    #[arg(long, value_name = "BOOL", action = ArgAction::Set, default_value_t = true)]
    #[arg(value_parser = BoolishValueParser::new(), help_heading = "Access")]
    pub enable_grpc_gateway: bool,
    /// The origins of web pages that may send requests, or * [default: none]
    #[arg(long, value_name = "ORIGINS", value_delimiter = ',', help_heading = "Access")]
    pub cors: Vec<String>,
    /// The host names that HTTP requests without TLS may use [default: all]
    #[arg(long, value_name = "HOSTS", value_delimiter = ',', help_heading = "Access")]
    pub host_whitelist: Vec<String>,

    /// Export spans over OTLP, and continue the traces of callers
    #[arg(long, value_name = "BOOL", action = ArgAction::Set, default_value_t)]
    #[arg(value_parser = BoolishValueParser::new(), help_heading = "Tracing")]
    pub enable_distributed_tracing: bool,
    /// The collector, which must take gRPC without TLS
    #[arg(long, value_name = "HOST:PORT", default_value = "localhost:4317")]
    #[arg(help_heading = "Tracing")]
    pub distributed_tracing_address: String,
    /// The service in the traces
    #[arg(long, value_name = "NAME", default_value = "etcd", help_heading = "Tracing")]
    pub distributed_tracing_service_name: String,
    /// This member in the traces [default: its name]
    #[arg(long, value_name = "NAME", help_heading = "Tracing")]
    pub distributed_tracing_instance_id: Option<String>,
    /// Export this many of a million requests whose caller has no trace
    #[arg(long, value_name = "N", default_value_t, help_heading = "Tracing")]
    #[arg(value_parser = value_parser!(u64).range(..=1_000_000))]
    pub distributed_tracing_sampling_rate: u64,

    /// The budget for the messages between all members
    #[arg(long, value_name = "N", value_parser = parse_limit, help_heading = "Laconic only")]
    pub budget_messages_per_second: Option<u64>,
    /// The budget for the syncs of all members together
    #[arg(long, value_name = "N", value_parser = parse_limit, help_heading = "Laconic only")]
    pub budget_syncs_per_second: Option<u64>,
    /// The budget for what each member writes to its disk, such as 20GB
    #[arg(long, value_name = "SIZE", value_parser = parse_size, help_heading = "Laconic only")]
    pub budget_bytes_per_day: Option<u64>,
    /// Replace a dead leader within this time [default: 3s]
    #[arg(long, value_name = "TIME", value_parser = parse_goal, help_heading = "Laconic only")]
    pub failover_goal: Option<Duration>,
    /// Read all stored data once in this time, to find damage early [default: 168h]
    #[arg(long, value_name = "TIME", value_parser = parse_goal, help_heading = "Laconic only")]
    pub scrub_period: Option<Duration>,
    /// Let a backup leave out the keys whose values no member can read, instead of failing
    #[arg(long, value_name = "BOOL", action = ArgAction::Set, default_value_t)]
    #[arg(value_parser = BoolishValueParser::new(), help_heading = "Laconic only")]
    pub backup_without_lost_values: bool,
    /// Let a write wait this long to share its messages and its sync with others [default: 0]
    #[arg(long, value_name = "TIME", value_parser = parse_goal, help_heading = "Laconic only")]
    pub batch_wait: Option<Duration>,
    /// A request is slow after this time; a budget may use half of it [default: 100ms]
    #[arg(long, value_name = "TIME", value_parser = parse_goal, help_heading = "Laconic only")]
    pub latency_goal: Option<Duration>,
    /// Keep no metrics of calls, records, budget or history; only to measure what they cost
    #[arg(long, value_name = "BOOL", action = ArgAction::Set, default_value_t)]
    #[arg(value_parser = BoolishValueParser::new(), hide = true)]
    pub no_instruments: bool,
    /// These goals and a budget: default, flash, regions, or a TOML file [env: LACONIC_PROFILE]
    #[arg(long, value_name = "NAME", value_parser = Profile::load, help_heading = "Laconic only")]
    pub profile: Option<Profile>,
    /// Open spans for one request in N, and one message of each type in N
    #[arg(long, value_name = "1/N", default_value = "1/100", env = "LACONIC_SPANS")]
    #[arg(value_parser = parse_sampling, help_heading = "Laconic only")]
    pub spans: u64,
    /// Write those spans to DIR/NAME.json, as a Chrome trace
    #[arg(long, value_name = "DIR", help_heading = "Laconic only")]
    pub chrome_trace: Option<PathBuf>,
    /// The size of that file and of NAME.previous.json together
    #[arg(long, value_name = "SIZE", default_value = "64MB")]
    #[arg(value_parser = trace_size, help_heading = "Laconic only")]
    pub chrome_trace_bytes: u64,
    /// Name this many of the busiest clients and key prefixes in /metrics, for all who can read it
    #[arg(long, value_name = "N", default_value_t = 0, help_heading = "Laconic only")]
    #[arg(value_parser = value_parser!(u8).range(..=100))]
    pub metrics_names: u8,
    /// Name no key prefix in spans or /metrics; limited prefixes get numbers
    #[arg(long, value_name = "BOOL", action = ArgAction::Set, default_value_t)]
    #[arg(value_parser = BoolishValueParser::new(), help_heading = "Laconic only")]
    pub hide_prefixes: bool,
    /// Allow http URLs on addresses other than loopback
    #[arg(long, value_name = "BOOL", action = ArgAction::Set, default_value_t)]
    #[arg(value_parser = BoolishValueParser::new(), help_heading = "Laconic only")]
    pub allow_plaintext: bool,
    /// Move leadership to a member that would serve the clients clearly faster [default: false]
    #[arg(long, value_name = "BOOL")]
    #[arg(value_parser = BoolishValueParser::new(), help_heading = "Laconic only")]
    pub leader_placement: Option<bool>,
    /// Let the leader answer reads without a quorum; a clock that stands still can make them stale
    #[arg(long, value_name = "BOOL", action = ArgAction::Set, default_value_t)]
    #[arg(value_parser = BoolishValueParser::new(), help_heading = "Laconic only")]
    pub lease_reads: bool,
    /// Confirm every read with a quorum; false means --lease-reads [default: true]
    #[arg(long, value_name = "BOOL")]
    #[arg(value_parser = BoolishValueParser::new(), help_heading = "Laconic only")]
    pub confirm_reads: Option<bool>,
    /// Check the settings and the certificates, and exit without touching a port or a file
    #[arg(long, value_name = "BOOL", action = ArgAction::Set, default_value_t)]
    #[arg(value_parser = BoolishValueParser::new(), help_heading = "Laconic only")]
    pub check: bool,
    /// Make this file outside the data's disk, and found no other store while it exists
    #[arg(long, value_name = "FILE", help_heading = "Laconic only")]
    pub marker_file: Option<PathBuf>,
    /// Found the cluster with the data from `etcdctl snapshot save`; it may be packed, or a pipe
    #[arg(long, value_name = "FILE", help_heading = "Laconic only")]
    pub restore: Option<PathBuf>,
    /// With --restore: raise the revision by this much; 0 keeps the revisions and the history
    /// [default: 1000000000, or 0 for the last snapshot of a move]
    #[arg(long, value_name = "N", help_heading = "Laconic only")]
    pub bump_revision: Option<u64>,
    /// Needed with a --bump-revision above 0, which drops the history so that clients list again
    #[arg(long, value_name = "BOOL", action = ArgAction::Set, default_value_t)]
    #[arg(value_parser = BoolishValueParser::new(), help_heading = "Laconic only")]
    pub mark_compacted: bool,
    /// With --restore: accept a file without a valid hash, such as etcd's member/snap/db
    #[arg(long, value_name = "BOOL", action = ArgAction::Set, default_value_t)]
    #[arg(value_parser = BoolishValueParser::new(), help_heading = "Laconic only")]
    pub skip_hash_check: bool,
    /// The other members are lost: let users log in and take a backup without them
    #[arg(long, value_name = "BOOL", action = ArgAction::Set, default_value_t)]
    #[arg(value_parser = BoolishValueParser::new(), help_heading = "Laconic only")]
    pub last_survivor: bool,
    /// The most client connections
    #[arg(long, value_name = "N", default_value_t = 10_000, help_heading = "Laconic only")]
    pub max_connections: u32,
    /// The most watchers
    #[arg(long, value_name = "N", default_value_t = 100_000, help_heading = "Laconic only")]
    pub max_watchers: u32,
    /// Keep the last records in this directory, for `laconic postmortem`
    #[arg(long, value_name = "DIR", env = "LACONIC_BLACK_BOX", help_heading = "Laconic only")]
    pub black_box: Option<PathBuf>,
    /// Keep all records in this directory, for `laconic trace`; it grows without limit
    #[arg(long, value_name = "DIR", env = "LACONIC_OUT", help_heading = "Laconic only")]
    pub out: Option<PathBuf>,
    /// For `laconic cluster`: print a line when ready, and stop when standard input closes
    #[arg(long, value_name = "BOOL", action = ArgAction::Set, default_value_t, hide = true)]
    pub supervised: bool,
}

fn named_url(text: &str) -> Result<(String, Url), &'static str> {
    let (name, url) = text
        .trim()
        .split_once('=')
        .filter(|(name, _)| !name.is_empty())
        .ok_or("must be NAME=URL")?;
    Ok((name.to_owned(), url.parse()?))
}

/// etcd's configuration file writes a time as nanoseconds.
fn parse_duration(text: &str) -> Result<Duration, &'static str> {
    Unit::Nanoseconds.parse(text).ok_or("must be a time, such as 300ms or 10m")
}

/// Parses a goal, which must have a unit. Otherwise a value of 50 that was meant as milliseconds
/// would be read as nanoseconds.
fn parse_goal(text: &str) -> Result<Duration, &'static str> {
    times::with_unit(text).ok_or("must be a time with its unit, such as 50ms or 3s")
}

fn parse_limit(text: &str) -> Result<u64, &'static str> {
    text.parse().ok().filter(|count| *count > 0).ok_or("must be a whole number above 0")
}

fn trace_size(text: &str) -> Result<u64, &'static str> {
    Some(parse_size(text)?).filter(|bytes| *bytes >= 100_000).ok_or("must be at least 100kB")
}

fn parse_sampling(text: &str) -> Result<u64, &'static str> {
    let every =
        if text == "1" { Some(1) } else { text.strip_prefix("1/").and_then(|n| n.parse().ok()) };
    every.filter(|every| *every > 0).ok_or("must be 1 or 1/N, such as 1/100")
}

impl Flags {
    /// The collector, if spans are exported. Earlier versions ignored its flag, so an address that
    /// cannot be used is only a warning.
    pub(crate) fn collector(&self) -> Option<Authority> {
        let address = &self.distributed_tracing_address;
        let address = address.trim_start_matches("http://").trim_start_matches("dns:///");
        let address: Authority = address.trim_end_matches('/').parse().ok()?;
        (self.enable_distributed_tracing && address.port().is_some()).then_some(address)
    }

    pub(crate) fn profile(&self) -> Profile {
        self.profile.unwrap_or_default()
    }

    /// `--initial-cluster` may spell this member's URLs differently. Its spelling then counts,
    /// because the other founders use it too.
    pub(super) fn adopt_listed_peer_urls(&mut self) {
        let listed = self.initial_cluster.iter().filter(|(name, _)| *name == self.name);
        for own in &mut self.initial_advertise_peer_urls {
            let mut urls = listed.clone().map(|(_, url)| url);
            let is_spelled_alike = urls.clone().any(|url| url == own);
            if !is_spelled_alike && let Some(url) = urls.find(|url| url.leads_to(own)) {
                *own = url.clone();
            }
        }
    }

    /// The peer URLs in the flags, if they contradict the `stored` ones.
    pub fn moved_peer_urls(&self, stored: &[String]) -> Option<String> {
        let stored: Vec<Url> = stored.iter().flat_map(|url| url.parse()).collect();
        // Many operators omit --initial-advertise-peer-urls after the first start, so fall back on
        // the listen URLs. Those often have no real host, so only their scheme and port are
        // compared.
        let is_advertised = sorted(&self.initial_advertise_peer_urls) != [PEER_URL];
        let given =
            if is_advertised { &self.initial_advertise_peer_urls } else { &self.listen_peer_urls };
        let reaches = |old: &Url, new: &Url| {
            if is_advertised { old == new || old.leads_to(new) } else { old.has_port_of(new) }
        };
        let is_reached = stored.iter().all(|old| given.iter().any(|new| reaches(old, new)));
        (!is_reached).then(|| sorted(given).join(","))
    }

    /// The data directory.
    pub fn directory(&self) -> PathBuf {
        self.data_dir.clone().unwrap_or_else(|| format!("{}.etcd", self.name).into())
    }

    /// The directory inside it that has the member's files.
    pub fn subdirectory(&self) -> PathBuf {
        self.directory().join(laconic_wal::names::SUBDIRECTORY)
    }

    /// The quota in bytes. A negative flag disables it.
    pub fn quota(&self) -> u64 {
        match self.quota_backend_bytes {
            0 => 2 << 30,
            bytes => bytes.try_into().unwrap_or(u64::MAX),
        }
    }
}
