"""Adds to servicekit's HTTP client what pages need: the member's token, a circuit breaker, `Refused`, and concurrent requests.

The individual API calls are in `board.py`.
"""

import json
import logging
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextvars import copy_context
from dataclasses import dataclass
from datetime import timedelta
from http import HTTPStatus
from typing import Any, TypeVar

import urllib3
from servicekit.rest.identity import KEYWORD
from servicekit.rest.neighbours import Neighbours
from servicekit.rest.problems import IDEMPOTENCY_HEADER, Unavailable
from servicekit.runtime.circuit_breaker import CircuitBreaker

from board_web.accounts import keys
from board_web.accounts.models import User
from board_web.base import services_off
from board_web.shared.clients import reader

log = logging.getLogger(__name__)
T = TypeVar("T")
TIMEOUT = urllib3.Timeout(connect=1.0, read=2.5)  # The timeouts for connecting, and for each read.
PAGE_TIMEOUT_SECONDS = 3.0  # How long a page waits for the result of a concurrent request.
CONNECTIONS = 32
TOKEN_LIFETIME = timedelta(minutes=1)  # Long enough for one request on machines whose clocks differ a little.
REFUSALS = range(400, 500)
# After this many consecutive requests without a response, the circuit breaker opens for OPEN_SECONDS.
FAILURES_MAX = 3
OPEN_SECONDS = 2.0

_neighbours = Neighbours(CONNECTIONS, TIMEOUT)
_threads = ThreadPoolExecutor(CONNECTIONS, "upstream")
_breaker = CircuitBreaker(FAILURES_MAX, OPEN_SECONDS)


class Refused(Exception):
    """A service responded with a 4xx status. `problem` is its problem+json, and `retry_after` the seconds of a 429."""

    def __init__(self, status: int, problem: dict[str, Any], retry_after: int | None = None) -> None:
        super().__init__(f"{status}: {problem.get('title', 'no reason given')}")
        self.status = status
        self.problem = problem
        self.retry_after = retry_after

    @property
    def fields(self) -> set[str]:
        """The names of the fields that the service rejected."""
        return {error.get("field", "") for error in self.problem.get("errors", [])}

    @property
    def is_retry_of_deleted(self) -> bool:
        """Whether the request repeats one whose post or comment has been deleted since."""
        errors = self.problem.get("errors", [])
        return any(error.get("field") == IDEMPOTENCY_HEADER and error.get("code") == "deleted" for error in errors)


@dataclass(frozen=True)
class Response:
    """A successful response. `body` is None when there is none."""

    body: Any
    headers: Any


def ask(
    method: str,
    url: str,
    *,
    user: User | None = None,
    query: dict[str, Any] | None = None,
    body: dict[str, Any] | None = None,
    headers: dict[str, str] | None = None,
) -> Response:
    """Send one request with a token for `user`. A GET without credentials is sent for the current visitor.

    Query parameters that are None are left out. Raises Refused for a 4xx response, and Unavailable if the service is down or off.
    While the circuit breaker is open, a GET fails at once, but writes are still sent.
    """
    service = url.partition("/v1/")[0]
    if services_off.is_off(service):
        raise Unavailable(f"{service} is off")
    if method == "GET" and _breaker.is_open(service):
        raise Unavailable(f"{service} has not answered lately")
    sent = dict(headers or {})
    if user is None and method == "GET" and "Authorization" not in sent:
        user = reader.user()
    if user is not None:
        sent["Authorization"] = f"{KEYWORD} {keys.recent_token_for(user, TOKEN_LIFETIME)}"
    parameters = {name: value for name, value in (query or {}).items() if value is not None}
    try:
        response = _neighbours.request(method, url, query=parameters, body=body, headers=sent)
    except Unavailable as error:
        _breaker.record_failure(service)
        log.warning("no answer: %s at %s %s", type(error.__cause__).__name__, method, url)
        raise Unavailable(f"no answer at {method} {url}") from error
    _breaker.record_success(service)
    try:
        found = json.loads(response.data) if response.data else None
    except ValueError as error:
        raise Unavailable(f"no JSON at {method} {url}") from error
    if response.status in REFUSALS:
        wait = response.headers.get("Retry-After", "") if response.status == HTTPStatus.TOO_MANY_REQUESTS else ""
        raise Refused(response.status, found if isinstance(found, dict) else {}, int(wait) if wait.isdecimal() else None)
    if not 200 <= response.status < 300 and response.status != HTTPStatus.NOT_MODIFIED:
        raise Unavailable(f"{response.status} at {method} {url}")
    return Response(found, response.headers)


def pages_of(user: User | None, url: str, query: dict[str, Any], headers: dict[str, str] | None = None) -> Iterator[list[Any]]:
    """Yield the items of a paginated list, one page at a time. Raises Refused or Unavailable, like `ask`."""
    cursor = None
    while True:
        page = ask("GET", url, user=user, query=query | {"cursor": cursor}, headers=headers).body
        yield page["items"]
        if (cursor := page["next_cursor"]) is None:
            return


def part(question: Callable[[], T]) -> Future[T]:
    """Run a request for one part of a page in a thread, so that the page's requests are concurrent."""
    return _threads.submit(copy_context().run, question)


def part_or_none(future: Future[T]) -> T | None:
    """Wait for a result of `part`. Return None if the service is down or too slow, and let Refused propagate."""
    try:
        return future.result(PAGE_TIMEOUT_SECONDS)
    except (Unavailable, TimeoutError) as error:
        log.warning("a part of the page is missing: %s", str(error) or "no answer in time")
        return None
