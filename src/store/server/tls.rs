//! TLS settings from certificate files. Renewed files apply to the next connection, as in etcd.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::SystemTime;

use tokio_rustls::rustls::client::{Resumption, verify_server_name};
use tokio_rustls::rustls::crypto::{CryptoProvider, ring};
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use tokio_rustls::rustls::server::{
    NoServerSessionStorage, ParsedCertificate, WebPkiClientVerifier,
};
use tokio_rustls::rustls::{self, ClientConfig, RootCertStore, ServerConfig};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use crate::failure::Failure;
use crate::flags::{Flags, Url};

/// The settings for accepting and for opening connections.
#[derive(Clone)]
pub struct Loaded {
    pub acceptor: TlsAcceptor,
    pub connector: TlsConnector,
    modified: [Option<SystemTime>; 3],
}

struct Sources {
    certificate: PathBuf,
    key: PathBuf,
    authorities: Option<PathBuf>,
    provider: Arc<CryptoProvider>,
}

/// The certificates for clients, or those for members.
pub struct Tls {
    sources: Sources,
    loaded: Mutex<Loaded>,
}

impl Tls {
    pub fn for_clients(flags: &Flags) -> Result<Option<Arc<Tls>>, Failure> {
        if flags.client_cert_auth && flags.trusted_ca_file.is_none() {
            return Err(Failure::input("--client-cert-auth", "needs --trusted-ca-file"));
        }
        Tls::new(flags, &flags.cert_file, &flags.key_file, &flags.trusted_ca_file)
    }

    pub fn for_peers(flags: &Flags) -> Result<Option<Arc<Tls>>, Failure> {
        if flags.peer_client_cert_auth && flags.peer_cert_file.is_none() {
            return Err(Failure::input("--peer-client-cert-auth", "needs --peer-cert-file"));
        }
        Tls::new(flags, &flags.peer_cert_file, &flags.peer_key_file, &flags.peer_trusted_ca_file)
    }

    fn new(
        flags: &Flags,
        certificate: &Option<PathBuf>,
        key: &Option<PathBuf>,
        authorities: &Option<PathBuf>,
    ) -> Result<Option<Arc<Tls>>, Failure> {
        let Some((certificate, key)) = certificate.clone().zip(key.clone()) else {
            return Ok(None);
        };
        let mut provider = provider();
        provider.cipher_suites.retain(|suite| {
            // Go also knows some suites without the name of their hash.
            let name = suite.suite().as_str().unwrap_or_default();
            let is_listed = flags
                .cipher_suites
                .iter()
                .any(|listed| [name, name.trim_end_matches("_SHA256")].contains(&listed.trim()));
            suite.tls13().is_some()
                || (flags.tls_min_version == "TLS1.2"
                    && (is_listed || flags.cipher_suites.is_empty()))
        });
        let sources = Sources {
            certificate,
            key,
            authorities: authorities.clone(),
            provider: provider.into(),
        };
        Ok(Some(Arc::new(Tls { loaded: Mutex::new(sources.load()?), sources })))
    }

    /// The current settings. While the files are invalid, the previous ones stay in use.
    pub fn current(&self) -> Loaded {
        let modified = self.sources.modified();
        let mut loaded = self.loaded.lock().unwrap_or_else(PoisonError::into_inner);
        if std::mem::replace(&mut loaded.modified, modified) != modified {
            match self.sources.load() {
                Ok(new) => *loaded = new,
                Err(error) => tracing::warn!("{error}; the previous certificate stays in use"),
            }
        }
        loaded.clone()
    }
}

/// Whether `certificate` names the host of `url`.
pub fn is_valid_for(certificate: &CertificateDer, url: &Url) -> bool {
    let (parsed, name) =
        (ParsedCertificate::try_from(certificate), ServerName::try_from(&*url.host));
    parsed.is_ok_and(|parsed| name.is_ok_and(|name| verify_server_name(&parsed, &name).is_ok()))
}

