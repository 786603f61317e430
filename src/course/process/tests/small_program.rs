//! `4730kvstore` is the same replica as `laconic replica`, which `tests/program/process` tests in
//! full. This checks that the small program passes on its arguments and its environment.

use std::net::UdpSocket;
use std::process::Command;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};

const PROGRAM: &str = env!("CARGO_BIN_EXE_4730kvstore");

#[test]
fn it_greets_the_simulator_and_writes_its_instruments() {
    let out = tempfile::tempdir().unwrap();
    let simulator = UdpSocket::bind("127.0.0.1:0").unwrap();
    simulator.set_read_timeout(Some(Duration::from_secs(90))).unwrap();
    let port = simulator.local_addr().unwrap().port().to_string();
    let mut replica = Command::new(PROGRAM)
        .args([&port, "0001", "0000", "0002"])
        .env("LACONIC_PROFILE", "textbook")
        .env("LACONIC_OUT", out.path())
        .env("LACONIC_BLACK_BOX", out.path())
        .env("LACONIC_SPANS", "1")
        .spawn()
        .unwrap();
    let mut bytes = [0; 1_000];
    let received = simulator.recv(&mut bytes);
    kill_process(Pid::from_child(&replica), Signal::TERM).unwrap();
    assert!(replica.wait().unwrap().success());

    let hello = String::from_utf8_lossy(&bytes[..received.unwrap()]);
    assert!(hello.contains(r#""hello""#) && hello.contains(r#""src":"0001""#), "{hello}");
    for name in ["records/0001.bin", "spans/0001.json", "0001.box"] {
        assert!(out.path().join(name).is_file(), "{name}");
    }
    let metrics = std::fs::read_to_string(out.path().join("0001.prom")).unwrap();
    assert!(metrics.contains(r#"knob="fan_out",choice="star"} 1"#));
}

#[test]
fn bad_arguments_get_the_usage_and_status_2() {
    let output = Command::new(PROGRAM).arg("--help").output().unwrap();
    assert_eq!(output.status.code(), Some(2));
    assert!(String::from_utf8_lossy(&output.stderr).contains("usage: PORT ID"));
}
