"""HTTP requests to other services: with a time-out and the correlation id, without the environment's proxies."""

from typing import Any

import requests
from requests.adapters import HTTPAdapter

from servicekit.correlation import HEADER, require_id
from servicekit.problems import Unavailable

# The time-out of a connection attempt, or of one read.
TIMEOUT_SECONDS = 2.0
NOT_FOUND = 404


class Neighbours:
    """A few open connections, shared by all threads."""

    def __init__(self, connections: int, timeout_seconds: float | None = None) -> None:
        self._timeout_seconds = timeout_seconds
        self._session = requests.Session()
        self._session.trust_env = False
        for scheme in ("http://", "https://"):
            self._session.mount(scheme, HTTPAdapter(max_retries=0, pool_maxsize=connections))

    def get(self, url: str, *, authorization: str | None = None, **query: str | int) -> dict[str, Any] | None:
        """The body of a response; None for 404. `authorization`: the caller's header, passed on. Unavailable."""
        headers = {HEADER: require_id()} | ({"Authorization": authorization} if authorization is not None else {})
        try:
            answer = self._session.get(url, params=query, timeout=self._timeout_seconds or TIMEOUT_SECONDS, headers=headers)
            if answer.status_code == NOT_FOUND:
                return None
            answer.raise_for_status()
            found: dict[str, Any] = answer.json()
        except (requests.RequestException, ValueError) as error:
            raise Unavailable(f"the origin does not answer: {type(error).__name__} at {url}") from error
        return found
