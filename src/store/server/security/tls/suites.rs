//! The protocol versions and cipher suites that the flags allow.

use laconic_common::Failure;
use laconic_common::tls::algorithms::provider;
use tokio_rustls::rustls::crypto::CryptoProvider;

use crate::flags::{Flags, TlsVersion};

/// The weak cipher suites that Go also knows, without their prefix `TLS_`. None has both forward
/// secrecy and authenticated encryption.
const WEAK_SUITES: [&str; 16] = [
    "RSA_WITH_RC4_128_SHA",
    "RSA_WITH_3DES_EDE_CBC_SHA",
    "RSA_WITH_AES_128_CBC_SHA",
    "RSA_WITH_AES_256_CBC_SHA",
    "RSA_WITH_AES_128_CBC_SHA256",
    "RSA_WITH_AES_128_GCM_SHA256",
    "RSA_WITH_AES_256_GCM_SHA384",
    "ECDHE_ECDSA_WITH_RC4_128_SHA",
    "ECDHE_ECDSA_WITH_AES_128_CBC_SHA",
    "ECDHE_ECDSA_WITH_AES_256_CBC_SHA",
    "ECDHE_ECDSA_WITH_AES_128_CBC_SHA256",
    "ECDHE_RSA_WITH_RC4_128_SHA",
    "ECDHE_RSA_WITH_3DES_EDE_CBC_SHA",
    "ECDHE_RSA_WITH_AES_128_CBC_SHA",
    "ECDHE_RSA_WITH_AES_256_CBC_SHA",
    "ECDHE_RSA_WITH_AES_128_CBC_SHA256",
];

/// Whether `listed` is Go's name for our suite `name`. Go also knows ChaCha20 without the name of
/// its hash.
fn has_go_name(name: Option<&str>, listed: &str) -> bool {
    let name = name.unwrap_or_default().replace("TLS13_", "TLS_");
    name == listed || (listed.ends_with("POLY1305") && name.strip_suffix("_SHA256") == Some(listed))
}

/// The algorithms, without the suites and versions that `flags` exclude.
pub fn allowed_crypto_provider(flags: &Flags) -> Result<CryptoProvider, Failure> {
    let mut provider = provider();
    let listed = &flags.cipher_suites;
    // Hardening guides list weak suites too. They are accepted here, and never offered.
    let is_known = |listed: &&String| {
        provider.cipher_suites.iter().any(|suite| has_go_name(suite.suite().as_str(), listed))
            || listed.strip_prefix("TLS_").is_some_and(|rest| WEAK_SUITES.contains(&rest))
    };
    if let Some(name) = listed.iter().find(|name| !is_known(name)) {
        return Err(Failure::input("--cipher-suites", format!("there is no suite {name}")));
    }
    if flags.tls_min_version > flags.tls_max_version {
        return Err(Failure::input("--tls-max-version", "is below --tls-min-version"));
    }
    provider.cipher_suites.retain(|suite| {
        // As in Go, the list does not restrict TLS 1.3.
        if suite.tls13().is_some() {
            return flags.tls_max_version == TlsVersion::Tls13;
        }
        let is_listed = listed.iter().any(|listed| has_go_name(suite.suite().as_str(), listed));
        flags.tls_min_version == TlsVersion::Tls12 && (is_listed || listed.is_empty())
    });
    if provider.cipher_suites.is_empty() {
        let cause = "lists no supported suite: add one with ECDHE, and GCM or CHACHA20";
        return Err(Failure::input("--cipher-suites", cause));
    }
    Ok(provider)
}
