"""The commands' client for the board's REST API. Each thread needs its own `Board`, and every request has a timeout.

An error status raises `Refused` with the service's message. After `NoResponse`, the request may or may not have taken effect.
"""

from collections.abc import Callable, Iterator, Sequence
from functools import partial
from typing import Any
from zoneinfo import ZoneInfo

import requests

from board_cli.deployment.layout import Layout
from board_cli.deployment.loopback import new_session

TIMEOUT_SECONDS = 10.0
PAGE_SIZE = 100
SERVICE_KEY_HEADER = "X-Service-Key"
Json = dict[str, Any]


class Refused(Exception):
    """The service responded with a status of 400 or above."""

    def __init__(self, status: int, what: str) -> None:
        super().__init__(f"{status} {what}")
        self.status = status


class NoResponse(Exception):
    """No complete response arrived before the timeout."""


class Board:
    """An HTTP session with the services of one installation. (In `boards` and `create_board`, a board is one of its forums.)"""

    def __init__(
        self,
        urls: dict[str, str],
        tokens: dict[str, str] | None = None,
        timeout_seconds: float = TIMEOUT_SECONDS,
        find_key: Callable[[], str | None] | None = None,
    ) -> None:
        """`tokens` maps user ids to tokens. `find_key` returns the service key, which gives access to private boards."""
        self._find_key, self._key = find_key, ""
        self.urls = urls
        self._tokens = tokens or {}
        self._timeout_seconds = timeout_seconds
        self._session = new_session()

    @classmethod
    def of(cls, layout: Layout, tokens: dict[str, str] | None = None, timeout_seconds: float = TIMEOUT_SECONDS) -> "Board":
        def find_key() -> str | None:
            from board_cli.running.clients.valkey import service_key  # noqa: PLC0415 - only a private board needs a Valkey client

            return service_key(layout)

        return cls(layout.urls(), tokens, timeout_seconds, find_key)

    def close(self) -> None:
        self._session.close()

    def call(
        self, service: str, method: str, path: str, body: Json | None = None, *, by: str | None = None, **query: str
    ) -> requests.Response:
        """Send one request as the user whose id is `by`. Raises Refused or NoResponse."""
        url = f"{self.urls[service]}/v1/{path}"
        headers = {"Authorization": f"Bearer {self._tokens[by]}"} if by is not None else {}
        send = partial(self._session.request, method, url, json=body, params=query, timeout=self._timeout_seconds)
        try:
            response = self._read(send, headers) if method == "GET" else send(headers=headers)
        except requests.RequestException as error:
            raise NoResponse(f"{method} {url}: {type(error).__name__}") from error
        if response.status_code >= requests.codes.bad_request:
            raise Refused(response.status_code, f"{method} {url}: {response.text[:300]}")
        return response

    def _read(self, send: Callable[..., requests.Response], headers: dict[str, str]) -> requests.Response:
        """Send a GET with the cached service key. After 401 (no key yet) or 503 (outdated key), fetch the key and retry once."""
        if self._find_key is None:
            return send(headers=headers)
        response = send(headers=headers | {SERVICE_KEY_HEADER: self._key})
        is_refused = response.status_code in (requests.codes.unauthorized, requests.codes.service_unavailable)
        if is_refused and (key := self._find_key()) and key != self._key:
            self._key = key
            return send(headers=headers | {SERVICE_KEY_HEADER: key})
        return response

    def time_zone(self) -> ZoneInfo:
        """Return the site's time zone, whose midnight begins a day of the popular posts."""
        return ZoneInfo(self.call("web", "GET", "site").json()["time_zone"])

    def find(self, service: str, path: str, *, by: str | None = None, **query: str) -> requests.Response | None:
        """Send a GET. Return None if the status is 404 or 410."""
        try:
            return self.call(service, "GET", path, None, by=by, **query)
        except Refused as refusal:
            if refusal.status in (requests.codes.not_found, requests.codes.gone):
                return None
            raise

    def pages(self, service: str, path: str, **query: str) -> Iterator[Json]:
        """Yield all items of a paginated list."""
        for _, items in self.responses(service, path, **query):
            yield from items

    def responses(self, service: str, path: str, **query: str) -> Iterator[tuple[requests.Response, list[Json]]]:
        """Yield the response and the items of each page of a list."""
        cursor = ""
        while True:
            position = {"cursor": cursor} if cursor else {}
            response = self.call(service, "GET", path, None, **query, **position, page_size=str(PAGE_SIZE))
            page = response.json()
            yield response, page["items"]
            cursor = page["next_cursor"] or ""
            if not cursor:
                return

    def by_ids(self, service: str, path: str, ids: Sequence[str], **query: str) -> Iterator[Json]:
        """Yield the items with these ids, with one request for each PAGE_SIZE of them."""
        for first in range(0, len(ids), PAGE_SIZE):
            batch = ",".join(ids[first : first + PAGE_SIZE])
            yield from self.call(service, "GET", path, None, **query, ids=batch).json()["items"]

    def boards(self) -> dict[str, str]:
        """Return the id of each board by its slug."""
        return {board["slug"]: board["id"] for board in self.call("article", "GET", "boards").json()["items"]}

    def create_board(self, slug: str, name_ko: str, name_en: str, staff_id: str) -> str:
        """Create a board, and return its id."""
        body = {"slug": slug, "name_ko": name_ko, "name_en": name_en}
        return str(self.call("article", "POST", "boards", body, by=staff_id).json()["id"])

    def create_article(self, board_id: str, title: str, content: str, writer_id: str) -> Json:
        body = {"board_id": board_id, "title": title, "content": content}
        return dict(self.call("article", "POST", "articles", body, by=writer_id).json())

    def update_article(self, article_id: str, changes: Json, writer_id: str) -> Json:
        return dict(self.call("article", "PATCH", f"articles/{article_id}", changes, by=writer_id).json())

    def delete_article(self, article_id: str, writer_id: str) -> None:
        self.call("article", "DELETE", f"articles/{article_id}", by=writer_id)

    def like(self, article_id: str, user_id: str, *, liked: bool) -> None:
        self.call("article", "PUT" if liked else "DELETE", f"articles/{article_id}/likes/me", by=user_id)

    def create_comment(self, article_id: str, content: str, writer_id: str, parent_id: str | None = None) -> Json:
        body: Json = {"article_id": article_id, "content": content}
        if parent_id is not None:
            body["parent_id"] = parent_id
        return dict(self.call("comment", "POST", "comments", body, by=writer_id).json())

    def delete_comment(self, comment_id: str, writer_id: str) -> None:
        self.call("comment", "DELETE", f"comments/{comment_id}", by=writer_id)


def is_emptied(article: Json) -> bool:
    """Return whether its author has deleted the article's text, while its comments stay."""
    return bool(article.get("is_emptied"))
