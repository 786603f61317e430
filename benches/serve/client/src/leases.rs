//! The workloads of the Lease and Lock services.

use crate::grpc::{Connection, call};
use crate::keys::{SMALL_BYTES, put_request};
use crate::protobuf::{bytes, fields, number};

const SECONDS_TO_LIVE: u64 = 60;

/// Returns the ID of a new lease.
pub async fn grant(to: &Connection) -> Option<u64> {
    let response = call(to, "Lease/LeaseGrant", &number(1, SECONDS_TO_LIVE)).await?;
    Some(fields(&response, 2).first()?.number)
}

/// Grants a lease, attaches the key `n` to it, and revokes it.
pub async fn use_once(to: &Connection, n: u64) -> Option<()> {
    let lease = grant(to).await?;
    call(to, "KV/Put", &[put_request(n, SMALL_BYTES), number(3, lease)].concat()).await?;
    call(to, "Lease/LeaseRevoke", &number(1, lease)).await.map(drop)
}

pub async fn renew(to: &Connection, lease: u64) -> Option<()> {
    let response = call(to, "Lease/LeaseKeepAlive", &number(1, lease)).await?;
    let time_to_live = fields(&response, 3);
    time_to_live.first().map(drop)
}

pub async fn lock_and_unlock(to: &Connection, lease: u64) -> Option<()> {
    let request = [bytes(1, b"/lock"), number(2, lease)].concat();
    let response = call(to, "v3lockpb.Lock/Lock", &request).await?;
    let key = fields(&response, 2).first()?.bytes;
    call(to, "v3lockpb.Lock/Unlock", &bytes(1, key)).await.map(drop)
}
