//! The algorithms of TLS. Most are ring's. It lacks the curve P-521, and ECDSA with SHA-512, which
//! Go accepts and some authorities use. RustCrypto has those.

use std::sync::{Arc, LazyLock};

use p521::ecdsa::signature::Signer as _;
use p521::ecdsa::signature::hazmat::PrehashVerifier;
use p521::pkcs8::{DecodePrivateKey, EncodePublicKey};
use ring::digest;
use tokio_rustls::rustls::crypto::{self, CryptoProvider, KeyProvider, WebPkiSupportedAlgorithms};
use tokio_rustls::rustls::pki_types::{
    AlgorithmIdentifier, InvalidSignature, PrivateKeyDer, SignatureVerificationAlgorithm,
    SubjectPublicKeyInfoDer, alg_id,
};
use tokio_rustls::rustls::sign::{Signer, SigningKey};
use tokio_rustls::rustls::{Error, SignatureAlgorithm, SignatureScheme};

const P521_SCHEME: SignatureScheme = SignatureScheme::ECDSA_NISTP521_SHA512;

/// ECDSA with one curve and one hash.
#[derive(Debug)]
struct Ecdsa {
    curve: AlgorithmIdentifier,
    signature: AlgorithmIdentifier,
    hash: &'static digest::Algorithm,
}

/// The algorithms that are added to ring's. Those with SHA-512 come first, because they make up
/// [`P521_SCHEME`].
static EXTRA_ALGORITHMS: [Ecdsa; 5] = [
    Ecdsa { curve: alg_id::ECDSA_P521, signature: alg_id::ECDSA_SHA512, hash: &digest::SHA512 },
    Ecdsa { curve: alg_id::ECDSA_P384, signature: alg_id::ECDSA_SHA512, hash: &digest::SHA512 },
    Ecdsa { curve: alg_id::ECDSA_P256, signature: alg_id::ECDSA_SHA512, hash: &digest::SHA512 },
    Ecdsa { curve: alg_id::ECDSA_P521, signature: alg_id::ECDSA_SHA384, hash: &digest::SHA384 },
    Ecdsa { curve: alg_id::ECDSA_P521, signature: alg_id::ECDSA_SHA256, hash: &digest::SHA256 },
];

impl SignatureVerificationAlgorithm for Ecdsa {
    fn verify_signature(
        &self,
        key: &[u8],
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), InvalidSignature> {
        let hash = digest::digest(self.hash, message);
        macro_rules! verify {
            ($curve:ident) => {
                $curve::ecdsa::VerifyingKey::from_sec1_bytes(key).and_then(|key| {
                    let signature = $curve::ecdsa::Signature::from_der(signature)?;
                    key.verify_prehash(hash.as_ref(), &signature)
                })
            };
        }
        let verified = if self.curve == alg_id::ECDSA_P256 {
            verify!(p256)
        } else if self.curve == alg_id::ECDSA_P384 {
            verify!(p384)
        } else {
            verify!(p521)
        };
        verified.map_err(|_| InvalidSignature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        self.curve
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.signature
    }
}

#[derive(Clone, Debug)]
struct P521(p521::SecretKey);

impl SigningKey for P521 {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        offered.contains(&P521_SCHEME).then(|| Box::new(self.clone()) as _)
    }

    fn public_key(&self) -> Option<SubjectPublicKeyInfoDer<'_>> {
        Some(self.0.public_key().to_public_key_der().ok()?.into_vec().into())
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        SignatureAlgorithm::ECDSA
    }
}

impl Signer for P521 {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, Error> {
        let signed = p521::ecdsa::SigningKey::from(&self.0).try_sign(message);
        let signature: p521::ecdsa::Signature =
            signed.map_err(|error| Error::General(error.to_string()))?;
        Ok(signature.to_der().as_bytes().to_vec())
    }

    fn scheme(&self) -> SignatureScheme {
        P521_SCHEME
    }
}

/// Loads the keys that ring knows, and those for P-521.
#[derive(Debug)]
struct KeyLoader;

impl KeyProvider for KeyLoader {
    fn load_private_key(&self, der: PrivateKeyDer<'static>) -> Result<Arc<dyn SigningKey>, Error> {
        crypto::ring::sign::any_supported_type(&der).or_else(|error| {
            let key = match &der {
                PrivateKeyDer::Sec1(_) => p521::SecretKey::from_sec1_der(der.secret_der()).ok(),
                _ => p521::SecretKey::from_pkcs8_der(der.secret_der()).ok(),
            };
            Ok(Arc::new(P521(key.ok_or(error)?)) as _)
        })
    }
}

/// ring's algorithms, with the signatures that ring lacks.
#[allow(deprecated, reason = "ring lacks post-quantum key exchange (docs/reference/security.md)")]
pub fn provider() -> CryptoProvider {
    static PROVIDER: LazyLock<CryptoProvider> = LazyLock::new(|| {
        let usual = crypto::ring::default_provider();
        let WebPkiSupportedAlgorithms { all, mapping } = usual.signature_verification_algorithms;
        // rustls wants static lists. They are leaked once for the whole process.
        let added = Vec::from_iter(EXTRA_ALGORITHMS.iter().map(|one| one as _)).leak();
        // List all three curves for this signature scheme. TLS 1.3 uses only the first algorithm of
        // a scheme, but TLS 1.2 allows any curve.
        let mapping = [mapping, &[(P521_SCHEME, &added[..3])]].concat().leak();
        let all = [all, added].concat().leak();
        let signature_verification_algorithms = WebPkiSupportedAlgorithms { all, mapping };
        CryptoProvider { signature_verification_algorithms, key_provider: &KeyLoader, ..usual }
    });
    PROVIDER.clone()
}
