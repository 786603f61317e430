"""Tokens and certificates keep working while the member around them changes."""

import signal
import time
from collections.abc import Iterator

from members import Lab, stop, until
from rpc import PATIENCE, Fields, Watch, fails
from users import CHEAP, enable, log_in

TTL = 15


def test_token_that_only_a_stream_uses_stays_valid_also_after_a_restart(lab: Lab) -> None:
    member = lab.single(CHEAP, f"--auth-token-ttl={TTL}")
    idle = enable(member.client)
    lease = idle.put_leased(b"a", 600)
    renewing, watching = log_in(member.client, "root"), log_in(member.client, "root")
    watch = Watch(watching, key=b"a")

    def renewals() -> Iterator[Fields]:
        for _ in range(TTL + 1):
            time.sleep(1)
            watch.send(create_request={"key": b"a"})
            yield {"ID": lease}

    assert len(list(renewing.method("LeaseKeepAlive")(renewals(), PATIENCE))) == TTL + 1
    for how in signal.SIGKILL, signal.SIGTERM:
        stop(member, how=how)
        member.start()
        until(lambda: log_in(member.client, "root").put(b"ready"))
        assert renewing.renew(lease) == watching.renew(lease) == 600
        with fails("UNAUTHENTICATED", "invalid auth token"):
            idle.renew(lease)
