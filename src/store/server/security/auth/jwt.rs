//! JSON web tokens with etcd's options and claims. Only the configured method is ever used to check
//! a signature, whatever a token's header says.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use base64::prelude::{BASE64_URL_SAFE_NO_PAD as BASE64, Engine};
use laconic_common::tls::der;
use laconic_common::tls::files::signing_key;
use laconic_mvcc::Error;
use laconic_mvcc::command::Caller;
use laconic_mvcc::state::Auth;
use ring::hmac;
use ring::signature::{self, UnparsedPublicKey, VerificationAlgorithm};
use serde_json::{Value, json};
use tokio_rustls::rustls::SignatureScheme as Scheme;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, SubjectPublicKeyInfoDer};
use tokio_rustls::rustls::sign::Signer;

const DEFAULT_TTL: Duration = Duration::from_secs(300);
const METHODS: &str =
    "HS256, HS384, HS512, RS256, RS384, RS512, PS256, PS384, PS512, ES256, ES384 or EdDSA";

enum Keys {
    Shared(hmac::Key),
    Pair {
        /// Without a signer, the member only checks tokens that others have issued.
        signer: Option<Box<dyn Signer>>,
        public: UnparsedPublicKey<Vec<u8>>,
    },
}

/// Issues and checks JSON web tokens.
pub struct Jwt {
    method: String,
    keys: Keys,
    ttl: Duration,
}

fn shared(algorithm: hmac::Algorithm, path: Option<&str>) -> Result<Keys, String> {
    let path = path.ok_or("this sign-method needs priv-key")?;
    match laconic_util::text_file::read_bytes(path) {
        Ok(secret) if secret.is_empty() => Err(format!("{path} is empty")),
        Ok(secret) => Ok(Keys::Shared(hmac::Key::new(algorithm, &secret))),
        Err(error) => Err(format!("{path}: {error}")),
    }
}

/// The key in a PEM file with a public key or a certificate.
fn public_key(path: &str) -> Result<Vec<u8>, String> {
    let text =
        laconic_util::text_file::read_bytes(path).map_err(|error| format!("{path}: {error}"))?;
    let info = SubjectPublicKeyInfoDer::from_pem_slice(&text).ok().map(|info| info.to_vec());
    let info = info.or_else(|| der::key_info(&CertificateDer::from_pem_slice(&text).ok()?));
    let key = info.and_then(|info| der::bare_key(&info));
    key.ok_or_else(|| format!("{path} has no public key: make one with `openssl pkey -pubout`"))
}

fn pair(
    scheme: Scheme,
    algorithm: &'static dyn VerificationAlgorithm,
    private_path: Option<&str>,
    public_path: Option<&str>,
) -> Result<Keys, String> {
    let mut public = public_path.map(public_key).transpose()?;
    let mut signer = None;
    if let Some(path) = private_path {
        let key = signing_key(Path::new(path)).map_err(|failure| failure.to_string())?;
        let own = key.public_key().and_then(|info| der::bare_key(&info));
        // With mismatched keys, the member would reject every token that it issues.
        if public.is_some() && public != own {
            return Err("pub-key does not belong to priv-key".into());
        }
        signer = Some(key.choose_scheme(&[scheme]).ok_or("priv-key does not fit the sign-method")?);
        public = own;
    }
    let public = public.ok_or("jwt needs priv-key or pub-key")?;
    Ok(Keys::Pair { signer, public: UnparsedPublicKey::new(algorithm, public) })
}

