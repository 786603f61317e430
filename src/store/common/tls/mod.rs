//! Certificates, and the calling side of TLS.

pub mod algorithms;
pub mod der;
pub mod files;
pub mod verify;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use laconic_history::{time_of_day, unix_now};
use laconic_raft::Micros;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::ClientConfig;
use tokio_rustls::rustls::client::Resumption;
use tokio_rustls::rustls::crypto::CryptoProvider;
use tokio_rustls::rustls::sign::{CertifiedKey, SingleCertAndKey};

use crate::failure::Failure;
use algorithms::provider;
use verify::{AllowedNames, TrustedAuthorities, Verifier};

/// The paths of a certificate and of its key.
pub type CertificateAndKey = (PathBuf, PathBuf);

/// Fails if the certificate in the file `chain` has expired. A member would only close the
/// connection without a reason.
pub fn check_not_expired(chain: &Path) -> Result<(), Failure> {
    let end =
        files::certificates(chain)?.first().and_then(der::validity).map(|validity| validity.until);
    match end.map(Micros::from_seconds).filter(|end| *end < unix_now()) {
        Some(end) => {
            Err(Failure::input(chain.display(), format!("expired at {}", time_of_day(end))))
        }
        None => Ok(()),
    }
}

/// The settings of a client that trusts `authorities`; `None` if there are no files.
pub fn connector(
    authorities: Option<&Path>,
    identity: Option<&CertificateAndKey>,
) -> Result<Option<TlsConnector>, Failure> {
    let Some(authorities) = authorities else {
        return match identity {
            Some(_) => Err(Failure::input("--cert", "needs --cacert")),
            None => Ok(None),
        };
    };
    let verifier =
        Verifier::new(Some(TrustedAuthorities::load(authorities, None, AllowedNames::default())?));
    let identity = identity.map(|(chain, key)| files::identity(chain, key)).transpose()?;
    let mut client = client_config(provider().into(), verifier, identity)?;
    client.alpn_protocols = vec![b"h2".to_vec()];
    Ok(Some(Arc::new(client).into()))
}

/// The settings of a caller that may have a certificate of its own.
pub fn client_config(
    provider: Arc<CryptoProvider>,
    verifier: Arc<Verifier>,
    identity: Option<Arc<CertifiedKey>>,
) -> Result<ClientConfig, Failure> {
    let builder =
        ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let builder = builder.map_err(|error| Failure::input("--cipher-suites", error))?;
    let builder = builder.dangerous().with_custom_certificate_verifier(verifier);
    let mut client = match identity {
        Some(own) => builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(own))),
        None => builder.with_no_client_auth(),
    };
    // A resumed session checks no certificate, so an expired one would keep working.
    client.resumption = Resumption::disabled();
    Ok(client)
}
