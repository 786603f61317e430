//! gRPC's health checks. A request is the name of a service, and only the empty name is known.

use std::sync::Arc;

use laconic_mvcc::Error;

use super::stream::{Requests, Responses};
use crate::handle::Handle;

const SERVING: u32 = 1;
const NOT_SERVING: u32 = 2;
const SERVICE_UNKNOWN: u32 = 3;

pub async fn check(_: Arc<Handle>, service: String) -> Result<u32, Error> {
    if service.is_empty() { Ok(SERVING) } else { Err(Error::UnknownService) }
}

pub async fn watch(
    handle: Arc<Handle>,
    mut requests: Requests<String>,
    responses: Responses<u32>,
) -> Result<(), Error> {
    let Some(service) = requests.next().await else { return Ok(()) };
    responses.send(if service.is_empty() { SERVING } else { SERVICE_UNKNOWN }).await?;
    handle.stopping.cancelled().await;
    responses.send(NOT_SERVING).await?;
    Err(Error::Stopped)
}
