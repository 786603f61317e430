//! Counts the operations and comparisons of a request before it is decoded. An empty operation has
//! two bytes on the wire, and takes about 150 in memory (rule R70).

use laconic_history::Operation;
use laconic_mvcc::api::{MAX_TXN_DEPTH, length_delimited_fields};

/// The most parts of a request, unless `--max-txn-ops` allows more. With the default of that flag,
/// two levels of transactions never have as many.
const MAX_REQUEST_ITEMS: usize = 1 << 15;
/// The protobuf fields of a transaction that hold operations, and the field of an operation that
/// holds a nested transaction.
const BRANCH_FIELDS: [u32; 2] = [2, 3];
const NESTED_TXN_FIELD: u32 = 4;

/// The comparisons and operations of `txn`, in this many `levels`.
fn count_in_txn(txn: &[u8], levels: usize) -> usize {
    let mut count = 0;
    for (number, part) in length_delimited_fields(txn) {
        count += 1;
        if BRANCH_FIELDS.contains(&number) && levels > 1 {
            let nested =
                length_delimited_fields(part).filter(|(number, _)| *number == NESTED_TXN_FIELD);
            count += nested.map(|(_, inner)| count_in_txn(inner, levels - 1)).sum::<usize>();
        }
    }
    count
}

/// Whether `message`, a request for `operation`, has too many operations or other items.
pub fn has_too_many_items(operation: Operation, message: &[u8], max_txn_ops: usize) -> bool {
    let max = MAX_REQUEST_ITEMS.max(max_txn_ops.saturating_mul(3));
    // Each part takes two bytes at least.
    if message.len() / 2 <= max {
        return false;
    }
    let levels = if operation == Operation::Txn { MAX_TXN_DEPTH } else { 1 };
    count_in_txn(message, levels) > max
}

#[cfg(test)]
mod tests {
    use laconic_mvcc::api::{Compare, Request, RequestOp, TxnRequest};
    use prost::Message;

    use super::*;

    fn txn(width: usize, operation: RequestOp) -> TxnRequest {
        let branch = vec![operation; width];
        let compare = vec![Compare::default(); width];
        TxnRequest { compare, success: branch.clone(), failure: branch }
    }

    #[test]
    fn r70_empty_operations_are_counted_at_every_depth() {
        let is_refused =
            |txn: &TxnRequest, max| has_too_many_items(Operation::Txn, &txn.encode_to_vec(), max);
        let flat = txn(20_000, RequestOp::default());
        assert!(is_refused(&flat, 128) && !is_refused(&flat, 20_000));
        let two_levels = txn(64, Request::Txn(txn(64, RequestOp::default())).into());
        assert!(!is_refused(&two_levels, 128));
        assert!(is_refused(&txn(1, Request::Txn(two_levels).into()), 128));
        let urls = b"\x0a\x00".repeat(100_000);
        assert!(has_too_many_items(Operation::Maintenance, &urls, 128));
    }
}
