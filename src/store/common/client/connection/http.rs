//! Opens an HTTP/2 connection to a member. It uses h2, because hyper's client cannot wait for a
//! ping.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use crate::{DIAGNOSTIC_CONNECTION, Url, net};
use laconic_history::time_of_day;
use laconic_raft::Micros;
use laconic_util::http_client;
use prost::bytes::Bytes;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::UnixTime;
use tokio_rustls::rustls::{self, CertificateError};

use super::cause::{Error, Silence};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
pub const MAX_ANSWER_BYTES: usize = 64 << 20;
const HANG_UP_MESSAGE: &str = "it closes the connection: check that this is a client port, that \
                       the scheme is right (https needs --cacert), and that it trusts --cert";

pub type Sender = h2::client::SendRequest<Bytes>;

trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

/// Whether the other side has closed the connection without sending an error.
fn is_hang_up(error: &Error) -> bool {
    use io::ErrorKind::{BrokenPipe, ConnectionReset, UnexpectedEof};
    let of_http = || error.downcast_ref::<h2::Error>()?.get_io();
    let cause = error.downcast_ref::<io::Error>().or_else(of_http);
    cause.is_some_and(|it| matches!(it.kind(), BrokenPipe | ConnectionReset | UnexpectedEof))
}

/// Opens a connection to the member at `url`.
pub async fn open(url: &Url, connector: Option<TlsConnector>) -> Result<Sender, Error> {
    let opened = tokio::time::timeout(CONNECT_TIMEOUT, open_even_over_limit(url, connector)).await;
    opened.map_err(|_| Silence)?
}

async fn open_even_over_limit(url: &Url, connector: Option<TlsConnector>) -> Result<Sender, Error> {
    let mut opened = open_with(&[], url, connector.clone()).await;
    if opened.as_ref().is_err_and(is_hang_up) {
        // The member may have reached its limit of connections, so ask for a diagnostic connection.
        opened = open_with(&[DIAGNOSTIC_CONNECTION], url, connector).await.or(opened);
    }
    opened.map_err(|error| explanation(&error).map_or(error, Error::from))
}

/// The cause of `error` and its remedy, if its own text does not give them.
fn explanation(error: &Error) -> Option<String> {
    if is_hang_up(error) {
        return Some(HANG_UP_MESSAGE.to_owned());
    }
    let of_tls = error.downcast_ref::<io::Error>()?.get_ref()?.downcast_ref()?;
    let rustls::Error::InvalidCertificate(cause) = of_tls else { return None };
    let date = |time: &UnixTime| time_of_day(Micros::from_seconds(time.as_secs()));
    Some(match cause {
        CertificateError::ExpiredContext { not_after, .. } => format!(
            "its certificate expired at {}, so no client can connect to it. Renew the files of its \
             --cert-file and --key-file; it needs no restart. Until then, `laconic doctor DIR` \
             reads its history",
            date(not_after)
        ),
        CertificateError::NotValidYetContext { not_before, .. } => format!(
            "its certificate is not valid before {}. Check the clocks of this machine and the CA",
            date(not_before)
        ),
        CertificateError::UnknownIssuer => {
            format!("{error}. The CA in --cacert has not signed the member's --cert-file")
        }
        _ => return None,
    })
}

/// Opens a connection, and sends the bytes `first` before anything else.
async fn open_with(
    first: &[u8],
    url: &Url,
    connector: Option<TlsConnector>,
) -> Result<Sender, Error> {
    let mut stream = net::connect(&url.host, url.port).await?;
    stream.set_nodelay(true)?;
    stream.write_all(first).await?;
    match connector.filter(|_| url.is_tls) {
        Some(connector) => {
            start_http(connector.connect(url.host.clone().try_into()?, stream).await?).await
        }
        None if url.is_tls => Err("https needs --cacert".into()),
        None => start_http(stream).await,
    }
}

/// Fetches `path` with HTTP/1. Without TLS, etcd takes all of HTTP/2 for gRPC.
pub async fn fetch_page(
    url: &Url,
    connector: Option<TlsConnector>,
    path: &str,
    headers: &[(String, String)],
) -> Result<String, Error> {
    let stream = net::connect(&url.host, url.port).await?;
    let stream: Box<dyn Stream> = match connector.filter(|_| url.is_tls) {
        Some(connector) => {
            let mut config = rustls::ClientConfig::clone(connector.config());
            config.alpn_protocols.clear();
            let connector = TlsConnector::from(Arc::new(config));
            Box::new(connector.connect(url.host.clone().try_into()?, stream).await?)
        }
        None if url.is_tls => return Err("https needs --cacert".into()),
        None => Box::new(stream),
    };
    let url = url.to_string();
    let host = url.rsplit('/').next().unwrap_or_default();
    let page = http_client::get(stream, host, path, headers).await;
    Ok(page.map_err(|cause| format!("it {cause}"))?)
}

async fn start_http(stream: impl Stream + 'static) -> Result<Sender, Error> {
    // Boxing the stream avoids compiling the HTTP/2 client twice.
    let stream: Box<dyn Stream> = Box::new(stream);
    let mut builder = h2::client::Builder::new();
    builder.initial_window_size(8 << 20).initial_connection_window_size(8 << 20);
    let (sender, mut connection) = builder.handshake(stream).await?;
    let pong = connection.ping_pong();
    tokio::spawn(connection);
    // A ping checks that the member runs, because the kernel accepts connections even for a paused
    // process.
    pong.ok_or("no ping")?.ping(h2::Ping::opaque()).await?;
    Ok(sender.ready().await?)
}

pub async fn read_body(mut body: h2::RecvStream) -> Result<Vec<u8>, Error> {
    let mut bytes = Vec::new();
    while let Some(chunk) = body.data().await.transpose()? {
        body.flow_control().release_capacity(chunk.len())?;
        bytes.extend(chunk);
        if bytes.len() > MAX_ANSWER_BYTES {
            return Err("its answer is too large".into());
        }
    }
    Ok(bytes)
}
