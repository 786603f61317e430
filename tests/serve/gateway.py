"""A client for the JSON gateway."""

import base64
import contextlib
import http.client
import json
from collections.abc import Iterator
from typing import Any

from rpc import PATIENCE, Fields


def text(data: bytes) -> str:
    return base64.b64encode(data).decode()


@contextlib.contextmanager
def request(
    address: str, path: str, body: Any, headers: Fields | None = None, method: str = "POST"
) -> Iterator[http.client.HTTPResponse]:
    """Sends a dictionary as JSON, and any other body as it is."""
    with contextlib.closing(http.client.HTTPConnection(address, timeout=PATIENCE)) as connection:
        body = json.dumps(body) if isinstance(body, dict) else body
        connection.request(method, path, body, headers or {})
        yield connection.getresponse()


def post(address: str, path: str, body: Any, headers: Fields | None = None) -> tuple[int, Any]:
    """The status, and the JSON if there is any."""
    with request(address, f"/v3/{path}", body, headers) as response:
        answer = response.read()
        return response.status, json.loads(answer) if answer.startswith(b"{") else answer
