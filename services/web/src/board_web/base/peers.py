"""Messages among all processes of web, also those of other replicas, over a Valkey Pub/Sub channel that `live.feed` reads.

Every process gets every message in the same order, the sender too. Valkey stores none, and a message is lost while it is down.
A request sees the effect of all messages that were sent before it came (`server.catching_up`).
"""

import json
from collections.abc import Callable
from typing import Any

from servicekit.outbox.changes import Changes

from board_web.base.valkey_names import PEERS_CHANNEL

_sender = Changes()  # With a circuit breaker of its own, one slow message does not hold back the caches' invalidations.
_handlers: dict[str, Callable[..., object]] = {}


def subscribe(kind: str, handler: Callable[..., object]) -> None:
    """Call `handler` with the values of each message of this kind. It runs in the event loop, so it must not block."""
    _handlers[kind] = handler


def send(kind: str, *values: Any) -> int:
    """Publish values that JSON can hold, and return how many processes get them. This blocks until Valkey has answered."""
    receivers = _sender.send("PUBLISH", PEERS_CHANNEL, encode(kind, *values))
    return receivers if isinstance(receivers, int) else 0


def encode(kind: str, *values: Any) -> str:
    return json.dumps([kind, *values])


def deliver(message: bytes) -> None:
    """Pass a message to its handler. One of an unknown kind, as from a later release, is ignored."""
    kind, *values = json.loads(message)
    if handler := _handlers.get(kind):
        handler(*values)
