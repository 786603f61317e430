"""A client with a password keeps its leases and watches without a restart."""

import signal
import time
from collections.abc import Iterator

from members import Lab, etcdctl, stop, until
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


def test_watch_of_etcdctl_3_4_resumes_when_authentication_is_turned_on(lab: Lab) -> None:
    member = lab.single(CHEAP)
    member.client.put(b"key", b"first value")
    watch = lab.spawn("watch", *etcdctl(member.url), "--user=root:ROOT", "watch", "key", "--rev=1")
    watch.wait_for("first value")
    enable(member.client).put(b"key", b"second value")
    watch.wait_for("second value")
