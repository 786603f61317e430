//! gRPC calls over plain HTTP/2. A call that fails gives `None`.

use std::env;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use h2::client::SendRequest;
use h2::{RecvStream, SendStream};
use http::HeaderValue;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::crypto::ring;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::{ClientConfig, RootCertStore};

/// A flag for compression, and the length.
const PREFIX_BYTES: usize = 5;

pub type Connection = SendRequest<Bytes>;

/// The token that every call carries, after a login.
pub static TOKEN: OnceLock<HeaderValue> = OnceLock::new();

/// TLS with the files that `TLS_CA`, `TLS_CERT` and `TLS_KEY` name, if they are set.
#[allow(deprecated, reason = "ring lacks post-quantum key exchange, which the server lacks too")]
fn tls() -> Option<TlsConnector> {
    let certificate = |file| CertificateDer::from_pem_file(file).expect("a certificate");
    let mut roots = RootCertStore::empty();
    roots.add(certificate(env::var_os("TLS_CA")?)).expect("an authority");
    let own = certificate(env::var_os("TLS_CERT")?);
    let key = PrivateKeyDer::from_pem_file(env::var_os("TLS_KEY")?).expect("a key");
    let mut config = ClientConfig::builder_with_provider(ring::default_provider().into())
        .with_safe_default_protocol_versions()
        .expect("ring has TLS 1.3")
        .with_root_certificates(roots)
        .with_client_auth_cert(vec![own], key)
        .expect("the certificate's key");
    config.alpn_protocols = vec![b"h2".to_vec()];
    Some(Arc::new(config).into())
}

pub async fn connect(address: SocketAddr) -> Connection {
    let socket = TcpStream::connect(address).await.expect("a member");
    socket.set_nodelay(true).expect("an open socket");
    let Some(tls) = tls() else {
        return handshake(socket).await;
    };
    let secured = tls.connect(address.ip().into(), socket).await.expect("a TLS handshake");
    handshake(secured).await
}

async fn handshake(socket: impl AsyncRead + AsyncWrite + Unpin + Send + 'static) -> Connection {
    let mut builder = h2::client::Builder::new();
    builder.initial_window_size(4 << 20).initial_connection_window_size(64 << 20);
    let (connection, driver) = builder.handshake(socket).await.expect("an HTTP/2 handshake");
    tokio::spawn(driver);
    connection
}

fn frame(message: &[u8]) -> Bytes {
    [&[0][..], &(message.len() as u32).to_be_bytes(), message].concat().into()
}

/// A call in progress.
pub struct Stream {
    requests: SendStream<Bytes>,
    responses: RecvStream,
    unread: Vec<u8>,
}

impl Stream {
    /// Calls `method`, such as `KV/Put`, with its `first` request.
    pub async fn open(to: &Connection, method: &str, first: &[u8], is_last: bool) -> Option<Self> {
        let package = if method.contains('.') { "" } else { "etcdserverpb." };
        let mut head = http::Request::post(format!("http://localhost/{package}{method}"))
            .header("content-type", "application/grpc")
            .header("te", "trailers");
        if let Some(token) = TOKEN.get() {
            head = head.header("token", token);
        }
        let head = head.body(()).ok()?;
        let mut ready = to.clone().ready().await.ok()?;
        let (response, mut requests) = ready.send_request(head, false).ok()?;
        requests.send_data(frame(first), is_last).ok()?;
        let responses = response.await.ok()?.into_body();
        Some(Stream { requests, responses, unread: Vec::new() })
    }

    pub fn send(&mut self, request: &[u8]) -> Option<()> {
        self.requests.send_data(frame(request), false).ok()
    }

    /// The next response.
    pub async fn next(&mut self) -> Option<Vec<u8>> {
        loop {
            if let Some(message) = self.take_message() {
                return Some(message);
            }
            let data = self.responses.data().await?.ok()?;
            self.responses.flow_control().release_capacity(data.len()).ok()?;
            self.unread.extend_from_slice(&data);
        }
    }

    fn take_message(&mut self) -> Option<Vec<u8>> {
        let length = u32::from_be_bytes(self.unread.get(1..PREFIX_BYTES)?.try_into().ok()?);
        let end = PREFIX_BYTES + length as usize;
        let message = self.unread.get(PREFIX_BYTES..end)?.to_vec();
        self.unread.drain(..end);
        Some(message)
    }
}

/// A call with one request and one response.
pub async fn call(to: &Connection, method: &str, request: &[u8]) -> Option<Vec<u8>> {
    let mut stream = Stream::open(to, method, request, true).await?;
    let response = stream.next().await;
    // A client waits for the status too.
    stream.next().await;
    response
}
