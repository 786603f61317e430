//! The JSON mapping, checked against the API's own types.

use hyper::{HeaderMap, Method, StatusCode};
use laconic_mvcc::api::*;
use prost::Message;
use prost::bytes::BytesMut;
use serde_json::{Value, json};
use tokio_util::codec::Decoder;
use tonic::Code;

use super::mapping::to_json;
use super::reading::to_protobuf;
use super::schema::{Name, SCHEMA};
use super::streams::ObjectSplitter;
use super::{find_method, grpc_headers, is_gateway_path};

/// The request in `text`, as its handler gets it.
fn request<Q: Message + Default>(name: Name, text: &str) -> Result<Q, String> {
    let bytes = to_protobuf(name, text.as_bytes())?;
    Ok(Q::decode(&*bytes).unwrap())
}

fn range(text: &str) -> Result<RangeRequest, String> {
    request("RangeRequest", text)
}

fn response(name: Name, message: &impl Message) -> Value {
    let mut text = String::new();
    to_json(name, &message.encode_to_vec(), &mut text).unwrap();
    serde_json::from_str(&text).unwrap()
}

#[test]
fn the_schema_defines_every_type_that_it_uses() {
    let scalars = ["bool", "int64", "uint32", "uint64", "string", "bytes"];
    for field in SCHEMA.messages.values().flatten() {
        let kind = field.kind;
        let is_defined = SCHEMA.messages.contains_key(kind) || SCHEMA.enums.contains_key(kind);
        assert!(is_defined || scalars.contains(&kind), "{kind}");
    }
    assert!(SCHEMA.methods.len() > 40);
    for method in SCHEMA.methods.values() {
        assert!(SCHEMA.messages.contains_key(method.request), "{}", method.path);
        assert!(SCHEMA.messages.contains_key(method.response), "{}", method.path);
    }
}

