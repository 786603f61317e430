//! Flags from the command line, from variables and from a file.

use std::time::Duration;

use laconic_common::url::sorted;
use laconic_common::{Failure, Url};
use laconic_raft::tuning::Reads;

use super::{ClusterState, Environment, Flags, Invocation, TlsVersion, read};
use crate::driver::compactor::Retention;
use crate::testing::{Files, assert_refused, flags, read_flags};

fn from_file(yaml: &str) -> Result<(Flags, Vec<String>), Failure> {
    let files = Files::new();
    read_flags(&format!("--config-file {}", files.write("etcd.yaml", yaml).display()), &[])
}

#[test]
fn the_defaults_listen_on_loopback_only() {
    let flags = flags("");
    assert_eq!(sorted(&flags.listen_client_urls), ["http://localhost:2379"]);
    assert_eq!(sorted(&flags.listen_peer_urls), ["http://localhost:2380"]);
    assert!(flags.listen_metrics_urls.is_empty() && !flags.allow_plaintext);
    assert_eq!(flags.directory().to_str(), Some("default.etcd"));
    assert_eq!(flags.quota(), 2 << 30);
}

#[test]
fn flags_are_spelled_as_in_go() {
    for line in ["--name m1", "-name m1", "--name=m1", "-name=m1", "--name old --name m1"] {
        assert_eq!(flags(line).name, "m1", "{line}");
    }
    assert!(flags("--force-new-cluster --name m1").force_new_cluster);
    assert!(!flags("--force-new-cluster=false").force_new_cluster);
    assert_eq!(flags("--quota-backend-bytes -1").quota(), u64::MAX);
    let interval = flags("--experimental-watch-progress-notify-interval=5s");
    assert_eq!(interval.watch_progress_notify_interval, Duration::from_secs(5));
}

#[test]
fn help_and_version_only_print() {
    for (flag, words) in [("-h", "--data-dir"), ("--version", "etcd Version: 3.7")] {
        let Ok(Invocation::Print(text)) = read(&[flag.to_owned()], &Environment::new()) else {
            panic!("{flag} prints nothing");
        };
        assert!(text.contains(words), "{text}");
    }
}

#[test]
fn a_wrong_flag_gets_one_line() {
    for (line, words) in [
        ("m1", "expected a flag"),
        ("--name", "needs a value"),
        ("--name --data-dir d", "needs a value"),
        ("--nmae m1", "--nmae: unknown flag"),
        ("--max-txn-ops many", "--max-txn-ops"),
        ("--listen-client-urls localhost:2379", "must be http://HOST:PORT"),
        ("--initial-cluster http://a:1", "must be NAME=URL"),
        ("--initial-cluster-state old", "possible values: new, existing"),
        ("--tls-min-version TLS1.1", "possible values: TLS1.2, TLS1.3"),
        ("--cert-file a.crt", "--key-file"),
        ("--batch-wait 50", "with its unit"),
        ("--spans 1/0", "1/N"),
        ("--discovery-srv example.test", "use --initial-cluster"),
    ] {
        assert_refused(read_flags(line, &[]), words);
    }
}

#[test]
fn a_flag_that_does_not_matter_gets_a_warning() {
    let (_, warnings) = read_flags("--unsafe-no-fsync --proxy=off", &[]).unwrap();
    assert_eq!(warnings, ["--unsafe-no-fsync is ignored: Laconic always syncs"]);
}

#[test]
fn a_flag_overrides_its_variable() {
    let variables = [
        ("ETCD_NAME", "variable"),
        ("ETCD_INITIAL_CLUSTER_STATE", "existing"),
        ("ETCD_CORS", "http://a, http://b,"),
        ("ETCD_MAX_TXN_OPS", ""),
        ("ETCD_SERVICE_PORT", "2379"),
        ("MAX_WATCHERS", "1"),
    ];
    let (flags, warnings) = read_flags("--name flag", &variables).unwrap();
    assert_eq!(flags.name, "flag");
    assert_eq!(flags.initial_cluster_state, ClusterState::Existing);
    assert_eq!(flags.cors, ["http://a", "http://b"]);
    assert_eq!((flags.max_txn_ops, flags.max_watchers), (128, 100_000));
    assert_eq!(warnings, ["ETCD_SERVICE_PORT is ignored: there is no such flag"]);
    assert_refused(read_flags("", &[("ETCD_PROXY", "on")]), "ETCD_PROXY is not supported");
}

#[test]
fn the_profile_variable_may_name_a_profile_of_the_course() {
    let profile = |line, name| read_flags(line, &[("LACONIC_PROFILE", name)]).unwrap();
    assert_eq!(profile("", "flash").0.profile().batch_wait_ms, Some(50));
    assert_eq!(profile("--profile regions", "flash").0.profile().batch_wait_ms, Some(10));
    let (flags, warnings) = profile("", "course");
    assert!(flags.profile.is_none() && warnings[0].starts_with("LACONIC_PROFILE is ignored"));
}

