"""The HTTP client with which a service calls the others ("neighbours"): with timeouts, one retry, and the correlation id."""

from collections.abc import Mapping
from functools import partial
from typing import Any
from urllib.parse import urlencode

from urllib3 import BaseHTTPResponse, PoolManager, Timeout
from urllib3.exceptions import HTTPError, NewConnectionError, ProtocolError

from servicekit.correlation import HEADER, require_id
from servicekit.rest import service_key
from servicekit.rest.connections import POOL_CLASSES
from servicekit.rest.problems import IDEMPOTENCY_HEADER, Unavailable
from servicekit.telemetry import tracing

TIMEOUT_SECONDS = 2.0
IDEMPOTENT_METHODS = frozenset({"GET", "HEAD", "PUT", "DELETE"})
OK, NOT_FOUND = 200, 404


class Neighbours:
    """A thread-safe HTTP client with a pool of `connections` for each service. It follows no redirect.

    `timeout` is in seconds, for a connection attempt and for each read; a `Timeout` sets the two apart.
    It sends a request once more if the connection fails, as it does when a replica stops, unless `retry` is false.
    With `as_service`, `get` and `put` carry the secret that the services share, unless they have a user's `authorization`.
    """

    def __init__(self, connections: int, timeout: float | Timeout = TIMEOUT_SECONDS, *, as_service: bool = False) -> None:
        self._default_authorization = service_key.AS_SERVICE if as_service else None
        self._http = PoolManager(maxsize=connections, retries=False, timeout=timeout)
        self._http.pool_classes_by_scheme = POOL_CLASSES

    def get(self, url: str, *, authorization: str | None = None, **query: str | int) -> dict[str, Any] | None:
        """Return the JSON body of the response, or None for 404. `authorization` is the caller's header, which is passed on.

        Raises Unavailable if the request fails or has another status than 200.
        """
        return self._fetch("GET", url, authorization, query)

    def put(self, url: str, **query: str | int) -> dict[str, Any] | None:
        """Send a PUT without a body. It returns and raises like `get`."""
        return self._fetch("PUT", url, None, query)

    def request(
        self,
        method: str,
        url: str,
        *,
        query: Mapping[str, Any] | None = None,
        body: dict[str, Any] | None = None,
        headers: dict[str, str] | None = None,
        retry: bool = True,
    ) -> BaseHTTPResponse:
        """Return the response, whatever its status. Raises Unavailable if there is none, with urllib3's error as its cause."""
        sent = {HEADER: require_id(), **(headers or {})}
        address = f"{url}?{urlencode(query)}" if query else url
        call = self._http.urlopen if body is None else partial(self._http.request, json=body)  # `urlopen` takes less CPU time.
        send = partial(call, method, address, headers=sent, redirect=False)
        try:
            with tracing.client_span(method, url, sent):
                try:
                    return send()
                except HTTPError as error:
                    if not (retry and _may_retry(error, method, sent)):
                        raise
                    return send()
        except HTTPError as error:
            raise Unavailable(f"the origin does not answer: {type(error).__name__} at {url}") from error

    def _fetch(self, method: str, url: str, authorization: str | None, query: dict[str, str | int]) -> dict[str, Any] | None:
        authorization = authorization or self._default_authorization
        headers = service_key.headers_for(authorization) if authorization else None
        try:
            response = self.request(method, url, query=query, headers=headers)
            if response.status == NOT_FOUND:
                return None
            if response.status != OK:
                raise Unavailable(f"the origin does not answer: {response.status} at {url}")
            found: dict[str, Any] = response.json()
        except ValueError as error:
            raise Unavailable(f"the origin does not answer: {type(error).__name__} at {url}") from error
        return found


def _may_retry(error: HTTPError, method: str, headers: dict[str, str]) -> bool:
    """Return whether the connection was refused, or was closed under an idempotent request (RFC 9110, 9.2.2).

    urllib3's `Retry` would also repeat after a timeout, which doubles both the wait and the load on a slow service.
    """
    is_idempotent = method in IDEMPOTENT_METHODS or IDEMPOTENCY_HEADER in headers
    return isinstance(error, NewConnectionError) or (isinstance(error, ProtocolError) and is_idempotent)
