"""Waits for the services that report a delay, so that `board verify` does not take a late answer for a wrong one.

A group's lag does not show every delay. After a restart its committed offsets are at the end of the log, while its new consumer
still waits for the session of the killed one to expire. A `deadline` is a value of `time.monotonic`.
"""

import time
from collections.abc import Container, Iterator

import requests

from board_cli.running.clients.api import Board, Json
from board_cli.waiting import attempts

POLL_SECONDS = 0.5
# read-view sends this header once it has evicted old articles from Valkey. The article service then serves the rest of a list.
EVICTED = "X-Evicted-Below"
LAG_MS_MAX = 5000  # read-view counts as delayed if it last had all events longer ago than this.
NOTIFICATIONS_DELAYED = "notification is delayed and withholds its texts, because its worker is not running or lags"


class Delayed(Exception):
    """A service is behind or withholds data, so its answers cannot be compared yet. The message names the service."""


def wait_for_projections(board: Board, deadline: float, services_off: Container[str] = ()) -> None:
    """Wait until read-view and search report that they are up to date. Raises Delayed at the deadline."""
    for _ in attempts(deadline - time.monotonic(), POLL_SECONDS):
        if not (delays := list(_delays(board, services_off))):
            return
    raise Delayed("; ".join(delays))


def is_read_view_complete(board: Board) -> bool:
    return _is_complete(_any_list(board))


def wait_for_notifications(board: Board, deadline: float, user_id: str) -> None:
    """Wait until the notification service, asked as this user, is no longer `delayed`. Raises Delayed at the deadline."""
    for _ in attempts(deadline - time.monotonic(), POLL_SECONDS):
        if not board.call("notification", "GET", "notifications", by=user_id, page_size="1").json()["delayed"]:
            return
    raise Delayed(NOTIFICATIONS_DELAYED)


def notifications_of(board: Board, deadline: float, user_id: str) -> list[Json]:
    """Return all notifications of this user with their texts. Raises Delayed if these are still withheld at the deadline.

    A delay can begin at any page, for example when the last heartbeat of a killed worker expires. Titles are null during it.
    """
    for _ in attempts(deadline - time.monotonic(), POLL_SECONDS):
        items = list(board.pages("notification", "notifications/all", by=user_id))
        if all(item["title"] is not None for item in items):
            return items
    raise Delayed(NOTIFICATIONS_DELAYED)


def _delays(board: Board, services_off: Container[str]) -> Iterator[str]:
    response = _any_list(board)
    if not _is_complete(response):
        yield "read-view is still building its projection"
    elif (lag_ms := int(response.headers.get("X-Projection-Lag-Ms", 0))) > LAG_MS_MAX:
        yield f"read-view is {lag_ms // 1000} s behind"
    if "search" in services_off:
        return
    # Every search reports the state of the index, whatever it finds.
    state = board.call("search", "GET", "search", q="verify", page_size="1").json()["index"]["state"]
    if state != "current":
        yield f"the search index is {state}"


def _any_list(board: Board) -> requests.Response:
    """Request a list of read-view, for its headers: they describe the whole projection."""
    return board.call("read-view", "GET", "articles", board_id="1", page_size="1")


def _is_complete(response: requests.Response) -> bool:
    """A projection that has evicted old articles counts as complete."""
    return response.headers.get("X-Source") == "projection" or EVICTED in response.headers
