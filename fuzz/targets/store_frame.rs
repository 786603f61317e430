//! Frames between members.
#![no_main]

use laconic_mvcc::frame::Frame;
use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    if let Some(frame) = Frame::decode(bytes) {
        assert_eq!(Frame::decode(frame.encode().as_slice()), Some(frame));
    }
});
