"""An HTTP client for calling the other services ("neighbours"), with a timeout and the request's correlation id."""

from functools import partial
from typing import Any
from urllib.parse import urlencode

import urllib3

from servicekit.correlation import HEADER, require_id
from servicekit.rest import service_key
from servicekit.rest.connections import pool_manager
from servicekit.rest.problems import Unavailable
from servicekit.rest.retrying import with_reconnect
from servicekit.telemetry import tracing

TIMEOUT_SECONDS = 2.0  # The time-out of a connection attempt, or of one read.
OK, NOT_FOUND = 200, 404


class Neighbours:
    """A thread-safe HTTP client with a pool of `connections` for each service."""

    # This only states, in the terms of `requests`, that proxy variables in the environment are ignored: urllib3 never reads them.
    trust_env = False

    def __init__(self, connections: int, timeout_seconds: float | None = None, *, as_service: bool = False) -> None:
        """With `as_service`, a request without a user's `authorization` carries the secret that the services share."""
        self._default_authorization = service_key.AS_SERVICE if as_service else None
        self._timeout_seconds = timeout_seconds
        self._http = pool_manager(connections)

    def get(self, url: str, *, authorization: str | None = None, **query: str | int) -> dict[str, Any] | None:
        """Return the JSON body of the response, or None for 404. `authorization` is the caller's header, which is passed on.

        Raises Unavailable if the request fails or has another status than 200.
        """
        return self._send("GET", url, authorization, query)

    def put(self, url: str, **query: str | int) -> dict[str, Any] | None:
        """Send a PUT without a body. It returns and raises like `get`."""
        return self._send("PUT", url, None, query)

    def _send(self, method: str, url: str, authorization: str | None, query: dict[str, str | int]) -> dict[str, Any] | None:
        headers = {HEADER: require_id()}
        if authorization := authorization or self._default_authorization:
            headers |= service_key.headers_for(authorization)
        address, timeout = f"{url}?{urlencode(query)}" if query else url, self._timeout_seconds or TIMEOUT_SECONDS
        send = partial(self._http.urlopen, method, address, headers=headers, timeout=timeout, redirect=False)
        try:
            with tracing.client_span(method, url, headers):
                response = with_reconnect(send, is_idempotent=True)
            if response.status == NOT_FOUND:
                return None
            if response.status != OK:
                raise Unavailable(f"the origin does not answer: {response.status} at {url}")
            found: dict[str, Any] = response.json()
        except (urllib3.exceptions.HTTPError, ValueError) as error:
            raise Unavailable(f"the origin does not answer: {type(error).__name__} at {url}") from error
        return found
