"""Decides which events of the history a client of `GET /v1/changes` gets, and whether it has to reload.

An event's id is an encrypted position in the history, because the gaps in a plain count would reveal how much happens on private
boards. It is valid only for what its reader could read. When that changes, posts have appeared or disappeared without an event
for this reader, who must therefore reload.
"""

import secrets
import struct
from base64 import urlsafe_b64decode, urlsafe_b64encode
from dataclasses import dataclass
from functools import cache

from board_rules.reading.lease import lease
from board_rules.reading.policy import Scope, audience_of
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from django.utils.crypto import salted_hmac
from rest_framework.exceptions import NotAuthenticated
from servicekit.rest.identity import Caller
from servicekit.rest.problems import NotFound

from board_web.shared.live.event_history import Position, history

_POSITION = struct.Struct(">QQ")
_NONCE_BYTES = 13  # With the position and the tag, an id has 45 bytes, which need no padding in Base64.


@dataclass(frozen=True)
class Batch:
    """What a client has missed. `changes` maps the ids of events to their data, oldest first."""

    changes: dict[str, dict[str, str]]
    last_event_id: str
    must_reload: bool = False


def require_access(caller: Caller | None, article_id: int | None) -> Scope:
    """Return what the caller may read. Raises NotAuthenticated, NotFound, or Unavailable if the reading policy is unknown."""
    scope = lease.scope(audience_of(caller))
    if not scope.may_enter:
        raise NotAuthenticated("only members may read this site; send a member's token")
    if article_id is not None and not scope.readable([article_id]):
        raise NotFound(f"article not found: {article_id}")
    return scope


def read(scope: Scope, article_id: int | None, last_event_id: str) -> Batch:
    """Return what has happened since an event. An empty `last_event_id` starts now.

    This may call the article service, and raises Unavailable if that fails.
    """
    entries, present = history.since(_position_in(last_event_id, scope))
    if entries is None:
        return Batch({}, _event_id(present, scope), must_reload=bool(last_event_id))
    if article_id is not None:
        entries = [entry for entry in entries if entry.change["article_id"] == str(article_id)]
    # A post may have moved since its event, so both the board that it had then and its present one must be readable.
    entries = [entry for entry in entries if scope.may_read_board(entry.change["board_id"])]
    readable_ids = scope.readable(entry.change["article_id"] for entry in entries)
    changes = {_event_id(position, scope): change for position, change in entries if change["article_id"] in readable_ids}
    return Batch(changes, _event_id(present, scope))


@cache
def _cipher() -> AESGCM:
    return AESGCM(salted_hmac("event id", "", algorithm="sha256").digest())


def _event_id(position: Position, scope: Scope) -> str:
    nonce = secrets.token_bytes(_NONCE_BYTES)
    encrypted = _cipher().encrypt(nonce, _POSITION.pack(*position), scope.cache_key.encode())
    return urlsafe_b64encode(nonce + encrypted).decode()


def _position_in(event_id: str, scope: Scope) -> Position | None:
    """Return the position of an event, or None if its id is malformed or was made for another scope."""
    try:
        data = urlsafe_b64decode(event_id)
        packed = _cipher().decrypt(data[:_NONCE_BYTES], data[_NONCE_BYTES:], scope.cache_key.encode())
    except (ValueError, InvalidTag):
        return None
    return Position(*_POSITION.unpack(packed))
