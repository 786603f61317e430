//! TLS settings from certificate files. Renewed files apply to the next connection, as in etcd.

mod suites;
#[cfg(test)]
mod tests;

use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::SystemTime;

use laconic_common::Failure;
use laconic_common::tls::algorithms::provider;
use laconic_common::tls::verify::{AllowedNames, TrustedAuthorities, Verifier};
use laconic_common::tls::{CertificateAndKey, client_config, der, files};
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_ASN1_SIGNING, EcdsaKeyPair};
use tokio_rustls::rustls::crypto::CryptoProvider;
use tokio_rustls::rustls::pki_types::PrivateKeyDer;
use tokio_rustls::rustls::server::NoServerSessionStorage;
use tokio_rustls::rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio_rustls::rustls::{Error, ServerConfig, SignatureScheme};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use crate::flags::Flags;
use crate::tasks::locked;

/// The settings for accepting and for opening connections.
#[derive(Clone)]
pub struct TlsConfigs {
    pub acceptor: TlsAcceptor,
    pub connector: TlsConnector,
    /// Each file with certificates, and when it is valid.
    pub validity_periods: Vec<(String, der::Validity)>,
    /// When each file was last changed before it was read.
    modification_times: Vec<Option<SystemTime>>,
    /// Why newer files could not be read.
    failure: Option<String>,
}

impl TlsConfigs {
    /// Logs each `failure` once, and not at each connection.
    fn report(&mut self, failure: String) {
        if self.failure.as_ref() != Some(&failure) {
            tracing::warn!("{failure}; the previous certificate stays in use");
            self.failure = Some(failure);
        }
    }
}

/// The TLS files and options from the flags, for one kind of connection.
struct TlsSources {
    /// The member's certificate. Without one, `is_auto` lets the member make its own.
    certificate_pair: Option<CertificateAndKey>,
    is_auto: bool,
    /// Another certificate for the connections that this member opens.
    dialling_pair: Option<CertificateAndKey>,
    ca_file: Option<PathBuf>,
    crl_file: Option<PathBuf>,
    allowed_names: AllowedNames,
    provider: Arc<CryptoProvider>,
}

/// The certificates for clients, or those for members.
pub struct Tls {
    sources: TlsSources,
    configs: Mutex<TlsConfigs>,
}

impl Tls {
    /// The certificates of the client ports; `None` without TLS.
    pub fn for_clients(flags: &Flags) -> Result<Option<Arc<Tls>>, Failure> {
        if flags.client_cert_auth && flags.trusted_ca_file.is_none() {
            return Err(Failure::input("--client-cert-auth", "needs --trusted-ca-file"));
        }
        let sources = TlsSources {
            certificate_pair: flags.cert_file.clone().zip(flags.key_file.clone()),
            is_auto: flags.auto_tls,
            dialling_pair: None,
            ca_file: flags.trusted_ca_file.clone(),
            crl_file: flags.client_crl_file.clone(),
            allowed_names: AllowedNames {
                common_names: flags.client_cert_allowed_cn.clone(),
                hosts: flags.client_cert_allowed_hostname.clone(),
            },
            provider: suites::allowed_crypto_provider(flags)?.into(),
        };
        Tls::new(sources, "--")
    }

    /// The certificates between members; `None` without TLS.
    pub fn for_peers(flags: &Flags) -> Result<Option<Arc<Tls>>, Failure> {
        if flags.peer_client_cert_auth && flags.peer_cert_file.is_none() {
            return Err(Failure::input("--peer-client-cert-auth", "needs --peer-cert-file"));
        }
        let sources = TlsSources {
            certificate_pair: flags.peer_cert_file.clone().zip(flags.peer_key_file.clone()),
            is_auto: flags.peer_auto_tls,
            dialling_pair: flags
                .peer_client_cert_file
                .clone()
                .zip(flags.peer_client_key_file.clone()),
            ca_file: flags.peer_trusted_ca_file.clone(),
            crl_file: flags.peer_crl_file.clone(),
            allowed_names: AllowedNames {
                common_names: flags.peer_cert_allowed_cn.clone(),
                hosts: flags.peer_cert_allowed_hostname.clone(),
            },
            provider: suites::allowed_crypto_provider(flags)?.into(),
        };
        Tls::new(sources, "--peer-")
    }

    /// Loads `sources`; `None` if TLS is off. Messages name the flags that start with `prefix`.
    fn new(sources: TlsSources, prefix: &str) -> Result<Option<Arc<Tls>>, Failure> {
        let restricts = sources.crl_file.is_some() || !sources.allowed_names.allows_all();
        if restricts && sources.ca_file.is_none() {
            let cause = "must be set, or allowed names and revocation lists would have no effect";
            return Err(Failure::input(format!("{prefix}trusted-ca-file"), cause));
        }
        match (&sources.certificate_pair, sources.is_auto) {
            (None, false) => return Ok(None),
            (None, true) => {
                tracing::warn!("{prefix}auto-tls encrypts, but proves nobody's identity")
            }
            (Some(_), true) => {
                tracing::warn!("{prefix}auto-tls is ignored: there is a certificate")
            }
            (Some(_), false) => {}
        }
        Ok(Some(Arc::new(Tls { configs: Mutex::new(sources.load()?), sources })))
    }

