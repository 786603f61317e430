"""Uses aetcd on the given address. Prints each step, a tab, and its result."""

import asyncio
import sys

import aetcd


def show(step: str, *result: object) -> None:
    print(f"{step}\t{result}")


async def main(host: str, port: str) -> None:
    async with aetcd.Client(host, int(port)) as client:
        events = aiter(await client.watch_prefix(b"a"))
        for key in b"a", b"ab", b"a":
            show("put", (await client.put(key, b"1")).header.revision)
            event = await anext(events)
            show("event", event.kind, event.kv.key, event.kv.version)
        show("prefix", [(kv.key, kv.mod_revision) for kv in await client.get_prefix(b"a")])
        for _ in range(2):
            show("replace", await client.replace(b"a", b"1", b"2"))
        lease = await client.lease(600, lease_id=1)
        await client.put(b"leased", b"", lease=lease)
        show("lease", (await lease.refresh()).TTL, await lease.keys())
        await lease.revoke()
        show("revoked", await client.get(b"leased"))
        async with client.lock(b"lock") as lock:
            show("lock", await lock.is_acquired())
        show("delete", (await client.delete_prefix(b"a")).deleted)
        show("members", len([member async for member in client.members()]))
        try:
            await client.compact(1000)
        except aetcd.ClientError as error:
            show("compact the future", error)


asyncio.run(main(*sys.argv[1].split(":")))
