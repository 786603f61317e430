//! Opens a connection to a member of Laconic or etcd as a client, and logs in.

mod cause;
mod grpc;
mod http;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use crate::tls::{check_not_expired, connector};
use crate::{Failure, Url};
use hyper::StatusCode;
use laconic_history::{Period, unix_now};
use laconic_mvcc::api::{AuthenticateRequest, AuthenticateResponse, Bytes};
use prost::Message;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::Mutex;
use tokio_rustls::TlsConnector;
use tonic::client::Grpc;
use tonic::{Code, Streaming};

use cause::Refusal;
pub use cause::{Cause, ClusterNotFound, Error, Origin, Silence, code_of};
use grpc::{RawCodec, Transport};
pub use http::fetch_page;
use http::{MAX_ANSWER_BYTES, Sender};

/// The files of etcdctl's `--cacert`, `--cert` and `--key`, and its `--user`.
#[derive(Clone, Debug, Default)]
pub struct Credentials {
    /// The authorities that sign the members' certificates.
    pub ca_file: Option<PathBuf>,
    /// The client's certificate and its key.
    pub identity: Option<(PathBuf, PathBuf)>,
    /// A user with the role `root`, and its password.
    pub login: Option<(String, String)>,
}

impl Credentials {
    /// The TLS connector for these credentials, or `None` without TLS.
    pub fn connector(&self) -> Result<Option<TlsConnector>, Failure> {
        let connector = connector(self.ca_file.as_deref(), self.identity.as_ref())?;
        if let Some((chain, _)) = &self.identity {
            check_not_expired(chain)?;
        }
        Ok(connector)
    }
}

/// A runtime for connections, on the caller's thread.
pub fn runtime() -> Result<Runtime, Failure> {
    let runtime = Builder::new_current_thread().enable_all().build();
    runtime.map_err(|error| Failure::environment("cannot start", error))
}

/// A member's answer to a GET request.
pub struct PageResponse {
    /// The HTTP status.
    pub status: StatusCode,
    /// The body.
    pub bytes: Vec<u8>,
    /// The period in which the member produced the answer, on this machine's clock.
    pub produced_in: Period,
}

/// The TLS settings and the login for connecting to the members of a cluster.
#[derive(Clone)]
pub struct Access {
    connector: Option<TlsConnector>,
    login: Option<(String, String)>,
    /// The last token from each URL. Tokens are reused, because each login costs the member a
    /// password check.
    tokens: Arc<Mutex<BTreeMap<String, String>>>,
}

impl Access {
    /// Reads the files of `credentials`.
    pub fn new(credentials: &Credentials) -> Result<Access, Failure> {
        let connector = credentials.connector()?;
        Ok(Access { connector, login: credentials.login.clone(), tokens: Arc::default() })
    }

    /// The URL of `endpoint`. As in etcdctl, that may lack its scheme.
    pub fn url_of(&self, endpoint: &str) -> Result<Url, Failure> {
        let default_scheme = if self.connector.is_some() { "https://" } else { "http://" };
        let scheme = if endpoint.contains("://") { "" } else { default_scheme };
        let url = format!("{scheme}{}", endpoint.trim()).parse();
        url.map_err(|cause| Failure::input(format!("--endpoints {endpoint}"), cause))
    }

    /// Connects to the member at `url`, and logs in unless there is a `token`.
    pub async fn connect(&self, url: &Url, token: Option<String>) -> Result<Connection, Error> {
        let sender = http::open(url, self.connector.clone()).await?;
        let mut connection = Connection { url: url.clone(), sender, token };
        if connection.token.is_none() {
            self.log_in(&mut connection).await?;
        }
        Ok(connection)
    }

    /// Fetches `path` from the member at `url`, on a new connection.
    pub async fn get(&self, url: &Url, path: &str) -> Result<PageResponse, Error> {
        let kept = self.tokens.lock().await.remove(&url.to_string());
        let may_be_outdated = kept.is_some();
        let mut connection = self.connect(url, kept).await?;
        let mut answer = connection.get(path).await?;
        if answer.status == StatusCode::FORBIDDEN && may_be_outdated {
            self.log_in(&mut connection).await?;
            answer = connection.get(path).await?;
        }
        if let Some(token) = connection.token.filter(|_| answer.status.is_success()) {
            self.tokens.lock().await.insert(url.to_string(), token);
        }
        Ok(answer)
    }

    /// Fetches a page that needs no login, such as `/metrics`, on a new connection.
    pub async fn page(&self, url: &Url, path: &str) -> Result<String, Error> {
        http::fetch_page(url, self.connector.clone(), path, &[]).await
    }

    async fn log_in(&self, connection: &mut Connection) -> Result<(), Error> {
        let Some((name, password)) = self.login.clone() else { return Ok(()) };
        connection.token = None;
        let request = AuthenticateRequest { name, password };
        match connection.call("Auth/Authenticate", &request).await {
            Ok(AuthenticateResponse { token, .. }) => connection.token = Some(token),
            // Authentication is off.
            Err(error) if code_of(&error) == Some(Code::FailedPrecondition) => {}
            Err(error) => return Err(error),
        }
        Ok(())
    }
}

/// An open connection to one member.
#[derive(Clone)]
pub struct Connection {
    url: Url,
    sender: Sender,
    token: Option<String>,
}

impl Connection {
    /// The token of the connection's login, which all members of etcd accept.
    pub fn token(&self) -> Option<String> {
        self.token.clone()
    }

    /// Calls a `method` such as `KV/Put`, which has one response.
    pub async fn call<R: Message + Default>(
        &self,
        method: &str,
        request: &impl Message,
    ) -> Result<R, Error> {
        let mut responses = self.stream(method, request.encode_to_vec()).await?;
        responses.next().await?.ok_or("it sends no answer".into())
    }

    /// Calls a `method` with an encoded `request`. A method outside etcd's API is given with its
    /// whole path.
    pub async fn stream(&self, method: &str, request: Vec<u8>) -> Result<Responses, Error> {
        let mut request = tonic::Request::new(request);
        if let Some(token) = &self.token {
            request.metadata_mut().insert("token", token.parse()?);
        }
        let origin = self.url.to_string().parse()?;
        let package = if method.starts_with('/') { "" } else { "/etcdserverpb." };
        let path = format!("{package}{method}").parse()?;
        let client = Grpc::with_origin(Transport(self.sender.clone()), origin);
        let mut client = client.max_decoding_message_size(MAX_ANSWER_BYTES);
        let response =
            client.server_streaming(request, path, RawCodec).await.map_err(Refusal::from)?;
        Ok(Responses(response.into_inner()))
    }

    async fn get(&self, path: &str) -> Result<PageResponse, Error> {
        let mut request = hyper::Request::get(format!("{}{path}", self.url));
        if let Some(token) = &self.token {
            request = request.header("token", token);
        }
        let asked_at = unix_now();
        let mut sender = self.sender.clone().ready().await?;
        let (response, _) = sender.send_request(request.body(())?, true)?;
        let (head, body) = response.await?.into_parts();
        let produced_in = Period::new(asked_at, unix_now().max(asked_at));
        Ok(PageResponse { status: head.status, bytes: http::read_body(body).await?, produced_in })
    }
}

/// The responses of one call.
pub struct Responses(Streaming<Bytes>);

impl Responses {
    /// The next response; `None` after the last one of a call that has succeeded.
    pub async fn next<R: Message + Default>(&mut self) -> Result<Option<R>, Error> {
        let bytes = self.0.message().await.map_err(Refusal::from)?;
        Ok(bytes.map(R::decode).transpose()?)
    }
}
