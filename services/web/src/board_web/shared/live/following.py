"""Decides which events of the history a client of `GET /v1/changes` gets, and whether it has to reload.

An event's id has a position in the history, and a checksum of what its reader could read. When that changes, posts have appeared
or disappeared without an event for this reader, who must therefore reload.
"""

import re
import zlib
from dataclasses import dataclass

from board_rules.reading.lease import lease
from board_rules.reading.policy import Scope, audience_of
from rest_framework.exceptions import NotAuthenticated
from servicekit.rest.identity import Caller
from servicekit.rest.problems import NotFound

from board_web.shared.live.event_history import Position, history

_EVENT_ID = re.compile(r"(?P<epoch>[0-9a-f]+)-(?P<microseconds>[0-9]{1,19})-[0-9a-f]+")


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


def _event_id(position: Position, scope: Scope) -> str:
    scope_checksum = zlib.crc32(scope.cache_key.encode())
    return f"{position.epoch}-{position.microseconds}-{scope_checksum:x}"


def _position_in(event_id: str, scope: Scope) -> Position | None:
    """Return the position of an event, or None if its id is malformed or was made for another scope."""
    parts = _EVENT_ID.fullmatch(event_id)
    if parts is None:
        return None
    position = Position(parts["epoch"], int(parts["microseconds"]))
    return position if _event_id(position, scope) == event_id else None
