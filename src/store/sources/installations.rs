//! Finds the certificates with which kubeadm, minikube, k3s and RKE2 reach their etcd.

use std::path::Path;

use laconic_common::client::Credentials;

/// The known distributions. Each has a name, a directory, and the stems of the CA's file and of the
/// client's two files.
const KNOWN_INSTALLATIONS: [(&str, &str, &str, &str); 4] = [
    ("kubeadm", "/etc/kubernetes/pki/etcd", "ca", "healthcheck-client"),
    ("minikube", "/var/lib/minikube/certs/etcd", "ca", "healthcheck-client"),
    ("k3s", "/var/lib/rancher/k3s/server/tls/etcd", "server-ca", "client"),
    ("RKE2", "/var/lib/rancher/rke2/server/tls/etcd", "server-ca", "client"),
];

/// The etcd of a distribution of Kubernetes on this machine.
pub struct Installation {
    /// The distribution.
    pub name: &'static str,
    /// The directory of the distribution's certificates for etcd.
    pub directory: &'static str,
    /// The certificates with which a client reaches etcd.
    pub credentials: Credentials,
}

impl Installation {
    /// The URL at which the etcd of every known distribution serves clients.
    pub const ENDPOINT: &str = "https://127.0.0.1:2379";
    /// Where the distributions serve the metrics. The client port of k3s and RKE2 has only gRPC.
    pub const METRICS: &str = "http://127.0.0.1:2381";

    /// The first known installation whose certificates this user can see.
    pub fn find() -> Option<Installation> {
        KNOWN_INSTALLATIONS.into_iter().find_map(|(name, directory, authority, client)| {
            let file = |stem: &str, ending: &str| {
                Some(Path::new(directory).join(format!("{stem}.{ending}")))
                    .filter(|it| it.is_file())
            };
            let credentials = Credentials {
                ca_file: Some(file(authority, "crt")?),
                identity: Some((file(client, "crt")?, file(client, "key")?)),
                login: None,
            };
            Some(Installation { name, directory, credentials })
        })
    }
}
