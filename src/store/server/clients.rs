//! A client's connection. One port serves both gRPC and plain HTTP.

use std::convert::Infallible;
use std::sync::Arc;

use hyper::Request;
use hyper::body::Incoming;
use hyper::header::CONTENT_TYPE;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use metrics_exporter_prometheus::PrometheusHandle;

use crate::handle::Handle;
use crate::listen::Connection;
use crate::{authority, grpc, pages};

#[derive(Clone)]
pub struct Site {
    pub handle: Arc<Handle>,
    pub series: PrometheusHandle,
    /// False on a metrics port.
    pub has_grpc: bool,
}

impl Site {
    pub async fn serve(self, connection: Connection) {
        let mut builder = Builder::new(TokioExecutor::new());
        builder.http1().timer(TokioTimer::new());
        // One stream that waits must not use up the window of the whole connection.
        builder
            .http2()
            .max_concurrent_streams(self.handle.flags.max_concurrent_streams)
            .initial_connection_window_size(8 << 20)
            // Clients cancel many requests at once when they shut down or time out.
            .max_pending_accept_reset_streams(1_000);
        let backlog = grpc::Backlog::new();
        let service = service_fn(move |request: Request<Incoming>| {
            let Site { handle, series, has_grpc } = self.clone();
            let backlog = backlog.clone();
            let kind = request.headers().get(CONTENT_TYPE);
            let is_grpc = has_grpc
                && kind.is_some_and(|kind| kind.as_bytes().starts_with(b"application/grpc"));
            async move {
                Ok::<_, Infallible>(if is_grpc {
                    grpc::route(handle, &backlog, request).await
                } else {
                    pages::answer(&handle, &series, request.uri()).await
                })
            }
        });
        let connection = TokioIo::new(authority::replace(connection));
        if let Err(error) = builder.serve_connection(connection, service).await {
            tracing::debug!("a client's connection failed: {error}");
        }
    }
}
