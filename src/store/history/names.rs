//! Everything that a diagnosis infers from the name of a client, a key or a URL. An anonymized name
//! gives the same answers.

use std::net::IpAddr;

use crate::counts::controller::ENCRYPTED;

/// Separates the names of several Kubernetes controllers, any of which may have made a write.
pub(crate) const ALTERNATIVE_SEPARATOR: &str = " or ";
/// How the names of Kubernetes' own programs begin.
pub(crate) const KUBERNETES: &str = "kube";
/// How the anonymized name of a loopback address begins.
pub(crate) const LOOPBACK: &str = "localhost";

/// The clients or controllers that `who` stands for.
pub fn alternatives(who: &str) -> impl Iterator<Item = &str> {
    who.split(ALTERNATIVE_SEPARATOR)
}

/// Whether `who` is one of Kubernetes' own programs, or may be.
pub fn is_of_kubernetes(who: &str) -> bool {
    who.starts_with(KUBERNETES) || who == ENCRYPTED
}

/// Whether `key` is a lease of a node or a leader in Kubernetes, or a prefix of such.
pub fn is_lease_of_kubernetes(key: &str) -> bool {
    key.contains("/leases/")
}

/// Whether the client `who` is on the member's own machine.
pub fn is_local_client(who: &str) -> bool {
    who.starts_with(LOOPBACK) || who.parse().is_ok_and(|address: IpAddr| address.is_loopback())
}

/// Whether `url` has a loopback or wildcard host, which leads each client to its own machine.
pub fn is_local_url(url: &str) -> bool {
    ["//localhost:", "//127.0.0.1:", "//[::1]:", "//0.0.0.0:"].iter().any(|host| url.contains(host))
}
