//! Runs tonic's client on an HTTP/2 connection. Messages pass as bytes, so that tonic's code is
//! compiled only once.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use http_body_util::BodyExt;
use hyper::body::Frame;
use hyper::{Request, Response};
use prost::bytes::{Buf, BufMut, Bytes};
use tonic::Status;
use tonic::body::Body;
use tonic::client::GrpcService;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};

use super::cause::Error;
use super::http::Sender;

/// The transport for tonic's client. It carries calls that have one request each.
pub struct Transport(pub Sender);

impl GrpcService<Body> for Transport {
    type ResponseBody = ResponseBody;
    type Error = Error;
    type Future = Pin<Box<dyn Future<Output = Result<Response<ResponseBody>, Error>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context) -> Poll<Result<(), Error>> {
        // Always ready, because each call clones the sender and waits for its readiness itself.
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        Box::pin(send(self.0.clone(), request))
    }
}

async fn send(sender: Sender, request: Request<Body>) -> Result<Response<ResponseBody>, Error> {
    let (head, body) = request.into_parts();
    let message = body.collect().await?.to_bytes();
    let mut sender = sender.ready().await?;
    let (response, mut output) = sender.send_request(Request::from_parts(head, ()), false)?;
    output.send_data(message, true)?;
    let response = response.await?;
    if !response.status().is_success() && !response.headers().contains_key("grpc-status") {
        return Err(format!("it answers {}", response.status()).into());
    }
    Ok(response.map(|stream| ResponseBody(Some(stream))))
}

/// The rest of a response; `None` after its trailers.
pub struct ResponseBody(Option<h2::RecvStream>);

impl hyper::body::Body for ResponseBody {
    type Data = Bytes;
    type Error = Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context,
    ) -> Poll<Option<Result<Frame<Bytes>, Error>>> {
        let Some(stream) = &mut self.0 else { return Poll::Ready(None) };
        if let Some(chunk) = ready!(stream.poll_data(context)).transpose()? {
            stream.flow_control().release_capacity(chunk.len())?;
            return Poll::Ready(Some(Ok(Frame::data(chunk))));
        }
        let trailers = ready!(stream.poll_trailers(context))?.ok_or("its answer is incomplete")?;
        self.0 = None;
        Poll::Ready(Some(Ok(Frame::trailers(trailers))))
    }
}

/// Passes encoded messages on unchanged.
pub struct RawCodec;

impl Codec for RawCodec {
    type Encode = Vec<u8>;
    type Decode = Bytes;
    type Encoder = RawCodec;
    type Decoder = RawCodec;

    fn encoder(&mut self) -> RawCodec {
        RawCodec
    }

    fn decoder(&mut self) -> RawCodec {
        RawCodec
    }
}

impl Encoder for RawCodec {
    type Item = Vec<u8>;
    type Error = Status;

    fn encode(&mut self, message: Vec<u8>, out: &mut EncodeBuf) -> Result<(), Status> {
        out.put_slice(&message);
        Ok(())
    }
}

impl Decoder for RawCodec {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, input: &mut DecodeBuf) -> Result<Option<Bytes>, Status> {
        Ok(Some(input.copy_to_bytes(input.remaining())))
    }
}
