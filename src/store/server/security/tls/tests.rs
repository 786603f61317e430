//! Certificates, their files and their DER. Handshakes run in memory.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use laconic_common::tls::files::signing_key;
use laconic_common::tls::verify::{AllowedNames, TrustedAuthorities, Verifier, is_valid_for};
use laconic_common::tls::{der, files};
use p521::pkcs8::EncodePrivateKey;
use ring::signature::ECDSA_P256_SHA256_ASN1_SIGNING as P256;
use tokio_rustls::rustls::pki_types::{CertificateDer, UnixTime};
use tokio_rustls::rustls::server::danger::ClientCertVerifier;
use tokio_rustls::rustls::sign::SigningKey;
use tokio_rustls::rustls::{CipherSuite, SignatureScheme};
use yasna::models::{ObjectIdentifier, TaggedDerValue};
use yasna::{Tag, construct_der, tags};

use super::{Tls, generate, suites};
use crate::testing::{Files, assert_refused, flags, new_key};

fn oid(numbers: &[u64]) -> Vec<u8> {
    construct_der(|out| out.write_oid(&ObjectIdentifier::from_slice(numbers)))
}

fn tagged(tag: Tag, bytes: &[u8]) -> Vec<u8> {
    let value = TaggedDerValue::from_tag_and_bytes(tag, bytes.to_vec());
    construct_der(|out| out.write_tagged_der(&value))
}

fn sequence(items: &[&[u8]]) -> Vec<u8> {
    tagged(tags::TAG_SEQUENCE, &items.concat())
}

/// A subject or an issuer with these common names.
fn name(common_names: &[&str]) -> Vec<u8> {
    let sets = common_names.iter().map(|name| {
        let text = tagged(tags::TAG_UTF8STRING, name.as_bytes());
        tagged(tags::TAG_SET, &sequence(&[&oid(&[2, 5, 4, 3]), &text]))
    });
    sequence(&[&Vec::from_iter(sets).concat()])
}

/// What a certificate is for.
#[derive(Clone, Copy)]
enum Purpose {
    Authority,
    Host(&'static str),
    /// It has version 1, as `openssl x509 -req` makes it.
    Unstated,
}

/// A certificate and its key, in files.
struct Holder {
    subject: Vec<u8>,
    key: Arc<dyn SigningKey>,
    certificate: CertificateDer<'static>,
    certificate_file: PathBuf,
    key_file: PathBuf,
    _files: Files,
}

impl Holder {
    fn authority() -> Holder {
        Holder::new(&["authority"], Purpose::Authority, &new_key(&P256), None)
    }

    fn issue(&self, common_name: &str, host: &'static str) -> Holder {
        Holder::new(&[common_name], Purpose::Host(host), &new_key(&P256), Some(self))
    }

    /// It is valid from 2000 to 9000. Without an `issuer`, it signs itself.
    fn new(names: &[&str], purpose: Purpose, key: &[u8], issuer: Option<&Holder>) -> Holder {
        let files = Files::new();
        let key_file = files.write_pem("own.key", "PRIVATE KEY", key);
        let key = signing_key(&key_file).unwrap();
        let subject = name(names);
        let (issuer, issuer_key) = issuer.map_or((&subject, &key), |it| (&it.subject, &it.key));
        let schemes =
            [SignatureScheme::ECDSA_NISTP256_SHA256, SignatureScheme::ECDSA_NISTP521_SHA512];
        let signer = issuer_key.choose_scheme(&schemes).unwrap();
        let hash = if signer.scheme() == schemes[0] { 2 } else { 4 };
        let algorithm = sequence(&[&oid(&[1, 2, 840, 10045, 4, 3, hash])]);

        let extension = |id, value: &[u8]| {
            let value = tagged(tags::TAG_OCTETSTRING, &sequence(&[value]));
            let all = sequence(&[&sequence(&[&oid(&[2, 5, 29, id]), &value])]);
            construct_der(|out| out.write_tagged(Tag::context(3), |out| out.write_der(&all)))
        };
        let version_3 = construct_der(|out| out.write_tagged(Tag::context(0), |it| it.write_u8(2)));
        let (version, extensions) = match purpose {
            Purpose::Authority => (version_3, extension(19, &tagged(tags::TAG_BOOLEAN, &[0xff]))),
            Purpose::Host(host) => {
                (version_3, extension(17, &tagged(Tag::context(2), host.as_bytes())))
            }
            Purpose::Unstated => (Vec::new(), Vec::new()),
        };
        let from = tagged(tags::TAG_UTCTIME, b"000101000000Z");
        let until = tagged(tags::TAG_GENERALIZEDTIME, b"90000101000000Z");
        let signed = sequence(&[
            &version,
            &tagged(tags::TAG_INTEGER, &[1]),
            &algorithm,
            issuer,
            &sequence(&[&from, &until]),
            &subject,
            &key.public_key().unwrap(),
            &extensions,
        ]);
        let signature = [vec![0], signer.sign(&signed).unwrap()].concat();
        let certificate =
            sequence(&[&signed, &algorithm, &tagged(tags::TAG_BITSTRING, &signature)]);
        let certificate_file = files.write_pem("own.crt", "CERTIFICATE", &certificate);
        let certificate = certificate.into();
        Holder { subject, key, certificate, certificate_file, key_file, _files: files }
    }

