//! A small blocking client of etcd's API, for the steps of a move and for the demo's load.

use std::io;
use std::time::{Duration, Instant};

use h2::RecvStream;
use laconic_mvcc::api::Bytes;
use prost::Message;
use prost::bytes::{Buf, BytesMut};
use tokio::runtime::{Builder, Runtime};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tonic::{Code, Status};

use crate::api::gateway;
use crate::calling::{Credentials, Error, Refusal, Sender, endpoint_urls, log_in, open};
use crate::failure::Failure;
use crate::flags::Url;

/// A member may read its whole store before it answers.
const SILENCE: Duration = Duration::from_secs(120);
const RETRY_PAUSE: Duration = Duration::from_millis(200);
/// A message follows a byte of flags and its length.
const PREFIX_BYTES: usize = 5;
const MAX_MESSAGE_BYTES: usize = 64 << 20;

/// A client of one member of Laconic or etcd.
pub struct Client {
    runtime: Runtime,
    url: Url,
    connector: Option<TlsConnector>,
    login: Option<Bytes>,
    /// The open connection, and its token.
    session: Option<(Sender, Option<String>)>,
    /// For how long a call is repeated while the member cannot serve it.
    patience: Duration,
}

/// The responses of one call.
struct Responses {
    body: RecvStream,
    unread: BytesMut,
}

fn check(status: Option<Status>) -> Result<(), Error> {
    match status {
        Some(status) if status.code() != Code::Ok => Err(Refusal(status).into()),
        _ => Ok(()),
    }
}

impl Responses {
    /// The next response; `None` after the last one of a call that has succeeded.
    async fn next<R: Message + Default>(&mut self) -> Result<Option<R>, Error> {
        loop {
            if let Some(&[_, length @ ..]) = self.unread.first_chunk::<PREFIX_BYTES>() {
                let length = u32::from_be_bytes(length) as usize;
                if length > MAX_MESSAGE_BYTES {
                    return Err("its answer is too large".into());
                }
                if self.unread.len() >= PREFIX_BYTES + length {
                    self.unread.advance(PREFIX_BYTES);
                    return Ok(Some(R::decode(self.unread.split_to(length).freeze())?));
                }
            }
            let arrived = timeout(SILENCE, self.body.data()).await.map_err(|_| "it is silent")?;
            let Some(chunk) = arrived.transpose()? else {
                let trailers = self.body.trailers().await?.ok_or("its answer is incomplete")?;
                return check(Status::from_header_map(&trailers)).map(|()| None);
            };
            self.body.flow_control().release_capacity(chunk.len())?;
            self.unread.extend(chunk);
        }
    }
}

/// Whether a later call may succeed, because the member is starting or has no leader yet.
fn may_pass(error: &Error) -> bool {
    let code = error.downcast_ref::<Refusal>().map(|refusal| refusal.0.code());
    matches!(code, None | Some(Code::Unavailable | Code::DeadlineExceeded | Code::Unknown))
}

impl Client {
    /// A client of the member at `endpoint`. It connects at its first call, and repeats a call for
    /// the time `patience`.
    ///
    /// # Errors
    /// If the endpoint or a file is invalid.
    pub fn new(
        endpoint: &str,
        credentials: &Credentials,
        patience: Duration,
    ) -> Result<Client, Failure> {
        let connector = credentials.connector()?;
        let url = endpoint_urls(&[endpoint.to_owned()], connector.is_some())?.remove(0);
        let runtime = Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(|error| Failure::environment("cannot start", error))?;
        let login = credentials.login_frame();
        Ok(Client { runtime, url, connector, login, session: None, patience })
    }

    pub(crate) const fn url(&self) -> &Url {
        &self.url
    }

    /// Calls a `method` such as `KV/Put`. The request must be safe to repeat.
    ///
    /// # Errors
    /// If the member refuses, or cannot serve it in time.
    pub fn call<R: Message + Default>(
        &mut self,
        method: &str,
        request: &impl Message,
    ) -> Result<R, Failure> {
        let began = Instant::now();
        loop {
            let answer = self.begin(method, request).and_then(|mut responses| {
                self.runtime.block_on(responses.next())?.ok_or("it sends no answer".into())
            });
            match answer {
                Ok(answer) => return Ok(answer),
                Err(error) => {
                    self.session = None;
                    if !may_pass(&error) || began.elapsed() >= self.patience {
                        return Err(self.failure(&error));
                    }
                }
            }
            std::thread::sleep(RETRY_PAUSE);
        }
    }

    /// Calls a `method` that answers with a stream, and passes each response to `take`. The inner
    /// error is that of `take`.
    pub(crate) fn stream<R: Message + Default>(
        &mut self,
        method: &str,
        mut take: impl FnMut(R) -> io::Result<()>,
    ) -> Result<io::Result<()>, Failure> {
        let mut responses = self.begin(method, &()).map_err(|error| self.failure(&error))?;
        loop {
            let next = self.runtime.block_on(responses.next());
            let Some(response) = next.map_err(|error| self.failure(&error))? else {
                return Ok(Ok(()));
            };
            if let Err(error) = take(response) {
                return Ok(Err(error));
            }
        }
    }

    fn failure(&self, error: &Error) -> Failure {
        let text = error.to_string();
        let lacks_root = ["permission denied", "user name is empty", "user name not found"];
        if lacks_root.iter().any(|cause| text.contains(cause)) {
            return Failure::input(&self.url, format!("{text}; this needs root: see --user"));
        }
        Failure::environment(&self.url, text)
    }

    fn begin(&mut self, method: &str, request: &impl Message) -> Result<Responses, Error> {
        let Client { runtime, url, connector, login, session, .. } = self;
        let call = async {
            let (sender, token) = match session {
                Some(session) => session,
                None => {
                    let mut sender = open(url, connector.clone()).await?;
                    let token = match login.clone() {
                        Some(login) => log_in(url, &mut sender, login).await?,
                        None => None,
                    };
                    session.insert((sender, token))
                }
            };
            let mut head = hyper::Request::post(format!("{url}/etcdserverpb.{method}"));
            head = head.header("content-type", "application/grpc").header("te", "trailers");
            if let Some(token) = token {
                head = head.header("token", &*token);
            }
            let mut sender = sender.clone().ready().await?;
            let (response, mut output) = sender.send_request(head.body(())?, false)?;
            output.send_data(gateway::frame(&request.encode_to_vec()), true)?;
            let (head, body) = response.await?.into_parts();
            check(Status::from_header_map(&head.headers))?;
            Ok(Responses { body, unread: BytesMut::new() })
        };
        runtime.block_on(async { timeout(SILENCE, call).await.map_err(|_| "it is silent")? })
    }
}
