//! Opens a connection to a member of Laconic or etcd as a client, and logs in.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use laconic_history::counts::printable;
use laconic_mvcc::api::{AuthenticateRequest, AuthenticateResponse, Bytes};
use prost::Message;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tonic::{Code, Status};

use crate::api::gateway;
use crate::connections::listen::{Connection, VISIT};
use crate::failure::Failure;
use crate::flags::Url;
use crate::security::tls;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
const MAX_ANSWER_BYTES: usize = 64 << 20;
const HANG_UP: &str = "it closes the connection: check that this is a client port, that the \
                       scheme is right (https needs --cacert), and that it trusts --cert";

/// The files of etcdctl's `--cacert`, `--cert` and `--key`, and its `--user`.
#[derive(Clone, Debug, Default)]
pub struct Credentials {
    /// The authorities that sign the members' certificates.
    pub authorities: Option<PathBuf>,
    /// The client's certificate and its key.
    pub identity: Option<(PathBuf, PathBuf)>,
    /// A user with the role `root`, and its password.
    pub login: Option<(String, String)>,
}

impl Credentials {
    /// `None` without TLS.
    pub(crate) fn connector(&self) -> Result<Option<TlsConnector>, Failure> {
        let connector = tls::connector(self.authorities.as_deref(), self.identity.as_ref())?;
        if let Some((chain, _)) = &self.identity {
            tls::check_not_expired(chain)?;
        }
        Ok(connector)
    }

    /// The request for a token, as a gRPC frame.
    pub(crate) fn login_frame(&self) -> Option<Bytes> {
        let (name, password) = self.login.clone()?;
        Some(gateway::frame(&AuthenticateRequest { name, password }.encode_to_vec()))
    }
}

/// The URLs of endpoints. As in etcdctl, they may lack their scheme.
pub fn endpoint_urls(endpoints: &[String], has_tls: bool) -> Result<Vec<Url>, Failure> {
    let default_scheme = if has_tls { "https://" } else { "http://" };
    let url_of = |endpoint: &String| {
        let scheme = if endpoint.contains("://") { "" } else { default_scheme };
        let url = format!("{scheme}{}", endpoint.trim()).parse();
        url.map_err(|cause| Failure::input(format!("--endpoints {endpoint}"), cause))
    };
    endpoints.iter().map(url_of).collect()
}

/// A member has answered a call with an error.
#[derive(Debug, thiserror::Error)]
#[error("{}", printable(.0.message().as_bytes()))]
pub struct Refusal(pub Status);

pub type Sender = h2::client::SendRequest<Bytes>;
pub type Error = Box<dyn std::error::Error + Send + Sync>;

/// Whether the other side has closed the connection without a word.
fn is_hang_up(error: &Error) -> bool {
    use io::ErrorKind::{BrokenPipe, ConnectionReset, UnexpectedEof};
    let of_http = || error.downcast_ref::<h2::Error>()?.get_io();
    let cause = error.downcast_ref::<io::Error>().or_else(of_http);
    cause.is_some_and(|it| matches!(it.kind(), BrokenPipe | ConnectionReset | UnexpectedEof))
}

/// Opens a connection to the member at `url`.
pub async fn open(url: &Url, connector: Option<TlsConnector>) -> Result<Sender, Error> {
    let opened = tokio::time::timeout(CONNECT_TIMEOUT, open_or_visit(url, connector)).await;
    opened.map_err(|_| "it does not answer")?
}

async fn open_or_visit(url: &Url, connector: Option<TlsConnector>) -> Result<Sender, Error> {
    let mut opened = open_with(&[], url, connector.clone()).await;
    if opened.as_ref().is_err_and(is_hang_up) {
        // The member may have no connection left.
        opened = open_with(&[VISIT], url, connector).await.or(opened);
    }
    opened.map_err(|error| if is_hang_up(&error) { HANG_UP.into() } else { error })
}

/// Opens a connection whose `first` bytes are these.
async fn open_with(
    first: &[u8],
    url: &Url,
    connector: Option<TlsConnector>,
) -> Result<Sender, Error> {
    let mut stream = TcpStream::connect((url.host.as_str(), url.port)).await?;
    stream.write_all(first).await?;
    let stream: Connection = match connector.filter(|_| url.is_tls) {
        Some(connector) => Box::new(connector.connect(url.host.clone().try_into()?, stream).await?),
        None if url.is_tls => return Err("https needs --cacert".into()),
        None => Box::new(stream),
    };
    let mut builder = h2::client::Builder::new();
    builder.initial_window_size(8 << 20).initial_connection_window_size(8 << 20);
    let (sender, mut connection) = builder.handshake(stream).await?;
    let pong = connection.ping_pong();
    tokio::spawn(connection);
    // The kernel accepts connections even for a process that is paused.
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

/// A token; `None` if authentication is off.
pub async fn log_in(url: &Url, sender: &mut Sender, login: Bytes) -> Result<Option<String>, Error> {
    let request = hyper::Request::post(format!("{url}/etcdserverpb.Auth/Authenticate"));
    let request = request.header("content-type", "application/grpc").body(())?;
    let (response, mut output) = sender.send_request(request, false)?;
    output.send_data(login, true)?;
    let (head, body) = response.await?.into_parts();
    match Status::from_header_map(&head.headers) {
        Some(status) if status.code() == Code::FailedPrecondition => Ok(None),
        Some(status) => Err(Refusal(status).into()),
        None => {
            let frame = read_body(body).await?;
            Ok(Some(AuthenticateResponse::decode(frame.get(5..).unwrap_or_default())?.token))
        }
    }
}