    /// The TLS of a member that has this certificate, and trusts `authority`.
    fn member(&self, authority: &Holder, more_flags: &str) -> Arc<Tls> {
        let line = format!(
            "--peer-cert-file {} --peer-key-file {} --peer-trusted-ca-file {} {more_flags}",
            self.certificate_file.display(),
            self.key_file.display(),
            authority.certificate_file.display(),
        );
        Tls::for_peers(&flags(&line)).unwrap().unwrap()
    }

    /// Checks the certificate of `client` in this `year`, trusting only this one.
    fn check(&self, client: &Holder, allowed: AllowedNames, year: u64) -> Result<(), String> {
        let trust = TrustedAuthorities::load(&self.certificate_file, None, allowed).unwrap();
        let now = UnixTime::since_unix_epoch(Duration::from_secs((year - 1970) * 31_556_952));
        let verified = Verifier::new(Some(trust)).verify_client_cert(&client.certificate, &[], now);
        verified.map(|_| ()).map_err(|error| error.to_string())
    }
}

/// Lets `client` call `server` at `host`. Returns the common name that the server sees.
async fn handshake(client: &Tls, server: &Tls, host: &'static str) -> Result<String, String> {
    let (calling, called) = tokio::io::duplex(1 << 16);
    let connect = client.current().connector.connect(host.try_into().unwrap(), calling);
    let (connected, accepted) = tokio::join!(connect, server.current().acceptor.accept(called));
    connected.map_err(|error| format!("client: {error}"))?;
    let accepted = accepted.map_err(|error| format!("server: {error}"))?;
    Ok(der::common_name(&accepted.get_ref().1.peer_certificates().unwrap()[0]).unwrap())
}

#[test]
fn the_common_name_is_the_last_one_of_the_subject() {
    let authority = Holder::authority();
    let common_name = |names, purpose| {
        let holder = Holder::new(names, purpose, &new_key(&P256), Some(&authority));
        der::common_name(&holder.certificate)
    };
    assert_eq!(common_name(&["größe"], Purpose::Host("a")).as_deref(), Some("größe"));
    assert_eq!(common_name(&["root", "bob"], Purpose::Host("a")).as_deref(), Some("bob"));
    assert_eq!(common_name(&["old"], Purpose::Unstated).as_deref(), Some("old"));
    assert_eq!(common_name(&[], Purpose::Host("a")), None);
}

#[test]
fn a_damaged_certificate_is_never_accepted() {
    let authority = Holder::authority();
    let mut client = authority.issue("alice", "a.test");
    let whole = client.certificate.to_vec();
    for place in 0..whole.len() {
        let cut = CertificateDer::from(&whole[..place]);
        assert_eq!((der::common_name(&cut), der::key_info(&cut)), (None, None), "{place}");
        let mut changed = whole.clone();
        changed[place] ^= 0x81;
        client.certificate = changed.into();
        let named = AllowedNames { common_names: vec!["alice".into()], ..AllowedNames::default() };
        assert!(authority.check(&client, named, 2020).is_err(), "{place}");
        let name = der::common_name(&client.certificate);
        assert_ne!(name.as_deref(), Some("authority"), "the issuer is not the subject");
    }
}

#[test]
fn the_key_is_found_in_a_certificate() {
    let holder = Holder::authority();
    let info = der::key_info(&holder.certificate).unwrap();
    assert_eq!(info, *holder.key.public_key().unwrap());
    // An uncompressed point of P-256 is a 4 and two coordinates.
    let point = der::bare_key(&info).unwrap();
    assert_eq!((point[0], point.len()), (4, 65));
    assert_eq!(der::bare_key(&info[1..]), None);
}

#[test]
fn the_numbers_of_a_signature_get_a_fixed_width() {
    let short = tagged(tags::TAG_INTEGER, &[7]);
    let with_sign_byte = tagged(tags::TAG_INTEGER, &[0, 0x80, 1, 2]);
    let signature = sequence(&[&short, &with_sign_byte]);
    assert_eq!(der::fixed_width(&signature, 3), Some(vec![0, 0, 7, 0x80, 1, 2]));
    assert_eq!(der::fixed_width(&signature[1..], 3), None);
}

#[test]
fn an_automatic_certificate_belongs_to_its_key() {
    let own = generate().unwrap();
    assert_eq!(own.keys_match(), Ok(()));
    assert_eq!(der::common_name(&own.cert[0]).as_deref(), Some("laconic"));
    assert!(!is_valid_for(&own.cert[0], "localhost"));
}

#[test]
fn a_client_needs_a_current_certificate_of_the_authority() {
    let authority = Holder::authority();
    let check = |client: &Holder, year| authority.check(client, AllowedNames::default(), year);
    let client = authority.issue("alice", "a.test");
    assert_eq!(check(&client, 2020), Ok(()));
    assert!(check(&client, 1999).unwrap_err().contains("not valid yet"));
    assert!(check(&client, 9001).unwrap_err().contains("expired"));
    assert!(check(&Holder::authority().issue("alice", "a.test"), 2020).is_err());
}

#[test]
fn a_self_signed_certificate_counts_only_if_it_is_the_trusted_one() {
    let own = Holder::authority();
    assert_eq!(own.check(&own, AllowedNames::default(), 2020), Ok(()));
    assert!(own.check(&own, AllowedNames::default(), 9001).is_err());
    let refusal = own.check(&Holder::authority(), AllowedNames::default(), 2020).unwrap_err();
    assert!(refusal.contains("is an authority's, but not a trusted one"), "{refusal}");
}

#[test]
fn both_lists_of_allowed_names_must_match() {
    let authority = Holder::authority();
    let client = authority.issue("alice", "a.test");
    let is_accepted = |name: &str, host: &str| {
        let allowed = AllowedNames { common_names: vec![name.into()], hosts: vec![host.into()] };
        authority.check(&client, allowed, 2020).is_ok()
    };
    assert!(is_accepted("alice", "a.test"));
    assert!(!is_accepted("bob", "a.test"));
    assert!(!is_accepted("alice", "b.test"));
}

#[tokio::test]
async fn members_check_each_other() {
    let authority = Holder::authority();
    let first = authority.issue("m1", "m1.test");
    let second = authority.issue("m2", "m2.test");
    let server = second.member(&authority, "");
    let client = first.member(&authority, "");
    assert_eq!(handshake(&client, &server, "m2.test").await.as_deref(), Ok("m1"));
    assert!(handshake(&client, &server, "m3.test").await.unwrap_err().starts_with("client"));

    let stranger = Holder::authority().issue("m1", "m1.test");
    let refused = handshake(&stranger.member(&authority, ""), &server, "m2.test").await;
    assert!(refused.unwrap_err().starts_with("server"));
    let choosy = first.member(&authority, "--peer-cert-allowed-cn m1");
    assert!(handshake(&choosy, &server, "m2.test").await.unwrap_err().contains("allowed names"));
}

#[tokio::test]
async fn the_curve_p521_signs_and_is_checked() {
    let key = p521::SecretKey::from_slice(&[1; 66]).unwrap().to_pkcs8_der().unwrap();
    let authority = Holder::new(&["authority"], Purpose::Authority, key.as_bytes(), None);
    let member = Holder::new(&["m1"], Purpose::Host("m1.test"), key.as_bytes(), Some(&authority));
    let tls = member.member(&authority, "");
    assert_eq!(handshake(&tls, &tls, "m1.test").await.as_deref(), Ok("m1"));
}

#[tokio::test]
async fn renewed_files_apply_and_broken_ones_do_not() {
    let authority = Holder::authority();
    let server = authority.issue("server", "a.test");
    let server = server.member(&authority, "");
    let holder = authority.issue("old", "b.test");
    let client = holder.member(&authority, "");
    // The file system's clock may be too coarse to show a change, so the test sets the times.
    let replace = |path: &PathBuf, content: Vec<u8>, seconds| {
        std::fs::write(path, content).unwrap();
        let time = std::time::UNIX_EPOCH + Duration::from_secs(seconds);
        std::fs::File::open(path).unwrap().set_modified(time).unwrap();
    };
    let renewed = authority.issue("new", "b.test");
    replace(&holder.certificate_file, std::fs::read(&renewed.certificate_file).unwrap(), 1);
    assert_eq!(handshake(&client, &server, "a.test").await.as_deref(), Ok("old"));
    replace(&holder.key_file, std::fs::read(&renewed.key_file).unwrap(), 2);
    assert_eq!(handshake(&client, &server, "a.test").await.as_deref(), Ok("new"));

    // A file can become usable without a new time, as after `chown`.
    let newest = authority.issue("newest", "b.test");
    replace(&holder.certificate_file, std::fs::read(&newest.certificate_file).unwrap(), 3);
    replace(&holder.key_file, Vec::new(), 3);
    assert_eq!(handshake(&client, &server, "a.test").await.as_deref(), Ok("new"));
    replace(&holder.key_file, std::fs::read(&newest.key_file).unwrap(), 3);
    assert_eq!(handshake(&client, &server, "a.test").await.as_deref(), Ok("newest"));
}

#[test]
fn an_unusable_file_gets_advice() {
    let directory = Files::new();
    let own = Holder::authority();
    let other = Holder::authority();
    let old = Holder::new(&["old"], Purpose::Unstated, &new_key(&P256), Some(&own));
    let encrypted = directory.write_pem("encrypted", "ENCRYPTED PRIVATE KEY", b"x");
    let garbage = directory.write_pem("garbage", "PRIVATE KEY", b"x");
    for (certificate, key, words) in [
        (&own.key_file, &own.key_file, "has no certificate"),
        (&own.certificate_file, &own.certificate_file, "has no private key"),
        (&own.certificate_file, &other.key_file, "is not the key of this certificate"),
        (&own.certificate_file, &encrypted, "decrypt it"),
        (&own.certificate_file, &garbage, "the key must be"),
        (&old.certificate_file, &old.key_file, "has version 1"),
    ] {
        assert_refused(files::identity(certificate, key), words);
    }
    assert_refused(files::revocations(&own.certificate_file), "is no revocation list");
}

#[test]
fn a_restriction_without_an_authority_is_refused() {
    assert!(Tls::for_clients(&flags("")).unwrap().is_none());
    assert_refused(Tls::for_clients(&flags("--client-cert-auth")), "needs --trusted-ca-file");
    let named = flags("--peer-auto-tls --peer-cert-allowed-cn m1");
    assert_refused(Tls::for_peers(&named), "--peer-trusted-ca-file: must be set");
}

#[test]
fn the_flags_choose_the_suites_of_tls_1_2() {
    let allowed = |line: &str| {
        let all = suites::allowed_crypto_provider(&flags(line))?.cipher_suites;
        Ok(Vec::from_iter(all.iter().filter(|it| it.tls13().is_none()).map(|it| it.suite())))
    };
    let listed = "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305,TLS_RSA_WITH_RC4_128_SHA";
    let chosen = allowed(&format!("--cipher-suites {listed}"));
    assert_eq!(chosen.unwrap(), [CipherSuite::TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256]);
    assert_eq!(allowed("--tls-min-version TLS1.3").unwrap(), []);
    assert_refused(allowed("--cipher-suites TLS_ROT13"), "there is no suite TLS_ROT13");
    assert_refused(allowed("--tls-min-version TLS1.3 --tls-max-version TLS1.2"), "is below");
    let only_weak = "--tls-max-version TLS1.2 --cipher-suites TLS_RSA_WITH_RC4_128_SHA";
    assert_refused(allowed(only_weak), "lists no supported suite");
}
