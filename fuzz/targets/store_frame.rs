//! Frames between members, in both versions of the protocol.
#![no_main]

use laconic_mvcc::frame::{Frame, version_1};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    for frame in [Frame::decode(bytes), version_1::decode(bytes)].into_iter().flatten() {
        assert_eq!(Frame::decode(frame.encode().as_slice()).as_ref(), Some(&frame));
        version_1::encode(&frame).and_then(|old| version_1::decode(&old));
    }
});
