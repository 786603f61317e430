//! Uses the etcd-client crate on the given address. Prints each step, a tab, and its result.

use std::fmt::Debug;
use std::time::Duration;

use etcd_client::*;

fn show(step: &str, result: Result<impl Debug, Error>) {
    match result {
        Err(Error::GRpcStatus(error)) => println!("{step}\t{:?} {}", error.code(), error.message()),
        result => println!("{step}\t{result:?}"),
    }
}

async fn keys(client: &mut Client) -> Result<(), Error> {
    let options = WatchOptions::new().with_prefix().with_prev_key();
    let mut watch = client.watch("a", Some(options)).await?;
    show("watch", watch.message().await);
    for key in ["a", "ab", "a"] {
        show("put", client.put(key, "1", Some(PutOptions::new().with_prev_key())).await);
        show("event", watch.message().await);
    }
    show("page", client.get("a", Some(GetOptions::new().with_prefix().with_limit(1))).await);
    let txn = Txn::new().when([Compare::value("a", CompareOp::Equal, "1")]);
    show("txn", client.txn(txn.and_then([TxnOp::delete("ab", None), TxnOp::get("a", None)])).await);
    show("compact", client.compact(4, None).await);
    show("compacted", client.get("a", Some(GetOptions::new().with_revision(2))).await);
    for id in 1..=3 {
        show("grant", client.lease_grant(600, Some(LeaseGrantOptions::new().with_id(id))).await);
    }
    let (mut keeper, mut renewals) = client.lease_keep_alive(1).await?;
    keeper.keep_alive().await?;
    show("keep alive", renewals.message().await);
    Ok(())
}

async fn until_count(client: &mut Client, key: &str, count: i64) -> Result<(), Error> {
    while client.get(key, None).await?.count() != count {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    Ok(())
}

async fn locks(client: &mut Client) -> Result<(), Box<dyn std::error::Error>> {
    let shared = client.clone();
    let lock = |lease| {
        let (mut client, options) = (shared.clone(), LockOptions::new().with_lease(lease));
        tokio::spawn(async move { client.lock("lock", Some(options)).await })
    };
    show("lock", lock(1).await?);
    show("lock without its lease", lock(9).await?);
    let cancelled = lock(2);
    until_count(client, "lock/2", 1).await?;
    let waiting = lock(3);
    until_count(client, "lock/3", 1).await?;
    cancelled.abort();
    until_count(client, "lock/2", 0).await?;
    assert!(!waiting.is_finished());
    show("unlock", client.unlock("lock/1").await);
    show("next holder", waiting.await?);
    Ok(())
}

async fn elections(client: &mut Client) -> Result<(), Box<dyn std::error::Error>> {
    show("no leader", client.leader("vote").await);
    let first = client.campaign("vote", "one", 1).await?.take_leader().ok_or("no leader")?;
    show("campaign", Ok(&first));
    let mut observed = client.observe("vote").await?;
    show("observe", observed.message().await);
    let mut other = client.clone();
    let second = tokio::spawn(async move { other.campaign("vote", "two", 2).await });
    until_count(client, "vote/2", 1).await?;
    let as_first = || Some(ProclaimOptions::new().with_leader(first.clone()));
    show("proclaim", client.proclaim("new", as_first()).await);
    show("observe a value", observed.message().await);
    show("resign", client.resign(Some(ResignOptions::new().with_leader(first.clone()))).await);
    show("successor", second.await?.map(|mut won| won.take_leader()));
    show("observe a successor", observed.message().await);
    show("leader", client.leader("vote").await);
    show("proclaim too late", client.proclaim("late", as_first()).await);
    show("proclaim without a key", client.proclaim("none", None).await);
    Ok(())
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut client = Client::connect(Vec::from_iter(std::env::args().skip(1)), None).await?;
    keys(&mut client).await?;
    locks(&mut client).await?;
    elections(&mut client).await?;
    // Only Laconic takes a revision for this, so it comes last.
    let again = client.lock("lock", Some(LockOptions::new().with_lease(3))).await?;
    show("lock again", Ok(again.key()));
    show("revision of that lock", Ok(again.header().map(|header| header.revision())));
    Ok(())
}
