//! Finds the cluster that the flags name.

use laconic_admin::Remote;
use laconic_common::client::Credentials;
use laconic_common::client::connection::ClusterNotFound;
use laconic_sources::{Cluster, Installation};

use crate::cli::endpoints::Endpoints;
use crate::cli::failure::Failure;
use crate::cli::output::complain;

/// A running cluster of either product.
pub enum Running {
    Laconic(Box<Remote>),
    Etcd(Box<Cluster>),
}

/// The flags have led to no cluster of either product.
pub struct NoCluster {
    pub failure: Failure,
    /// Whether some endpoint has not answered in time.
    pub has_silent_endpoint: bool,
}

impl From<ClusterNotFound> for NoCluster {
    fn from(ClusterNotFound { failure, has_silent_endpoint, .. }: ClusterNotFound) -> NoCluster {
        NoCluster { failure: failure.into(), has_silent_endpoint }
    }
}

impl From<Failure> for NoCluster {
    fn from(failure: Failure) -> NoCluster {
        NoCluster { failure, has_silent_endpoint: false }
    }
}

impl From<NoCluster> for Failure {
    fn from(error: NoCluster) -> Failure {
        error.failure
    }
}

fn identify(
    endpoints: &[String],
    metrics_urls: &[String],
    credentials: &Credentials,
) -> Result<Running, NoCluster> {
    match Remote::find(endpoints, credentials) {
        Ok(remote) => Ok(Running::Laconic(remote.into())),
        Err(failure) if failure.may_be_etcd => {
            let found = Cluster::find(endpoints, metrics_urls, credentials)?;
            Ok(Running::Etcd(found.ok_or(failure)?.into()))
        }
        Err(failure) => Err(failure.into()),
    }
}

/// The cluster of the first endpoint that answers. Without certificates in the flags, it also tries
/// those of kubeadm, k3s or RKE2.
pub fn find_either(flags: &Endpoints, metrics_urls: &[String]) -> Result<Running, NoCluster> {
    let given = credentials(flags)?;
    let first = match flags.endpoints[..] {
        [] => Err(Failure::input("give --endpoints, a directory, a snapshot or logs").into()),
        _ => identify(&flags.endpoints, metrics_urls, &given),
    };
    let is_plaintext = flags.endpoints.iter().any(|url| url.starts_with("http://"));
    let may_try = first.is_err() && flags.cacert.is_none() && flags.cert.is_none() && !is_plaintext;
    let Some(usual) = may_try.then(Installation::find).flatten() else { return first };
    complain(format!("using the certificates of {} in {}", usual.name, usual.directory));
    let local = [Installation::ENDPOINT.to_owned()];
    let endpoints = if flags.endpoints.is_empty() { &local[..] } else { &flags.endpoints };
    let metrics_urls = [metrics_urls, &[Installation::METRICS.to_owned()]].concat();
    identify(endpoints, &metrics_urls, &Credentials { login: given.login, ..usual.credentials })
}

/// The cluster of Laconic, to which all endpoints must belong.
pub fn find(flags: &Endpoints) -> Result<Remote, Failure> {
    let remote = Remote::find(&flags.endpoints, &credentials(flags)?).map_err(|it| it.failure)?;
    Ok(remote.of_one_cluster()?)
}

/// The certificates and the user that the flags name.
pub fn credentials(flags: &Endpoints) -> Result<Credentials, Failure> {
    if flags.cert.is_some() != flags.key.is_some() {
        return Err(Failure::input("--cert and --key need each other"));
    }
    let identity = flags.cert.clone().zip(flags.key.clone());
    let login = flags.user.as_ref().map(|user| match &flags.password {
        Some(password) => Some((user.clone(), password.clone())),
        None => user.split_once(':').map(|(name, password)| (name.into(), password.into())),
    });
    let missing = || Failure::input("--user needs NAME:PASSWORD, or --password");
    let login = login.map(|login| login.ok_or_else(missing)).transpose()?;
    Ok(Credentials { ca_file: flags.cacert.clone(), identity, login })
}