#[test]
fn a_field_has_two_spellings_and_unknown_ones_are_ignored() {
    let span = RangeRequest { key: "a".into(), range_end: "b".into(), ..RangeRequest::default() };
    let expected = RangeRequest { keys_only: true, ..span };
    for text in [
        r#"{"key": "YQ==", "range_end": "Yg==", "keys_only": true}"#,
        r#"{"key": "YQ", "rangeEnd": "Yg\n==", "keysOnly": true, "limit": null, "new": [1]}"#,
    ] {
        assert_eq!(range(text), Ok(expected.clone()), "{text}");
    }
    assert_eq!(range(r#"{"key": "-_8="}"#), range(r#"{"key": "+/8="}"#));
}

#[test]
fn an_integer_may_be_a_string_or_have_an_exponent() {
    let limit = |text| range(&format!(r#"{{"limit": {text}}}"#)).map(|request| request.limit);
    for (text, number) in [
        ("7", 7),
        (r#""-7""#, -7),
        ("7.0", 7),
        ("700e-2", 7),
        (r#""1E2""#, 100),
        (r#""1.000000000000000000000000000000000000000""#, 1),
        (r#""100000000000000000000000000000000000000000e-41""#, 1),
        (r#""0e50""#, 0),
        (r#""-0.0e-400""#, 0),
        ("1e18", 1_000_000_000_000_000_000),
        ("-9.1e18", -9_100_000_000_000_000_000),
        ("9007199254740991.0", (1 << 53) - 1),
        // A float cannot hold these digits, and a nearby number could be another client's lease.
        ("1.234567890123456789e18", 1_234_567_890_123_456_789),
        ("9223372036854775807", i64::MAX),
        (r#""9.223372036854775807e18""#, i64::MAX),
    ] {
        assert_eq!(limit(text), Ok(number), "{text}");
    }
    for text in [
        "1.5",
        "1e-1",
        "1e19",
        "9223372036854775808",
        "-9223372036854775809",
        "1e-400",
        "1.00000000000000000001",
        r#""1e2147483647""#,
        r#""1.5e-2147483648""#,
        r#""""#,
        r#""x""#,
        r#"".-5e1""#,
        "true",
        "[1]",
    ] {
        assert_eq!(limit(text), Err("limit: must be a 64-bit integer".to_owned()), "{text}");
    }
    let id = |text| request::<MemberId>("MemberId", text).map(|member| member.id);
    assert_eq!(id(r#"{"ID": "18446744073709551615"}"#), Ok(u64::MAX));
    assert!(id(r#"{"ID": -1}"#).is_err());
}

#[test]
fn an_enum_is_a_name_or_a_number_and_an_unknown_name_is_ignored() {
    let order = |text| range(&format!(r#"{{"sort_order": {text}}}"#)).map(|it| it.sort_order);
    assert_eq!([r#""DESCEND""#, "2"].map(order), [Ok(2), Ok(2)]);
    assert_eq!([r#""UP""#, r#""descend""#, r#""2""#].map(order), [Ok(0), Ok(0), Ok(0)]);
    assert_eq!(order("true"), Err("sort_order: must be one of NONE, ASCEND, DESCEND".to_owned()));
    let watch = request::<WatchCreateRequest>("WatchCreate", r#"{"filters": ["NEW", "NODELETE"]}"#);
    assert_eq!(watch.unwrap().filters, [1]);
}

#[test]
fn an_error_names_the_path_to_its_field() {
    for (text, error) in [
        ("[]", "must be an object"),
        (r#"{"success": {}}"#, "success: must be a list"),
        (r#"{"success": [null, {}]}"#, "success: must be an object"),
        (r#"{"compare": [{"key": {"a": [1]}}]}"#, "compare: key: must be a string in base64"),
        (r#"{"success": [1]}"#, "success: must be an object"),
        (r#"{"compare": [{"key": "*"}]}"#, "compare: key: must be a string in base64"),
        (
            r#"{"failure": [{"request_put": {"prev_kv": "yes"}}]}"#,
            "failure: request_put: prev_kv: must be true or false",
        ),
        (
            r#"{"success": [{"request_range": {}, "request_put": {}}]}"#,
            "success: request_put: cannot be set beside request_range",
        ),
    ] {
        assert_eq!(request::<TxnRequest>("TxnRequest", text), Err(error.to_owned()), "{text}");
    }
}

#[test]
fn a_response_omits_defaults_and_quotes_long_integers() {
    let version =
        |key: &'static str| KeyValue { key: key.into(), lease: -1, ..KeyValue::default() };
    let range = RangeResponse {
        header: Some(ResponseHeader { member_id: u64::MAX, ..ResponseHeader::default() }),
        kvs: vec![version("a"), version("b")],
        more: true,
        count: 0,
    };
    let expected = json!({
        "header": {"member_id": "18446744073709551615"},
        "kvs": [{"key": "YQ==", "lease": "-1"}, {"key": "Yg==", "lease": "-1"}],
        "more": true,
    });
    assert_eq!(response("RangeResponse", &range), expected);
    assert_eq!(response("RangeResponse", &RangeResponse::default()), json!({}));
}

#[test]
fn a_response_has_the_names_of_enums_and_escapes_its_text() {
    let alarm = |alarm| AlarmRequest { action: 1, member_id: 0, alarm };
    let named = json!({"action": "ACTIVATE", "alarm": "NOSPACE"});
    assert_eq!(response("AlarmRequest", &alarm(1)), named);
    assert_eq!(response("AlarmRequest", &alarm(9))["alarm"], 9);
    let users = NamesResponse { header: None, names: vec!["a\"\n".into()] };
    assert_eq!(response("Users", &users), json!({"users": ["a\"\n"]}));
}

#[test]
fn a_truncated_response_has_no_json() {
    let bytes = KeyValue { key: "key".into(), ..KeyValue::default() }.encode_to_vec();
    for end in 1..bytes.len() {
        assert_eq!(to_json("KeyValue", &bytes[..end], &mut String::new()), None, "{end}");
    }
}

#[test]
fn a_body_is_split_into_objects_however_it_arrives() {
    let objects = [r#"{"a":{"b":"}\"{\\"}}"#, "{}", r#"{"open":"#];
    for piece_bytes in [1, 3, 100] {
        let mut splitter = ObjectSplitter::new(100);
        let mut unread = BytesMut::new();
        let mut found = Vec::new();
        for piece in objects.join(" \n").as_bytes().chunks(piece_bytes) {
            unread.extend(piece);
            found.extend(std::iter::from_fn(|| splitter.decode(&mut unread).unwrap()));
        }
        found.extend(std::iter::from_fn(|| splitter.decode_eof(&mut unread).unwrap()));
        assert_eq!(found, objects, "{piece_bytes}");
    }
}

#[test]
fn an_object_above_the_limit_fails_before_its_end() {
    assert!(ObjectSplitter::new(8).decode(&mut r#"{"a":12}"#.into()).unwrap().is_some());
    assert!(ObjectSplitter::new(8).decode(&mut r#"{"a":1234"#.into()).is_err());
}

#[test]
fn an_unknown_path_and_a_wrong_verb_have_the_codes_of_etcd() {
    let find = |verb, path| match find_method(&verb, path) {
        Ok(method) => Ok(method.path.as_str()),
        Err((http, status)) => Err((http, status.code())),
    };
    assert_eq!(find(Method::POST, "/v3/kv/put"), Ok("/etcdserverpb.KV/Put"));
    assert_eq!(find(Method::POST, "/v3beta/lock/lock"), Ok("/v3lockpb.Lock/Lock"));
    assert_eq!(find(Method::GET, "/v3/kv/get"), Err((StatusCode::NOT_FOUND, Code::NotFound)));
    let wrong_verb = Err((StatusCode::METHOD_NOT_ALLOWED, Code::Unimplemented));
    assert_eq!(find(Method::GET, "/v3/kv/put"), wrong_verb);
    assert!(is_gateway_path("/v3/"));
    assert!(!is_gateway_path("/v3alpha/kv/put") && !is_gateway_path("/version"));
}

#[test]
fn only_the_token_the_timeout_and_marked_headers_reach_the_call() {
    let names = [
        "authorization",
        "grpc-timeout",
        "grpc-metadata-hasleader",
        "grpc-metadata-grpc-encoding",
        "cookie",
    ];
    let headers = names.map(|name| (name.parse().unwrap(), "x".parse().unwrap()));
    let passed = grpc_headers(&HeaderMap::from_iter(headers));
    assert_eq!(Vec::from_iter(passed.keys()), ["authorization", "grpc-timeout", "hasleader"]);
}