#[test]
fn a_file_has_lists_sections_and_nanoseconds() {
    let yaml = "
name: m1
data-dir:
cors: [http://a, http://b]
watch-progress-notify-interval: 5000000000
tls-min-version: TLS1.3
client-transport-security:
  trusted-ca-file: clients.crt
  client-cert-auth: true
  allowed-cn: [api]
peer-transport-security:
  allowed-cn: member
  auto-tls: true
colour: blue
";
    let (flags, warnings) = from_file(yaml).unwrap();
    assert_eq!(flags.directory().to_str(), Some("m1.etcd"));
    assert_eq!(flags.cors, ["http://a", "http://b"]);
    assert_eq!(flags.watch_progress_notify_interval, Duration::from_secs(5));
    assert_eq!(flags.tls_min_version, TlsVersion::Tls13);
    assert_eq!(flags.trusted_ca_file, Some("clients.crt".into()));
    assert!(flags.client_cert_auth && flags.peer_auto_tls && !flags.auto_tls);
    assert_eq!(flags.client_cert_allowed_cn, ["api"]);
    assert_eq!(flags.peer_cert_allowed_cn, ["member"]);
    assert!(warnings.len() == 1 && warnings[0].contains("colour is ignored"), "{warnings:?}");
}

#[test]
fn a_file_replaces_flags_and_variables() {
    let files = Files::new();
    let path = files.write("etcd.yaml", "name: file");
    let variables = [("ETCD_CONFIG_FILE", path.to_str().unwrap()), ("ETCD_NAME", "variable")];
    let (flags, warnings) = read_flags("--max-txn-ops 1", &variables).unwrap();
    assert_eq!((flags.name.as_str(), flags.max_txn_ops), ("file", 128));
    let ignored = |place| format!("{place} is ignored: --config-file replaces it");
    assert_eq!(warnings, [ignored("--max-txn-ops"), ignored("ETCD_NAME")]);
}

#[test]
fn a_wrong_file_gets_one_line() {
    for (yaml, words) in [
        ("", "must have lines such as"),
        ("- a list", "must have lines such as"),
        ("name: [open", "etcd.yaml"),
        ("name: {a: b}", "name: must be a value or a list"),
        ("max-txn-ops: many", "--max-txn-ops"),
        ("discovery-config: {discovery-token: t}", "discovery-token is not supported"),
    ] {
        assert_refused(from_file(yaml), words);
    }
    assert_refused(read_flags("--config-file /no/such.yaml", &[]), "/no/such.yaml");
}

#[test]
fn goals_that_contradict_each_other_are_refused() {
    for (line, words) in [
        ("--failover-goal 100ms", "from 200ms to 60s"),
        ("--batch-wait 2s", "at most 1s"),
        ("--failover-goal 3s --election-timeout 1000", "no effect beside"),
        ("--heartbeat-interval 900 --election-timeout 1000", "at most 65 %"),
        ("--lease-reads --confirm-reads=true", "contradicts"),
    ] {
        assert_refused(flags(line).settings(), words);
    }
}

#[test]
fn reads_are_confirmed_unless_a_flag_allows_leases() {
    let reads = |line| flags(line).settings().unwrap().tuning.reads;
    assert_eq!(["", "--confirm-reads=true"].map(reads), [Reads::Confirm; 2]);
    assert_eq!(["--lease-reads", "--confirm-reads=false"].map(reads), [Reads::Lease; 2]);
}

#[test]
fn retention_is_hours_a_time_or_revisions() {
    let retention = |more| Retention::of(&flags(&format!("--auto-compaction-retention={more}")));
    let time = |seconds| Some(Retention::Time(Duration::from_secs(seconds)));
    assert_eq!(retention("0").unwrap(), None);
    assert_eq!(retention("2").unwrap(), time(7_200));
    assert_eq!(retention("1h30m").unwrap(), time(5_400));
    let revisions = retention("9 --auto-compaction-mode=revision");
    assert_eq!(revisions.unwrap(), Some(Retention::Revisions(9)));
    assert_refused(retention("5m --auto-compaction-mode=revision"), "a number of revisions");
    assert_refused(retention("long"), "hours, or a time");
}

#[test]
fn a_url_has_a_scheme_a_host_and_a_port() {
    for text in ["http://a.test:1", "https://192.0.2.1:2379", "http://[::1]:65535"] {
        assert_eq!(text.parse::<Url>().unwrap().to_string(), text);
    }
    for text in ["", "a:1", "http://a", "http://a:65536", "unix://a:1", "http://a:1/path"] {
        assert!(text.parse::<Url>().is_err(), "{text}");
    }
}

#[test]
fn peer_urls_that_differ_from_the_stored_ones_are_noticed() {
    let moved = |line| flags(line).moved_peer_urls(&["http://192.0.2.1:2380".to_owned()]);
    assert_eq!(moved("--initial-advertise-peer-urls http://192.0.2.1:2380"), None);
    assert_eq!(moved("--listen-peer-urls http://192.0.2.7:2380"), None);
    let other = moved("--initial-advertise-peer-urls http://192.0.2.2:2380");
    assert_eq!(other.as_deref(), Some("http://192.0.2.2:2380"));
    assert!(moved("--listen-peer-urls https://192.0.2.1:2380").is_some());
}
