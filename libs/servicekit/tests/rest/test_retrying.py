"""Tests retrying a request to another service when the connection is refused or closed, as when a replica stops.

`Neighbours` is the HTTP client with which services call each other.
"""

import socket
from concurrent.futures import ThreadPoolExecutor
from typing import Any
from unittest.mock import Mock

import pytest
from servicekit.rest.neighbours import Neighbours
from servicekit.rest.problems import IDEMPOTENCY_HEADER, Unavailable
from urllib3.exceptions import NewConnectionError, ProtocolError, ReadTimeoutError


def test_a_read_is_sent_again_on_a_new_connection() -> None:
    with socket.create_server(("127.0.0.1", 0)) as listener, ThreadPoolExecutor(1) as client:
        listener.settimeout(30)
        answer = client.submit(Neighbours(1, 30).get, f"http://127.0.0.1:{listener.getsockname()[1]}/")
        for response in (b"", b"HTTP/1.0 200 OK\r\n\r\n{}"):  # The first connection is closed without a response.
            with listener.accept()[0] as connection:
                connection.recv(65536)
                connection.sendall(response)
        assert answer.result() == {}


@pytest.mark.parametrize(
    ("error", "method", "options", "attempts"),
    [
        (ProtocolError(), "POST", {}, 1),
        (ProtocolError(), "POST", {"headers": {IDEMPOTENCY_HEADER: "key"}}, 2),
        (ProtocolError(), "PUT", {}, 2),
        (NewConnectionError(None, ""), "POST", {}, 2),
        (NewConnectionError(None, ""), "GET", {"retry": False}, 1),
        (ReadTimeoutError(None, "", ""), "GET", {}, 1),
    ],
)
def test_request_is_retried_once_and_only_if_that_is_safe(
    error: Exception, method: str, options: dict[str, Any], attempts: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("urllib3.PoolManager.urlopen", send := Mock(side_effect=error))
    with pytest.raises(Unavailable, match=type(error).__name__) as raised:
        Neighbours(1).request(method, "http://127.0.0.1/", **options)
    assert raised.value.__cause__ is error
    assert send.call_count == attempts
