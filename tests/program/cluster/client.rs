//! A blocking client for etcd's API. Unlike the product's, it repeats no call.

use laconic_common::client::connection::{self, Access, Connection, Credentials, Error};
use laconic_mvcc::api::{PutRequest, PutResponse, RangeRequest, RangeResponse};
use prost::Message;
use tokio::runtime::Runtime;
use tokio::time::timeout;

use super::member::PATIENCE;

/// One connection. Any error fails the test.
pub struct Client {
    runtime: Runtime,
    connection: Connection,
}

impl Client {
    pub fn connect(address: &str) -> Client {
        let runtime = connection::runtime().unwrap();
        let access = Access::new(&Credentials::default()).unwrap();
        let url = access.url_of(address).unwrap();
        let connection = runtime.block_on(access.connect(&url, None)).unwrap();
        Client { runtime, connection }
    }

    fn wait<T>(&self, step: impl Future<Output = Result<T, Error>>) -> T {
        let answer = self.runtime.block_on(async { timeout(PATIENCE, step).await });
        answer.expect("no answer").unwrap()
    }

    /// Sends one request to `method`, such as `KV/Put`, and returns its responses.
    pub fn stream<R: Message + Default, Q: Message>(
        &self,
        method: &str,
        request: Q,
    ) -> impl Iterator<Item = R> + use<'_, R, Q> {
        let mut responses = self.wait(self.connection.stream(method, request.encode_to_vec()));
        std::iter::from_fn(move || self.wait(responses.next()))
    }

    pub fn call<R: Message + Default>(&self, method: &str, request: impl Message) -> R {
        let [response] = Vec::from_iter(self.stream(method, request)).try_into().ok().unwrap();
        response
    }

    /// Returns the new revision.
    pub fn put(&self, key: &'static str, value: &'static str) -> i64 {
        let request = PutRequest { key: key.into(), value: value.into(), ..Default::default() };
        self.call::<PutResponse>("KV/Put", request).header.unwrap().revision
    }

    /// All keys at `revision`; 0 is the current one.
    pub fn all(&self, revision: i64) -> RangeResponse {
        let (key, range_end) = ("\0".into(), "\0".into());
        self.call("KV/Range", RangeRequest { key, range_end, revision, ..Default::default() })
    }
}
