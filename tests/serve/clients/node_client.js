// Uses etcd3 on the given address. Prints each step, a tab, and its result.
const { once } = require("node:events");
const { Etcd3 } = require("etcd3");

async function show(step, promise) {
  const result = await promise.catch((error) => `${error.constructor.name}: ${error.message}`);
  console.log(`${step}\t${JSON.stringify(result)}`);
}

async function main(client) {
  const watcher = await client.watch().prefix("a").withPreviousKV().create();
  for (const key of ["a", "ab", "a"]) {
    const event = once(watcher, "put");
    await show("put", client.put(key).value("1").exec());
    await show("event", event);
  }
  await watcher.cancel();
  await show("page", client.getAll().prefix("a").sort("Key", "Descend").limit(1).exec());
  await show("if", client.if("a", "Value", "==", "1").then(client.delete().key("ab")).commit());
  await client.stm().transact(async (tx) => tx.put("a").value((await tx.get("a").number()) + 1));
  await show("stm", client.get("a").number());
  await show("touch a missing key", client.put("missing").touch());
  await show("unknown lease", client.put("a").lease(9).exec());
  const lease = client.lease(600);
  await lease.put("leased").value("1");
  await show("keep alive", lease.keepaliveOnce().then((response) => response.TTL));
  await lease.revoke();
  await show("revoked", client.get("leased").string());
  await show("lock twice", client.lock("lock").do(() => client.lock("lock").acquire()));
  const election = client.election("vote");
  await once(election.campaign("one"), "elected");
  await show("election", election.observe().then((observer) => observer.leader()));
}

main(new Etcd3({ hosts: process.argv[2] })).then(() => process.exit(0));
