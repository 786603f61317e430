//! A small, blocking gRPC client for etcd's API.

use h2::RecvStream;
use h2::client::SendRequest;
use laconic_mvcc::api::{Bytes, PutRequest, PutResponse, RangeRequest, RangeResponse};
use prost::Message;
use prost::bytes::{Buf, BytesMut};
use tokio::net::TcpStream;
use tokio::runtime::{Builder, Runtime};
use tokio::time::timeout;

use super::member::PATIENCE;

/// The flag for compression, and the length.
const PREFIX_BYTES: usize = 5;

/// One connection. Any error fails the test.
pub struct Client {
    runtime: Runtime,
    requests: SendRequest<Bytes>,
}

impl Client {
    pub fn connect(address: &str) -> Client {
        let runtime = Builder::new_current_thread().enable_all().build().unwrap();
        let requests = runtime.block_on(async {
            let stream = TcpStream::connect(address).await.unwrap();
            stream.set_nodelay(true).unwrap();
            let (requests, connection) = h2::client::handshake(stream).await.unwrap();
            tokio::spawn(connection);
            requests
        });
        Client { runtime, requests }
    }

    fn wait<T>(&self, future: impl Future<Output = T>) -> T {
        self.runtime.block_on(async { timeout(PATIENCE, future).await.expect("no answer") })
    }

    /// Sends one request to `method`, such as `KV/Put`, and returns its responses.
    pub fn stream<R: Message + Default, Q: Message>(
        &self,
        method: &str,
        request: Q,
    ) -> impl Iterator<Item = R> + use<'_, R, Q> {
        let head = hyper::Request::post(format!("http://test/etcdserverpb.{method}"));
        let head = head.header("content-type", "application/grpc").body(()).unwrap();
        let length = request.encoded_len() as u32;
        let framed = [&[0][..], &length.to_be_bytes(), &request.encode_to_vec()].concat();
        let response = self.wait(async {
            let mut requests = self.requests.clone().ready().await.unwrap();
            let (response, mut body) = requests.send_request(head, false).unwrap();
            body.send_data(framed.into(), true).unwrap();
            response.await.unwrap()
        });
        assert!(!response.headers().contains_key("grpc-status"), "{method}: {response:?}");
        let (mut body, mut buffer) = (response.into_body(), BytesMut::new());
        std::iter::from_fn(move || self.wait(next_message(&mut body, &mut buffer)))
            .map(|bytes| R::decode(bytes).unwrap())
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

async fn next_message(body: &mut RecvStream, buffer: &mut BytesMut) -> Option<Bytes> {
    loop {
        let length = buffer.get(1..PREFIX_BYTES).map(|mut length| length.get_u32() as usize);
        if let Some(length) = length.filter(|length| buffer.len() >= PREFIX_BYTES + length) {
            buffer.advance(PREFIX_BYTES);
            return Some(buffer.split_to(length).freeze());
        }
        let Some(data) = body.data().await.transpose().unwrap() else {
            let trailers = body.trailers().await.unwrap().unwrap();
            assert_eq!(trailers["grpc-status"], "0", "{trailers:?}");
            return None;
        };
        body.flow_control().release_capacity(data.len()).unwrap();
        buffer.extend_from_slice(&data);
    }
}
