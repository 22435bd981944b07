"""Tests retrying a request to another service when the connection is refused or closed, as when a replica stops.

`Neighbours` is the HTTP client with which services call each other.
"""

import socket
from concurrent.futures import ThreadPoolExecutor
from unittest.mock import Mock

import pytest
from servicekit.rest.neighbours import Neighbours
from servicekit.rest.retrying import with_reconnect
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
    ("error", "is_idempotent", "attempts"),
    [
        (ProtocolError(), False, 1),
        (ProtocolError(), True, 2),
        (NewConnectionError(None, ""), False, 2),
        (ReadTimeoutError(None, "", ""), True, 1),
    ],
)
def test_request_is_retried_once_and_only_if_that_is_safe(error: Exception, is_idempotent: bool, attempts: int) -> None:
    send = Mock(side_effect=error)
    with pytest.raises(type(error)):
        with_reconnect(send, is_idempotent=is_idempotent)
    assert send.call_count == attempts
