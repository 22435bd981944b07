"""Repeats a request to another service when its connection fails, as it does when a replica stops."""

from collections.abc import Callable
from typing import TypeVar

from urllib3.exceptions import NewConnectionError, ProtocolError

T = TypeVar("T")
IDEMPOTENT_METHODS = frozenset({"GET", "HEAD", "PUT", "DELETE"})


def with_reconnect(send: Callable[[], T], *, is_idempotent: bool) -> T:
    """Call `send`, and once more if its connection was refused, or was closed under an idempotent request (RFC 9110, 9.2.2).

    urllib3's `Retry` would also repeat after a timeout, which doubles both the wait and the load on a slow service.
    """
    try:
        return send()
    except NewConnectionError:
        return send()
    except ProtocolError:
        if not is_idempotent:
            raise
        return send()
