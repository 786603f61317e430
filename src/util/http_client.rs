//! Fetches one page with HTTP/1. The caller opens the connection, which may have TLS.

use std::error::Error;

use http_body_util::{BodyExt, Empty, Limited};
use hyper::body::Bytes;
use hyper::{Request, StatusCode, header};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::task::JoinSet;

/// The longest page that is read.
const MAX_PAGE_BYTES: usize = 64 << 20;

/// Why there is no page. Each text continues a sentence about the server.
#[derive(Debug, thiserror::Error)]
pub enum NoPage {
    /// The status is not 200.
    #[error("answers with HTTP status {0}")]
    Status(u16),
    /// The body is truncated, or too long.
    #[error("does not finish its answer: {0}")]
    Body(Box<dyn Error + Send + Sync>),
    /// The response has no valid head.
    #[error("does not answer in HTTP: {}", .0.source().unwrap_or(.0))]
    NotHttp(#[from] hyper::Error),
    /// The host or the path has characters that HTTP forbids.
    #[error("cannot be asked: {0}")]
    Address(#[from] hyper::http::Error),
}

/// The page at `path` of the server at the other end of `stream`. `host` includes the port, and
/// the request has these further `headers`.
///
/// # Errors
/// See [`NoPage`].
pub async fn get(
    stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
    host: &str,
    path: &str,
    headers: &[(String, String)],
) -> Result<String, NoPage> {
    let mut request = Request::get(path).header(header::HOST, host);
    for (name, value) in headers {
        request = request.header(name, value);
    }
    let request = request.body(Empty::<Bytes>::new())?;
    let (mut sender, connection) =
        hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
    // Dropping this closes the connection, also if the caller stops waiting.
    let mut task = JoinSet::new();
    task.spawn(connection);

    let response = sender.send_request(request).await?;
    if response.status() != StatusCode::OK {
        return Err(NoPage::Status(response.status().as_u16()));
    }
    let body = Limited::new(response.into_body(), MAX_PAGE_BYTES).collect().await;
    Ok(String::from_utf8_lossy(&body.map_err(NoPage::Body)?.to_bytes()).into_owned())
}

#[test]
fn only_a_whole_response_with_status_200_has_a_page() {
    use std::io::{BufRead, BufReader, Write};

    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build().unwrap();
    for (response, expected) in [
        ("HTTP/1.0 200 OK\r\n\r\nup 1", "up 1"),
        ("HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nup 1", "up 1"),
        ("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n4\r\nup 1\r\n0\r\n\r\n", "up 1"),
        ("HTTP/1.1 200 OK\r\ncontent-length: 5\r\n\r\nup 1", "does not finish its answer"),
        ("HTTP/1.1 404 Not Found\r\n\r\n", "answers with HTTP status 404"),
        ("SSH-2.0-OpenSSH\r\n", "does not answer in HTTP"),
        ("", "does not answer in HTTP"),
    ] {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        std::thread::spawn(move || {
            let (mut stream, _) = listener.accept().unwrap();
            BufReader::new(&stream).lines().find(|line| line.as_ref().unwrap().is_empty());
            stream.write_all(response.as_bytes()).unwrap();
        });
        let stream = runtime.block_on(tokio::net::TcpStream::connect(address)).unwrap();
        let page = runtime.block_on(get(stream, "localhost", "/metrics", &[]));
        let told = page.unwrap_or_else(|cause| cause.to_string());
        assert_eq!(told.split(':').next(), Some(expected), "{response}");
    }
}
