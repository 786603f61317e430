//! Requests that several of these tests make.

use laconic_mvcc::Error;
use laconic_mvcc::api::*;
use laconic_mvcc::command::Write;
use laconic_mvcc::state::{Outcome, State};

pub fn put(key: impl Into<Bytes>, bytes: usize) -> Request {
    Request::Put(PutRequest { key: key.into(), value: vec![0; bytes].into(), ..Default::default() })
}

pub fn delete(key: impl Into<Bytes>) -> Request {
    Request::DeleteRange(DeleteRangeRequest { key: key.into(), ..Default::default() })
}

pub fn txn(requests: impl IntoIterator<Item = Request>) -> Request {
    let success = requests.into_iter().map(Into::into).collect();
    Request::Txn(TxnRequest { success, ..Default::default() })
}

pub fn apply(state: &mut State, request: Request) -> Result<Outcome, Error> {
    state.apply(Write::Keys(request.into()))
}
