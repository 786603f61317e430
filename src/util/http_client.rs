//! Asks for one page with HTTP/1.0. Such a response has no chunks, and ends with its connection.
//! The caller owns that connection, which may have TLS.

/// The request for `path`. `host` includes the port.
pub fn request(host: &str, path: &str) -> String {
    format!("GET {path} HTTP/1.0\r\nHost: {host}\r\n\r\n")
}

/// Why a response has no page. Each text continues a sentence about the server.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum NoPage {
    /// The status is not 200.
    #[error("answers with HTTP status {0}")]
    Status(u16),
    /// The body is shorter than its `Content-Length`.
    #[error("closes the connection before the end of its answer")]
    Truncated,
    /// The response has no valid head.
    #[error("does not answer in HTTP")]
    NotHttp,
}

/// The page in `response`, which is all that the server has sent.
///
/// # Errors
/// See [`NoPage`].
pub fn page(response: &[u8]) -> Result<String, NoPage> {
    let mut headers = [httparse::EMPTY_HEADER; 64];
    let mut head = httparse::Response::new(&mut headers);
    let body = match (head.parse(response), head.code) {
        (Ok(httparse::Status::Complete(start)), Some(200)) => &response[start..],
        (Ok(httparse::Status::Complete(_)), Some(code)) => return Err(NoPage::Status(code)),
        _ => return Err(NoPage::NotHttp),
    };
    let header = head.headers.iter().find(|it| it.name.eq_ignore_ascii_case("content-length"));
    let length = header.and_then(|it| String::from_utf8_lossy(it.value).parse().ok());
    let body = body.get(..length.unwrap_or(body.len())).ok_or(NoPage::Truncated)?;
    Ok(String::from_utf8_lossy(body).into_owned())
}

#[test]
fn only_a_whole_response_with_status_200_has_a_page() {
    for (response, expected) in [
        ("HTTP/1.0 200 OK\r\n\r\nup 1", Ok("up 1")),
        ("HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nup 1", Ok("up 1")),
        ("HTTP/1.1 200 OK\r\ncontent-length: 5\r\n\r\nup 1", Err(NoPage::Truncated)),
        ("HTTP/1.1 404 Not Found\r\n\r\n", Err(NoPage::Status(404))),
        ("SSH-2.0-OpenSSH\r\n", Err(NoPage::NotHttp)),
        ("", Err(NoPage::NotHttp)),
    ] {
        assert_eq!(page(response.as_bytes()), expected.map(str::to_owned), "{response}");
    }
}