    /// The current settings. While the files are invalid, the previous ones stay in use.
    pub fn current(&self) -> TlsConfigs {
        let modified = self.sources.modification_times();
        let mut loaded = locked(&self.configs);
        if loaded.modification_times != modified {
            match self.sources.load() {
                Ok(new) => *loaded = new,
                // A change of the file's owner or mode can fix the error without a new modification
                // time, so each call tries again.
                Err(error) => loaded.report(error.to_string()),
            }
        }
        loaded.clone()
    }
}

/// Lets `connector` call `acceptor` as `host`, in memory. The error is that of the side that has
/// refused.
pub fn try_handshake(
    connector: &TlsConnector,
    acceptor: &TlsAcceptor,
    host: &str,
) -> Result<(), String> {
    let name = host.to_owned().try_into().map_err(|_| "the host is invalid")?;
    let (near, far) = tokio::io::duplex(1 << 20);
    let runtime = tokio::runtime::Builder::new_current_thread().build();
    let both = async { tokio::join!(connector.connect(name, near), acceptor.accept(far)) };
    let (called, accepted) = runtime.map_err(|error| error.to_string())?.block_on(both);
    let errors = [called.err(), accepted.err()];
    let mut causes = errors.iter().flatten().filter_map(|it| it.get_ref()?.downcast_ref());
    match causes.find(|cause| !matches!(cause, Error::AlertReceived(_))) {
        Some(cause) => Err(files::advice(cause).unwrap_or_else(|| cause.to_string())),
        None => errors.iter().flatten().next().map_or(Ok(()), |error| Err(error.to_string())),
    }
}

/// A new key, and a certificate that it has signed.
fn generate() -> Option<Arc<CertifiedKey>> {
    let key = EcdsaKeyPair::generate_pkcs8(&ECDSA_P256_SHA256_ASN1_SIGNING, &SystemRandom::new());
    let key = PrivateKeyDer::Pkcs8(key.ok()?.as_ref().to_vec().into());
    let key = provider().key_provider.load_private_key(key).ok()?;
    let signer = key.choose_scheme(&[SignatureScheme::ECDSA_NISTP256_SHA256])?;
    let certificate = der::self_signed(&key.public_key()?, &*signer)?;
    Some(CertifiedKey::new(vec![certificate], key).into())
}

impl TlsSources {
    fn modification_times(&self) -> Vec<Option<SystemTime>> {
        let pairs = self
            .certificate_pair
            .iter()
            .chain(&self.dialling_pair)
            .flat_map(|(chain, key)| [chain, key]);
        let all = pairs.chain(&self.ca_file).chain(&self.crl_file);
        all.map(|path| path.metadata().ok()?.modified().ok()).collect()
    }

    fn validity_periods(&self) -> Vec<(String, der::Validity)> {
        let periods_in = |path| {
            let certificates = files::certificates(path).unwrap_or_default();
            Vec::from_iter(certificates.iter().filter_map(der::validity)).into_iter()
        };
        // A chain expires when its first certificate does. Of several authorities, one valid one is
        // enough.
        let chains =
            self.certificate_pair.iter().chain(&self.dialling_pair).map(|(chain, _)| chain);
        let chains =
            chains.map(|path| (path, periods_in(path).min_by_key(|validity| validity.until)));
        let trusted = self
            .ca_file
            .iter()
            .map(|it| (it, periods_in(it).max_by_key(|validity| validity.until)));
        let known = chains.chain(trusted).filter_map(|(path, validity)| Some((path, validity?)));
        known.map(|(path, validity)| (path.display().to_string(), validity)).collect()
    }

    fn load(&self) -> Result<TlsConfigs, Failure> {
        // The times are taken first, so that a change during the reading is noticed later.
        let modification_times = self.modification_times();
        let read = |(chain, key): &CertificateAndKey| files::identity(chain, key);
        let own = match &self.certificate_pair {
            Some(pair) => read(pair)?,
            None => {
                generate().ok_or_else(|| Failure::environment("--auto-tls", "no random key"))?
            }
        };
        let calling = self.dialling_pair.as_ref().map_or(Ok(own.clone()), read)?;
        let trust = |path| {
            TrustedAuthorities::load(path, self.crl_file.as_deref(), self.allowed_names.clone())
        };
        let verifier = Verifier::new(self.ca_file.as_deref().map(trust).transpose()?);
        let client = client_config(self.provider.clone(), verifier.clone(), Some(calling))?;
        let mut server = ServerConfig::builder_with_provider(self.provider.clone())
            .with_safe_default_protocol_versions()
            .map_err(|error| Failure::input("--cipher-suites", error))?
            .with_client_cert_verifier(verifier)
            .with_cert_resolver(Arc::new(SingleCertAndKey::from(own)));
        server.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        // A resumed session checks no certificate, so a revoked one would keep working.
        server.session_storage = Arc::new(NoServerSessionStorage {});
        server.send_tls13_tickets = 0;
        Ok(TlsConfigs {
            acceptor: Arc::new(server).into(),
            connector: Arc::new(client).into(),
            validity_periods: self.validity_periods(),
            modification_times,
            failure: None,
        })
    }
}