impl Jwt {
    /// `options` are pairs such as `sign-method=RS256`, with commas between them.
    pub fn new(options: &str) -> Result<Jwt, String> {
        let mut given = BTreeMap::new();
        for option in options.split(',').filter(|option| !option.is_empty()) {
            let (name, value) = option.split_once('=').ok_or("options must be NAME=VALUE")?;
            if !["sign-method", "priv-key", "pub-key", "ttl"].contains(&name) {
                tracing::warn!("--auth-token: the unknown option {name} is ignored");
            }
            if given.insert(name, value).is_some() {
                return Err(format!("{name} is given twice"));
            }
        }
        let option = |name| given.get(name).copied().filter(|value| !value.is_empty());
        let method = option("sign-method").unwrap_or_default();
        let private = option("priv-key");
        let pair = |scheme, algorithm: &'static dyn VerificationAlgorithm| {
            pair(scheme, algorithm, private, option("pub-key"))
        };
        let keys = match method {
            "HS256" => shared(hmac::HMAC_SHA256, private),
            "HS384" => shared(hmac::HMAC_SHA384, private),
            "HS512" => shared(hmac::HMAC_SHA512, private),
            "RS256" => pair(Scheme::RSA_PKCS1_SHA256, &signature::RSA_PKCS1_2048_8192_SHA256),
            "RS384" => pair(Scheme::RSA_PKCS1_SHA384, &signature::RSA_PKCS1_2048_8192_SHA384),
            "RS512" => pair(Scheme::RSA_PKCS1_SHA512, &signature::RSA_PKCS1_2048_8192_SHA512),
            "PS256" => pair(Scheme::RSA_PSS_SHA256, &signature::RSA_PSS_2048_8192_SHA256),
            "PS384" => pair(Scheme::RSA_PSS_SHA384, &signature::RSA_PSS_2048_8192_SHA384),
            "PS512" => pair(Scheme::RSA_PSS_SHA512, &signature::RSA_PSS_2048_8192_SHA512),
            "ES256" => pair(Scheme::ECDSA_NISTP256_SHA256, &signature::ECDSA_P256_SHA256_FIXED),
            "ES384" => pair(Scheme::ECDSA_NISTP384_SHA384, &signature::ECDSA_P384_SHA384_FIXED),
            "EdDSA" => pair(Scheme::ED25519, &signature::ED25519),
            _ => Err(format!("sign-method must be {METHODS}")),
        }?;
        let ttl = option("ttl").map(humantime::parse_duration).transpose();
        let ttl = ttl.map_err(|_| "ttl must be a time such as 5m")?.filter(|ttl| !ttl.is_zero());
        Ok(Jwt { method: method.to_owned(), keys, ttl: ttl.unwrap_or(DEFAULT_TTL) })
    }

    fn sign(&self, text: &[u8]) -> Option<Vec<u8>> {
        let signature = match &self.keys {
            Keys::Shared(key) => hmac::sign(key, text).as_ref().to_vec(),
            Keys::Pair { signer, .. } => signer.as_ref()?.sign(text).ok()?,
        };
        // TLS writes an ECDSA signature in DER, but a token has two plain numbers (RFC 7518).
        match self.method.as_str() {
            "ES256" => der::fixed_width(&signature, 32),
            "ES384" => der::fixed_width(&signature, 48),
            _ => Some(signature),
        }
    }

    /// A token for `caller`. `now` is the time since 1970.
    pub fn issue(&self, auth: &Auth, caller: &Caller, now: Duration) -> Result<String, Error> {
        let claims = json!({
            "username": caller.user,
            "revision": auth.revision(),
            "exp": now.saturating_add(self.ttl).as_secs(),
            "password_id": caller.password_id.to_string(),
        });
        let parts = [json!({"alg": self.method, "typ": "JWT"}), claims];
        let text = parts.map(|part| BASE64.encode(part.to_string())).join(".");
        let signature = self.sign(text.as_bytes()).ok_or(Error::CannotSign)?;
        Ok(format!("{text}.{}", BASE64.encode(signature)))
    }

    /// The caller that `token` identifies. `None` if the token is forged, or not valid at `now`.
    pub fn verify(&self, token: &str, now: Duration) -> Option<Caller> {
        let (text, signature) = token.rsplit_once('.')?;
        let signature = BASE64.decode(signature).ok()?;
        match &self.keys {
            Keys::Shared(key) => hmac::verify(key, text.as_bytes(), &signature).ok()?,
            Keys::Pair { public, .. } => public.verify(text.as_bytes(), &signature).ok()?,
        }
        let claims = BASE64.decode(text.split_once('.')?.1).ok()?;
        let claims: Value = serde_json::from_slice(&claims).ok()?;
        let time = |name, absent| claims.get(name).map_or(Some(absent), Value::as_f64);
        let validity = time("nbf", 0.0)?..time("exp", f64::MAX)?;
        if !validity.contains(&now.as_secs_f64()) {
            return None;
        }
        let user = claims["username"].as_str()?.to_owned();
        Some(match claims["password_id"].as_str() {
            Some(id) => Caller { user, password_id: id.parse().ok()?, ..Caller::default() },
            // etcd or another issuer has made the token. Any later change of users or roles may
            // have changed the password.
            None => {
                let revision = claims["revision"].as_f64().filter(|number| *number >= 1.0)? as u64;
                Caller { user, revision, ..Caller::default() }
            }
        })
    }
}
