//! Decides whose certificates are accepted. The library checks the chain, the dates and the
//! revocations. This file adds etcd's allowed names, and trust in one self-signed certificate.

use std::path::Path;
use std::sync::Arc;

use tokio_rustls::rustls::client::danger::{
    HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier,
};
use tokio_rustls::rustls::client::{WebPkiServerVerifier, verify_server_name};
use tokio_rustls::rustls::crypto::{self, WebPkiSupportedAlgorithms};
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use tokio_rustls::rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use tokio_rustls::rustls::{
    DigitallySignedStruct, DistinguishedName, Error, RootCertStore, SignatureScheme,
};

use super::algorithms::provider;
use super::der::common_name;
use super::files::{self, cause_of};
use crate::failure::Failure;

/// Whether `certificate` names `host`.
pub fn is_valid_for(certificate: &CertificateDer, host: &str) -> bool {
    let Ok(parsed) = ParsedCertificate::try_from(certificate) else { return false };
    ServerName::try_from(host).is_ok_and(|name| verify_server_name(&parsed, &name).is_ok())
}

/// The names that the other side's certificate must have. An empty list allows all.
#[derive(Clone, Debug, Default)]
pub struct AllowedNames {
    /// The allowed common names.
    pub common_names: Vec<String>,
    /// The hosts, for one of which the certificate must be valid.
    pub hosts: Vec<String>,
}

impl AllowedNames {
    /// Whether both lists are empty, so that every name is allowed.
    pub fn allows_all(&self) -> bool {
        self.common_names.is_empty() && self.hosts.is_empty()
    }

    fn check(&self, certificate: &CertificateDer) -> Result<(), Error> {
        let has_name = self.common_names.is_empty()
            || common_name(certificate).is_some_and(|name| self.common_names.contains(&name));
        let has_host =
            self.hosts.is_empty() || self.hosts.iter().any(|host| is_valid_for(certificate, host));
        if has_name && has_host {
            Ok(())
        } else {
            Err(Error::General("the certificate has none of the allowed names".into()))
        }
    }
}

/// The trusted certificate authorities from one file, with the verifiers that use them.
#[derive(Debug)]
pub struct TrustedAuthorities {
    clients: Arc<dyn ClientCertVerifier>,
    servers: Arc<WebPkiServerVerifier>,
    authorities: Vec<CertificateDer<'static>>,
    allowed: AllowedNames,
}

impl TrustedAuthorities {
    /// Reads the authorities at `path`, and perhaps a file with the `revoked` certificates.
    pub fn load(
        path: &Path,
        revoked: Option<&Path>,
        allowed: AllowedNames,
    ) -> Result<TrustedAuthorities, Failure> {
        let authorities = files::certificates(path)?;
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(authorities.clone());
        let roots = Arc::new(roots);
        let provider = Arc::new(provider());
        let lists = revoked.map(files::revocations).transpose()?.unwrap_or_default();
        // As in etcd, an authority without a list has revoked nothing.
        let clients = WebPkiClientVerifier::builder_with_provider(roots.clone(), provider.clone());
        let clients = clients.with_crls(lists.clone()).allow_unknown_revocation_status().build();
        let servers = WebPkiServerVerifier::builder_with_provider(roots, provider);
        let servers = servers.with_crls(lists).allow_unknown_revocation_status().build();
        let failed = |error| Failure::input(path.display(), error);
        let clients = clients.map_err(failed)?;
        let servers = servers.map_err(failed)?;
        Ok(TrustedAuthorities { clients, servers, authorities, allowed })
    }

    /// Whether `error` only says that the certificate is a CA certificate, and it is one of the
    /// trusted ones. The library checks the dates before that, and the handshake proves that the
    /// sender has the certificate's key.
    fn is_trusted_authority(&self, certificate: &CertificateDer, error: &Error) -> bool {
        matches!(cause_of(error), Some(webpki::Error::CaUsedAsEndEntity))
            && self.authorities.iter().any(|own| own == certificate)
    }
}

fn with_explanation(error: Error) -> Error {
    files::advice(&error).map_or(error, Error::General)
}

/// Checks the other side's certificate, both of a client and of a server.
#[derive(Debug)]
pub struct Verifier {
    /// `None` under `--auto-tls`: clients need no certificate, and every server is accepted.
    trust: Option<TrustedAuthorities>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl Verifier {
    /// A verifier with this `trust`. Without that, it accepts every certificate.
    pub fn new(trust: Option<TrustedAuthorities>) -> Arc<Verifier> {
        Arc::new(Verifier { trust, algorithms: provider().signature_verification_algorithms })
    }
}

/// The methods that the verifiers of clients and of servers have in common.
macro_rules! handshake_signatures {
    () => {
        fn verify_tls12_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            crypto::verify_tls12_signature(message, certificate, signature, &self.algorithms)
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            crypto::verify_tls13_signature(message, certificate, signature, &self.algorithms)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            self.algorithms.supported_schemes()
        }
    };
}

impl ClientCertVerifier for Verifier {
    fn offer_client_auth(&self) -> bool {
        self.trust.is_some()
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.trust.as_ref().map_or(&[], |trust| trust.clients.root_hint_subjects())
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer,
        chain: &[CertificateDer],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let trust = self.trust.as_ref().ok_or(Error::NoCertificatesPresented)?;
        match trust.clients.verify_client_cert(certificate, chain, now) {
            Err(error) if !trust.is_trusted_authority(certificate, &error) => {
                Err(with_explanation(error))
            }
            _ => trust.allowed.check(certificate).map(|()| ClientCertVerified::assertion()),
        }
    }

    handshake_signatures!();
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer,
        chain: &[CertificateDer],
        name: &ServerName,
        stapled: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let Some(trust) = &self.trust else { return Ok(ServerCertVerified::assertion()) };
        // The allowed names apply to servers too: a peer that may not call this member must not get
        // the log by being called.
        trust.allowed.check(certificate)?;
        match trust.servers.verify_server_cert(certificate, chain, name, stapled, now) {
            Err(error) if trust.is_trusted_authority(certificate, &error) => {
                verify_server_name(&ParsedCertificate::try_from(certificate)?, name)?;
                Ok(ServerCertVerified::assertion())
            }
            verified => verified.map_err(with_explanation),
        }
    }

    handshake_signatures!();
}