/// The common name in `certificate`, which etcd takes as the name of a user.
pub fn common_name(certificate: &CertificateDer) -> Option<String> {
    fn parts(der: &[u8]) -> Option<Vec<Vec<u8>>> {
        yasna::parse_der(der, |it| it.collect_sequence_of(|part| part.read_der())).ok()
    }
    let signed = parts(parts(certificate)?.first()?)?;
    // The subject follows the serial number, the algorithm, the issuer and the validity.
    let has_version = signed.first()?.first() == Some(&0xA0);
    let attributes =
        parts(signed.get(4 + usize::from(has_version))?)?.into_iter().flat_map(|set| {
            yasna::parse_der(&set, |it| it.collect_set_of(|part| part.read_der()))
                .unwrap_or_default()
        });
    let mut names = attributes.filter_map(|attribute| {
        let read = |it: &mut yasna::BERReaderSeq| {
            Ok((it.next().read_oid()?, it.next().read_tagged_der()?))
        };
        let (kind, value) = yasna::parse_der(&attribute, |it| it.read_sequence(read)).ok()?;
        (*kind.components() == [2, 5, 4, 3]).then(|| String::from_utf8_lossy(value.value()).into())
    });
    names.next_back()
}

/// The settings of a client that trusts `authorities`; `None` if there are no files.
pub fn connector(
    authorities: Option<&Path>,
    identity: Option<&(PathBuf, PathBuf)>,
) -> Result<Option<TlsConnector>, Failure> {
    let Some(authorities) = authorities else {
        return identity.map_or(Ok(None), |_| Err(Failure::input("--cert", "needs --cacert")));
    };
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(certificates(authorities)?);
    let failed = |error| Failure::input("--cert", error);
    let builder = ClientConfig::builder_with_provider(provider().into());
    let builder = builder.with_safe_default_protocol_versions().map_err(failed)?;
    let builder = builder.with_root_certificates(roots);
    let mut client = match identity {
        Some((chain, key)) => builder
            .with_client_auth_cert(certificates(chain)?, private_key(key)?)
            .map_err(failed)?,
        None => builder.with_no_client_auth(),
    };
    client.alpn_protocols = vec![b"h2".to_vec()];
    Ok(Some(Arc::new(client).into()))
}

#[allow(deprecated, reason = "ring lacks post-quantum key exchange; docs/cluster.md says so")]
fn provider() -> CryptoProvider {
    ring::default_provider()
}

fn private_key(path: &Path) -> Result<PrivateKeyDer<'static>, Failure> {
    let failed = |error| Failure::input(path.display(), format!("no private key: {error}"));
    PrivateKeyDer::from_pem_file(path).map_err(failed)
}

fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, Failure> {
    let all = CertificateDer::pem_file_iter(path).and_then(Iterator::collect::<Result<Vec<_>, _>>);
    let all = all.map_err(|error| Failure::input(path.display(), error))?;
    if all.is_empty() {
        Err(Failure::input(path.display(), "has no certificate in PEM format"))
    } else {
        Ok(all)
    }
}

impl Sources {
    fn modified(&self) -> [Option<SystemTime>; 3] {
        [Some(&self.certificate), Some(&self.key), self.authorities.as_ref()]
            .map(|path| path?.metadata().ok()?.modified().ok())
    }

    fn load(&self) -> Result<Loaded, Failure> {
        let (modified, chain) = (self.modified(), certificates(&self.certificate)?);
        let key = private_key(&self.key)?;
        let (mut roots, mut verifier) =
            (RootCertStore::empty(), WebPkiClientVerifier::no_client_auth());
        if let Some(path) = &self.authorities {
            roots.add_parsable_certificates(certificates(path)?);
            let builder = WebPkiClientVerifier::builder_with_provider(
                roots.clone().into(),
                self.provider.clone(),
            );
            verifier = builder.build().map_err(|error| Failure::input(path.display(), error))?;
        }
        let build = || -> Result<Loaded, rustls::Error> {
            let server = ServerConfig::builder_with_provider(self.provider.clone())
                .with_safe_default_protocol_versions()?;
            let mut server = server
                .with_client_cert_verifier(verifier)
                .with_single_cert(chain.clone(), key.clone_key())?;
            server.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
            let client = ClientConfig::builder_with_provider(self.provider.clone())
                .with_safe_default_protocol_versions()?;
            let mut client =
                client.with_root_certificates(roots).with_client_auth_cert(chain, key)?;
            // A resumed session checks no certificate, so an expired one would keep working.
            (server.session_storage, server.send_tls13_tickets) =
                (Arc::new(NoServerSessionStorage {}), 0);
            client.resumption = Resumption::disabled();
            Ok(Loaded {
                acceptor: Arc::new(server).into(),
                connector: Arc::new(client).into(),
                modified,
            })
        };
        build().map_err(|error| Failure::input(self.certificate.display(), error))
    }
}
