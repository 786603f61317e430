//! The encoding of transactions. prost's own decoder stops at 100 nested messages, which is 50
//! transactions, and etcd serves deeper ones. So this file decodes the nesting, with its own limit.

use prost::bytes::{Buf, BufMut};
use prost::encoding::{DecodeContext, WireType, check_wire_type, decode_key, merge_loop, message};
use prost::{DecodeError, Message, encoding};

use super::kv::{Request, RequestOp, TxnRequest};

/// The deepest nesting of transactions. A deeper one is decoded as empty, and then refused.
pub const MAX_TXN_DEPTH: usize = 256;

const COMPARE: u32 = 1;
const SUCCESS: u32 = 2;
const FAILURE: u32 = 3;
/// The field of an operation that holds a transaction.
const NESTED_TXN_FIELD: u32 = 4;

/// Decodes an embedded message, and passes each of its fields to `merge`.
fn each_field<B: Buf>(
    wire_type: WireType,
    input: &mut B,
    mut merge: impl FnMut(u32, WireType, &mut B) -> Result<(), DecodeError>,
) -> Result<(), DecodeError> {
    check_wire_type(WireType::LengthDelimited, wire_type)?;
    merge_loop(&mut (), input, DecodeContext::default(), |(), input, _| {
        let (tag, wire_type) = decode_key(input)?;
        merge(tag, wire_type, input)
    })
}

impl TxnRequest {
    /// Decodes one field of a transaction at `depth`, which counts from 1.
    fn merge_at<B: Buf>(
        &mut self,
        depth: usize,
        tag: u32,
        wire_type: WireType,
        input: &mut B,
    ) -> Result<(), DecodeError> {
        let context = DecodeContext::default;
        let branch = match (tag, depth <= MAX_TXN_DEPTH) {
            (COMPARE, true) => {
                return message::merge_repeated(wire_type, &mut self.compare, input, context());
            }
            (SUCCESS, true) => &mut self.success,
            (FAILURE, true) => &mut self.failure,
            _ => return encoding::skip_field(wire_type, tag, input, context()),
        };
        let mut op = RequestOp::default();
        each_field(wire_type, input, |tag, wire_type, input| {
            if tag != NESTED_TXN_FIELD {
                return op.merge_field(tag, wire_type, input, context());
            }
            // As everywhere in protobuf, a repeated field is merged into the earlier one.
            let mut txn = match op.request.take() {
                Some(Request::Txn(earlier)) => earlier,
                _ => TxnRequest::default(),
            };
            each_field(wire_type, input, |tag, wire_type, input| {
                txn.merge_at(depth + 1, tag, wire_type, input)
            })?;
            op.request = Some(Request::Txn(txn));
            Ok(())
        })?;
        branch.push(op);
        Ok(())
    }
}

impl Message for TxnRequest {
    fn encode_raw(&self, out: &mut impl BufMut) {
        message::encode_repeated(COMPARE, &self.compare, out);
        message::encode_repeated(SUCCESS, &self.success, out);
        message::encode_repeated(FAILURE, &self.failure, out);
    }

    fn merge_field(
        &mut self,
        tag: u32,
        wire_type: WireType,
        input: &mut impl Buf,
        _: DecodeContext,
    ) -> Result<(), DecodeError> {
        self.merge_at(1, tag, wire_type, input)
    }

    fn encoded_len(&self) -> usize {
        message::encoded_len_repeated(COMPARE, &self.compare)
            + message::encoded_len_repeated(SUCCESS, &self.success)
            + message::encoded_len_repeated(FAILURE, &self.failure)
    }

    fn clear(&mut self) {
        *self = TxnRequest::default();
    }
}

impl Request {
    /// Whether members of 0.1.3 cannot decode this request from their logs.
    pub fn is_deeply_nested(&self) -> bool {
        self.message_levels() > 100
    }

    /// How deep the messages of this request and its operation are nested.
    fn message_levels(&self) -> usize {
        let Request::Txn(txn) = self else { return 2 };
        let levels = |op: &RequestOp| op.request.as_ref().map_or(1, Request::message_levels);
        let deepest = txn.success.iter().chain(&txn.failure).map(levels).max();
        2 + deepest.unwrap_or(0).max(usize::from(!txn.compare.is_empty()))
    }
}
