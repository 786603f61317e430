//! Tokens and passwords. Every test passes the time in.

use std::net::Ipv4Addr;
use std::time::{Duration, Instant};

use base64::prelude::{BASE64_URL_SAFE_NO_PAD as BASE64, Engine};
use laconic_common::tls::files::signing_key;
use laconic_mvcc::Error;
use laconic_mvcc::api::User;
use laconic_mvcc::command::Caller;
use laconic_mvcc::state::Auth;
use ring::hmac;
use ring::signature::{
    ECDSA_P256_SHA256_ASN1_SIGNING as P256, ECDSA_P384_SHA384_ASN1_SIGNING as P384, Ed25519KeyPair,
};
use serde_json::{Value, json};

use super::failed_logins::{FailedLogins, Refusal};
use super::{Jwt, LoginConnection, Passwords, SimpleTokens, Tokens};
use crate::testing::{Files, assert_refused, flags, new_key};

const SECRET: &str = "a secret";

/// The time `seconds` after an arbitrary start.
const fn at(seconds: u64) -> Duration {
    Duration::from_secs(1_000_000 + seconds)
}

fn alice() -> Caller {
    Caller { user: "alice".into(), password_id: u64::MAX - 1, ..Caller::default() }
}

/// The state of a cluster with a key of its own.
fn cluster() -> Auth {
    let mut auth = Auth::default();
    auth.token_key = super::new_key().unwrap();
    auth
}

/// Every token that differs from `token` in one letter, or is a prefix of it.
fn damaged(token: &str) -> Vec<String> {
    let changed = token.char_indices().map(|(place, letter)| {
        let other = if letter == 'A' { "B" } else { "A" };
        [&token[..place], other, &token[place + 1..]].concat()
    });
    changed.chain((0..token.len()).map(|end| token[..end].to_owned())).collect()
}

fn shared_jwt(files: &Files, more: &str) -> Jwt {
    let path = files.write("secret", SECRET);
    Jwt::new(&format!("sign-method=HS256,priv-key={},{more}", path.display())).unwrap()
}

/// A token of another issuer that knows [`SECRET`].
fn foreign_token(claims: &Value) -> String {
    let text = [r#"{"alg":"HS256"}"#, &claims.to_string()].map(|it| BASE64.encode(it)).join(".");
    let signature = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, SECRET.as_ref()), text.as_ref());
    format!("{text}.{}", BASE64.encode(signature))
}

#[test]
fn a_simple_token_is_valid_at_every_member_of_its_cluster_only() {
    let auth = cluster();
    let token = SimpleTokens::new(60).issue(&auth, alice(), at(0)).unwrap();
    let other_member = SimpleTokens::new(60);
    assert_eq!(other_member.verify(&auth, &token, at(1)), Some(alice()));
    assert_eq!(other_member.verify(&cluster(), &token, at(1)), None);
    assert_eq!(other_member.verify(&Auth::default(), &token, at(1)), None);
}

#[test]
fn a_simple_token_needs_the_key_of_the_cluster() {
    let issued = SimpleTokens::new(60).issue(&Auth::default(), alice(), at(0));
    assert_eq!(issued, Err(Error::AuthNotEnabled));
}

#[test]
fn a_simple_token_lives_as_long_as_it_is_used() {
    let auth = cluster();
    let member = SimpleTokens::new(60);
    let token = member.issue(&auth, alice(), at(0)).unwrap();
    for seconds in [59, 118, 177] {
        assert!(member.verify(&auth, &token, at(seconds)).is_some(), "{seconds}");
    }
    assert!(SimpleTokens::new(60).verify(&auth, &token, at(177)).is_none(), "at another member");
    assert!(member.verify(&auth, &token, at(177 + 60)).is_none());
}

#[test]
fn a_restart_keeps_a_token_in_use_and_revives_no_other() {
    let auth = cluster();
    let member = SimpleTokens::new(60);
    let [used, idle] = [0, 1].map(|seconds| member.issue(&auth, alice(), at(seconds)).unwrap());
    for (token, seconds) in [(&idle, 2), (&used, 50), (&used, 100)] {
        assert!(member.verify(&auth, token, at(seconds)).is_some());
    }
    let is_valid_after_restart = |token, seconds| {
        let restarted = SimpleTokens::new(60);
        restarted.restore_uses(&member.encode_uses(), at(seconds));
        restarted.verify(&auth, token, at(seconds)).is_some()
    };
    assert!(is_valid_after_restart(&used, 159));
    assert!(!is_valid_after_restart(&used, 160));
    assert!(!is_valid_after_restart(&idle, 101));
    assert!(!is_valid_after_restart(&used, 99), "its use is in the future");
}

