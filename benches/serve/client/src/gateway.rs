//! The JSON gateway and the page of metrics, over HTTP/1 without TLS.

use std::net::SocketAddr;

use http::Request;
use http_body_util::BodyExt;
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;

const PUT: &str = r#"{"key":"aw==","value":"dg=="}"#;
/// The first key of the other workloads, and a page from there.
const GET: &str = r#"{"key":"L3JlZ2lzdHJ5L3BvZHMvZGVmYXVsdC9wb2QtMDAwMDAwMDAw"}"#;
const PAGE: &str =
    r#"{"key":"L3JlZ2lzdHJ5L3BvZHMv","range_end":"L3JlZ2lzdHJ5L3BvZHMw","limit":200}"#;

pub struct Gateway(SendRequest<String>);

impl Gateway {
    pub async fn connect(address: SocketAddr) -> Option<Gateway> {
        let socket = TcpStream::connect(address).await.ok()?;
        socket.set_nodelay(true).ok()?;
        let (sender, driver) = handshake(TokioIo::new(socket)).await.ok()?;
        tokio::spawn(driver);
        Some(Gateway(sender))
    }

    /// Does one operation of the workload `http-NAME`.
    pub async fn step(&mut self, name: &str) -> Option<()> {
        let (head, body) = match name {
            "put" => (Request::post("/v3/kv/put"), PUT),
            "get" => (Request::post("/v3/kv/range"), GET),
            "page" => (Request::post("/v3/kv/range"), PAGE),
            "metrics" => (Request::get("/metrics"), ""),
            _ => panic!("there is no workload http-{name}"),
        };
        let request = head.header("host", "localhost").body(body.to_owned()).ok()?;
        self.0.ready().await.ok()?;
        let (head, body) = self.0.send_request(request).await.ok()?.into_parts();
        body.collect().await.ok()?;
        head.status.is_success().then_some(())
    }
}
