//! Reads keys, certificates and revocation lists, and says how to fix those that cannot be used.

use std::path::Path;
use std::sync::Arc;

use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{
    CertificateDer, CertificateRevocationListDer, PrivateKeyDer,
};
use tokio_rustls::rustls::sign::{CertifiedKey, SigningKey};
use tokio_rustls::rustls::{CertificateError, Error, InconsistentKeys};

use super::algorithms::provider;
use crate::failure::Failure;

const NEW_KEY_ADVICE: &str = "make one with `openssl genpkey -algorithm EC -pkeyopt \
    ec_paramgen_curve:P-256 -out new.key`";
const REISSUE_ADVICE: &str = "issue it again with `openssl req -x509 -sha256 -key NAME.key -subj \
    /CN=NAME -CA ca.crt -CAkey ca.key -addext basicConstraints=CA:FALSE -addext \
    subjectAltName=DNS:HOST -days 365 -out NAME.crt`";

/// The cause of an error for which rustls has no name of its own.
pub fn cause_of(error: &Error) -> Option<&webpki::Error> {
    let Error::InvalidCertificate(CertificateError::Other(other)) = error else { return None };
    other.0.downcast_ref()
}

/// A sentence for a certificate that Go accepts and our library does not.
pub fn advice(error: &Error) -> Option<String> {
    let fault = match (error, cause_of(error)) {
        (_, Some(webpki::Error::UnsupportedCertVersion)) => "has version 1, without extensions",
        (_, Some(webpki::Error::CaUsedAsEndEntity)) => "is an authority's, but not a trusted one",
        (_, Some(webpki::Error::UnsupportedCriticalExtension)) => {
            "has an unknown critical extension"
        }
        (
            Error::InvalidCertificate(
                CertificateError::UnsupportedSignatureAlgorithmContext { .. }
                | CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext { .. },
            ),
            _,
        ) => "is signed with an unsupported algorithm",
        _ => return None,
    };
    Some(format!("the certificate {fault}: {REISSUE_ADVICE}"))
}

fn read(path: &Path) -> Result<Vec<u8>, Failure> {
    laconic_util::text_file::read_bytes(path).map_err(|error| Failure::input(path.display(), error))
}

/// The private key in a PEM file.
pub fn signing_key(path: &Path) -> Result<Arc<dyn SigningKey>, Failure> {
    let text = read(path)?;
    let file = path.display();
    let lines = String::from_utf8_lossy(&text);
    if lines.contains("BEGIN ENCRYPTED") || lines.contains("Proc-Type: 4,ENCRYPTED") {
        let advice = format!("decrypt it with `openssl pkey -in {file} -out plain.key`");
        return Err(Failure::input(&file, format!("the key is encrypted: {advice}")));
    }
    let key = PrivateKeyDer::from_pem_slice(&text)
        .map_err(|_| Failure::input(&file, "has no private key in PEM format"))?;
    provider().key_provider.load_private_key(key).map_err(|_| {
        let kinds = "RSA with 2,048 to 4,096 bits, P-256, P-384, P-521 or Ed25519";
        Failure::input(file, format!("the key must be {kinds}: {NEW_KEY_ADVICE}"))
    })
}

/// The certificates in a PEM file.
pub fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, Failure> {
    let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&read(path)?).collect();
    let all = all.map_err(|error| Failure::input(path.display(), error))?;
    if all.is_empty() {
        Err(Failure::input(path.display(), "has no certificate in PEM format"))
    } else {
        Ok(all)
    }
}

/// A certificate with its key.
pub fn identity(chain: &Path, key: &Path) -> Result<Arc<CertifiedKey>, Failure> {
    let identity = CertifiedKey::new(certificates(chain)?, signing_key(key)?);
    let cause = match identity.keys_match() {
        Ok(()) => return Ok(identity.into()),
        Err(Error::InconsistentKeys(InconsistentKeys::KeyMismatch)) => {
            format!("{} is not the key of this certificate", key.display())
        }
        Err(error) => advice(&error).unwrap_or_else(|| error.to_string()),
    };
    Err(Failure::input(chain.display(), cause))
}

/// The lists in a PEM file, or the one in a DER file.
pub fn revocations(path: &Path) -> Result<Vec<CertificateRevocationListDer<'static>>, Failure> {
    let bytes = read(path)?;
    let all: Result<Vec<_>, _> = CertificateRevocationListDer::pem_slice_iter(&bytes).collect();
    let all = all.ok().filter(|all| !all.is_empty()).unwrap_or_else(|| vec![bytes.into()]);
    if all.iter().all(|list| webpki::BorrowedCertRevocationList::from_der(list).is_ok()) {
        return Ok(all);
    }
    let advice = "set `crlnumber` in the authority's settings, and run `openssl ca -gencrl`";
    Err(Failure::input(path.display(), format!("is no revocation list of version 2: {advice}")))
}