#[test]
fn a_simple_token_in_use_outlives_many_others() {
    let auth = cluster();
    let member = SimpleTokens::new(60);
    let kept = member.issue(&auth, alice(), at(0)).unwrap();
    for seconds in 1..500 {
        let other = member.issue(&auth, alice(), at(seconds)).unwrap();
        assert!(member.verify(&auth, &other, at(seconds)).is_some());
        if seconds % 50 == 0 {
            assert!(member.verify(&auth, &kept, at(seconds)).is_some(), "{seconds}");
        }
    }
}

#[test]
fn a_damaged_token_is_refused() {
    let auth = cluster();
    let simple = SimpleTokens::new(60);
    for token in damaged(&simple.issue(&auth, alice(), at(0)).unwrap()) {
        assert_eq!(simple.verify(&auth, &token, at(0)), None, "{token}");
    }
    let jwt = shared_jwt(&Files::new(), "");
    for token in damaged(&jwt.issue(&auth, &alice(), at(0)).unwrap()) {
        assert_eq!(jwt.verify(&token, at(0)), None, "{token}");
    }
    for token in [".", "..", "é.é.é", "a.b.c.d"] {
        assert_eq!(simple.verify(&auth, token, at(0)), None, "{token}");
        assert_eq!(jwt.verify(token, at(0)), None, "{token}");
    }
}

#[test]
fn a_jwt_expires_even_if_it_is_used() {
    let jwt = shared_jwt(&Files::new(), "ttl=10m");
    let token = jwt.issue(&cluster(), &alice(), at(0)).unwrap();
    assert_eq!(jwt.verify(&token, at(599)), Some(alice()));
    assert_eq!(jwt.verify(&token, at(600)), None);
}

#[test]
fn the_public_key_alone_checks_a_jwt_but_issues_none() {
    let files = Files::new();
    let edwards = Ed25519KeyPair::generate_pkcs8(&ring::rand::SystemRandom::new()).unwrap();
    let keys = [("ES256", new_key(&P256)), ("ES384", new_key(&P384))];
    for (method, key) in keys.into_iter().chain([("EdDSA", edwards.as_ref().to_vec())]) {
        let private = files.write_pem("private", "PRIVATE KEY", &key);
        let loaded = signing_key(&private).unwrap();
        let public = files.write_pem("public", "PUBLIC KEY", &loaded.public_key().unwrap());
        let with = |option, path: &std::path::Path| {
            Jwt::new(&format!("sign-method={method},{option}={}", path.display())).unwrap()
        };
        let token = with("priv-key", &private).issue(&cluster(), &alice(), at(0)).unwrap();
        let checker = with("pub-key", &public);
        assert_eq!(checker.verify(&token, at(1)), Some(alice()), "{method}");
        assert_eq!(checker.issue(&cluster(), &alice(), at(0)), Err(Error::CannotSign));
    }
}

