//! gRPC's health checks. A request is the name of a service, and only the empty name is known.

use std::sync::Arc;

use laconic_mvcc::Error;

use super::stream::{Requests, Responses};
use crate::api::context::Api;
use crate::member::contact::Availability;
use crate::telemetry::metrics::DiskFigures;

const SERVING: u32 = 1;
const NOT_SERVING: u32 = 2;
const SERVICE_UNKNOWN: u32 = 3;

/// A member without a leader still serves during an election, because requests wait for its end.
fn serving_status(api: &Api) -> u32 {
    let view = api.node.view();
    let is_in_contact = view.is_ready && view.availability == Availability::Available;
    if is_in_contact && !DiskFigures::get().lacks_directory { SERVING } else { NOT_SERVING }
}

pub async fn check(api: Arc<Api>, service: String) -> Result<u32, Error> {
    if service.is_empty() { Ok(serving_status(&api)) } else { Err(Error::UnknownService) }
}

pub async fn watch(
    api: Arc<Api>,
    mut requests: Requests<String>,
    responses: Responses<u32>,
) -> Result<(), Error> {
    let Some(service) = requests.next().await else { return Ok(()) };
    // Drop the request stream, so that further messages from the client are not buffered.
    drop(requests);
    let mut changes = api.subscribers.subscribe_to_rare_changes();
    let mut sent = None;
    loop {
        let current = if service.is_empty() { serving_status(&api) } else { SERVICE_UNKNOWN };
        if sent.replace(current) != Some(current) {
            responses.send(current).await?;
        }
        if api.stopping.run_until_cancelled(changes.changed()).await.is_none() {
            break;
        }
    }
    responses.send(NOT_SERVING).await?;
    Err(Error::Stopped)
}
