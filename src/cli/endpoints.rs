//! The flags that name a running cluster. They are etcdctl's.

use std::path::PathBuf;
use std::time::Duration;

use clap::parser::ValueSource;
use clap::{ArgMatches, Args, Command, FromArgMatches};
use laconic_util::times::Unit;

use super::failure::Failure;

/// A running cluster.
#[derive(Args, Clone)]
#[command(next_help_heading = "A running cluster")]
pub struct Endpoints {
    // This field comes first, because clap forgets a flag's source when it takes the flag's values.
    #[command(flatten)]
    source: EndpointsSource,
    /// The client URLs of one member or more; the others are found
    #[arg(long, value_name = "URLS", value_delimiter = ',', env = "ETCDCTL_ENDPOINTS")]
    pub endpoints: Vec<String>,
    /// The authorities that sign the members' certificates
    #[arg(long, value_name = "FILE", env = "ETCDCTL_CACERT")]
    pub cacert: Option<PathBuf>,
    /// The client certificate
    #[arg(long, value_name = "FILE", env = "ETCDCTL_CERT")]
    pub cert: Option<PathBuf>,
    /// Its private key
    #[arg(long, value_name = "FILE", env = "ETCDCTL_KEY")]
    pub key: Option<PathBuf>,
    /// A user with the role root, if authentication is on
    #[arg(long, value_name = "NAME[:PASSWORD]", env = "ETCDCTL_USER", hide_env_values = true)]
    pub user: Option<String>,
    /// Its password
    #[arg(long, value_name = "TEXT", env = "ETCDCTL_PASSWORD", hide_env_values = true)]
    pub password: Option<String>,
}

/// Where clap has found the endpoints. Its derive macro cannot fill such a field.
#[derive(Clone)]
struct EndpointsSource(Option<ValueSource>);

impl FromArgMatches for EndpointsSource {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        Ok(EndpointsSource(matches.value_source("endpoints")))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

impl Args for EndpointsSource {
    fn augment_args(command: Command) -> Command {
        command
    }

    fn augment_args_for_update(command: Command) -> Command {
        command
    }
}

/// The flag that only etcd needs.
#[derive(Args, Clone)]
#[command(next_help_heading = "A running cluster")]
pub struct MetricsUrls {
    /// Where the members of etcd serve /metrics, if not at their client URLs
    #[arg(long, value_name = "URLS", value_delimiter = ',')]
    pub metrics_urls: Vec<String>,
}

/// Where Prometheus keeps the history of etcd's metrics.
#[derive(Args, Clone)]
#[command(next_help_heading = "etcd's history in Prometheus")]
pub struct PrometheusFlags {
    /// Read etcd's series from this server, by default those of 30 days; the URL may have
    /// USER:PASSWORD@
    #[arg(long, value_name = "URL")]
    pub prometheus: Option<String>,
    /// The labels of one cluster's series, such as 'job="etcd",cluster="prod"'
    #[arg(long, value_name = "LABELS", requires = "prometheus")]
    pub selector: Option<String>,
    /// A file with a bearer token
    #[arg(long, value_name = "FILE", requires = "prometheus")]
    pub prometheus_token_file: Option<PathBuf>,
    /// A further header, such as 'X-Scope-OrgID: team'; can be repeated
    #[arg(long, value_name = "HEADER", requires = "prometheus")]
    pub prometheus_header: Vec<String>,
    /// The authorities that sign its certificate, if not the system's
    #[arg(long, value_name = "FILE", requires = "prometheus")]
    pub prometheus_cacert: Option<PathBuf>,
    /// A client certificate
    #[arg(long, value_name = "FILE", requires_all = ["prometheus", "prometheus_key"])]
    pub prometheus_cert: Option<PathBuf>,
    /// The key of that certificate
    #[arg(long, value_name = "FILE", requires = "prometheus_cert")]
    pub prometheus_key: Option<PathBuf>,
}

impl Endpoints {
    /// Whether the endpoints come from the flag, and not from etcdctl's variable.
    pub fn is_typed(&self) -> bool {
        self.source.0 == Some(ValueSource::CommandLine)
    }

    /// Whether to ask a cluster. A command that `has_other` input ignores etcdctl's variable.
    pub fn is_chosen(&self, has_other: bool) -> Result<bool, Failure> {
        if has_other && self.is_typed() {
            return Err(Failure::input("--endpoints replaces the other input: give only one"));
        }
        Ok(!has_other)
    }
}

/// Reads a time such as `30s` or `5m`. A bare number is seconds.
pub fn parse_period(text: &str) -> Result<Duration, String> {
    let allowed = Duration::from_millis(100)..=Duration::from_secs(86_400);
    Unit::Seconds
        .parse(text)
        .filter(|period| allowed.contains(period))
        .ok_or("must be a time from 100ms to 24h, such as 30s".into())
}