#[test]
fn the_header_of_a_jwt_cannot_choose_the_method() {
    let files = Files::new();
    let claims = json!({"username": "root", "revision": 1});
    let unsigned = [r#"{"alg":"none"}"#, &claims.to_string(), ""].map(|it| BASE64.encode(it));
    assert_eq!(shared_jwt(&files, "").verify(&unsigned.join("."), at(0)), None);

    let secret = files.write("secret", SECRET);
    let other = Jwt::new(&format!("sign-method=HS512,priv-key={}", secret.display())).unwrap();
    assert_eq!(other.verify(&foreign_token(&claims), at(0)), None);
}

#[test]
fn a_jwt_of_another_issuer_needs_a_user_and_a_revision() {
    let jwt = shared_jwt(&Files::new(), "");
    let verify = |claims| jwt.verify(&foreign_token(&claims), at(0));
    let bob = Caller { user: "bob".into(), revision: 7, ..Caller::default() };
    assert_eq!(verify(json!({"username": "bob", "revision": 7})), Some(bob));
    for claims in [
        json!({"revision": 7}),
        json!({"username": "bob"}),
        json!({"username": "bob", "revision": 0}),
        json!({"username": "bob", "revision": 7, "exp": "never"}),
        json!({"username": "bob", "revision": 7, "nbf": at(1).as_secs()}),
        json!({"username": "bob", "revision": 7, "password_id": "x"}),
        json!([]),
    ] {
        assert_eq!(verify(claims.clone()), None, "{claims}");
    }
}

#[test]
fn wrong_token_options_are_explained() {
    let files = Files::new();
    let empty = files.write("empty", "").display().to_string();
    let own = files.write_pem("own", "PRIVATE KEY", &new_key(&P256)).display().to_string();
    let other = signing_key(&files.write_pem("other", "PRIVATE KEY", &new_key(&P256))).unwrap();
    let other = files.write_pem("other.pub", "PUBLIC KEY", &other.public_key().unwrap());
    let other = other.display();
    for (option, words) in [
        ("kerberos".to_owned(), "must be simple, or jwt"),
        ("jwt".to_owned(), "sign-method must be"),
        ("jwt,sign-method=none".to_owned(), "sign-method must be"),
        ("jwt,ttl".to_owned(), "NAME=VALUE"),
        ("jwt,ttl=1m,ttl=2m".to_owned(), "given twice"),
        ("jwt,sign-method=HS256".to_owned(), "needs priv-key"),
        ("jwt,sign-method=ES256".to_owned(), "needs priv-key or pub-key"),
        (format!("jwt,sign-method=HS256,priv-key={empty}"), "is empty"),
        (format!("jwt,sign-method=ES256,pub-key={empty}"), "has no public key"),
        (format!("jwt,sign-method=RS256,priv-key={own}"), "does not fit"),
        (format!("jwt,sign-method=ES256,priv-key={own},pub-key={other}"), "does not belong"),
        (format!("jwt,sign-method=ES256,priv-key={own},ttl=soon"), "ttl must be"),
    ] {
        assert_refused(Tokens::of(&flags(&format!("--auth-token={option}"))), words);
    }
}

#[test]
fn wrong_passwords_block_one_address_for_one_user_for_a_while() {
    let login = |last, user: &str| (Ipv4Addr::new(192, 0, 2, last).into(), user.to_owned());
    let start = Instant::now();
    let mut failed_logins = FailedLogins::default();
    let root = login(1, "root");
    let waits = |failed_logins: &FailedLogins, login, has_failed, seconds| {
        let now = start + Duration::from_secs(seconds);
        matches!(failed_logins.refusal(login, 99, has_failed, now), Some(Refusal::Throttled(..)))
    };
    for number in 0..10 {
        assert!(!waits(&failed_logins, &root, true, 0));
        failed_logins.add(root.clone(), number, start);
    }
    assert!(waits(&failed_logins, &root, true, 1) && !waits(&failed_logins, &root, true, 2));
    let others = [login(2, "root"), login(1, "alice")];
    assert!(others.iter().all(|other| !waits(&failed_logins, other, true, 0)));

    // A connection that has not failed has a reserve, and no more.
    for number in 10..15 {
        assert!(!waits(&failed_logins, &root, false, 0));
        failed_logins.add(root.clone(), number, start);
    }
    assert!(waits(&failed_logins, &root, false, 1) && !waits(&failed_logins, &root, false, 2));
}

#[tokio::test]
async fn neither_an_old_password_nor_a_guesser_locks_the_right_one_out() {
    let passwords = Passwords::new(4);
    let password = passwords.hash("new".into()).await.unwrap();
    let user = User { name: "alice".into(), password, ..User::default() };
    let [proxy, guesser, other] =
        [(); 3].map(|()| LoginConnection::new(Ipv4Addr::LOCALHOST.into()));
    for _ in 0..50 {
        assert_eq!(passwords.check(&user, "old", &proxy).await, Err(Error::AuthFailed));
    }
    assert_eq!(passwords.check(&user, "new", &proxy).await, Ok(()));
    let mut errors = Vec::new();
    for number in 0..200 {
        errors.extend(passwords.check(&user, &number.to_string(), &guesser).await.err());
    }
    assert!(errors.contains(&Error::TooManyRequests));
    assert_eq!(passwords.check(&user, "new", &other).await, Ok(()));

    let password = passwords.hash("old".into()).await.unwrap();
    assert_eq!(passwords.check(&User { password, ..user }, "old", &other).await, Ok(()));
}

#[tokio::test]
async fn a_password_is_hashed_as_in_etcd_and_checked() {
    let passwords = Passwords::new(4);
    let hash = passwords.hash("right".into()).await.unwrap();
    assert!(hash.starts_with(b"$2a$04$"));
    let user = User { name: "alice".into(), password: hash, ..User::default() };
    let from = &LoginConnection::new(Ipv4Addr::LOCALHOST.into());
    assert_eq!(passwords.check(&user, "right", from).await, Ok(()));
    assert_eq!(passwords.check(&user, "wrong", from).await, Err(Error::AuthFailed));
    assert_eq!(passwords.hash("x".repeat(73)).await, Err(Error::PasswordTooLong));
}
