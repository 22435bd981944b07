"""Reads a view's directives (`servicekit.rest.caching`) from an ASGI response, and turns a cached response into a hit."""

from collections.abc import Iterable
from dataclasses import dataclass
from http import HTTPStatus

from servicekit import correlation
from servicekit.rest import caching
from servicekit.serving.asgi import Message, Send

from board_web.gateway.caching.keys import VARY_ALLOWED

Headers = list[tuple[bytes, bytes]]
ON_HIT = "Gateway-Cache-On-Hit"  # A directive for web's own views. Each hit passes its value to the cache's `on_hit` callback.
_CONTROL, _GROUPS, _LEASE, _ON_HIT = _DIRECTIVES = tuple(
    name.lower().encode() for name in (caching.CONTROL, caching.GROUPS, caching.LEASE, ON_HIT)
)
_CORRELATION = correlation.HEADER.lower().encode()
_ABOUT_SERVICE = b"x-projection-"  # These headers give a read model's lag, which a long-lived entry takes from its lease.
_HIT = (b"cache-status", b"board; hit")  # RFC 9211.


@dataclass(frozen=True, slots=True)
class CachedResponse:
    """The headers and the body that are the same for each hit, and the view's directives."""

    headers: Headers
    body: bytes
    is_personal: bool
    groups: list[str]
    lease: bytes | None
    on_hit_argument: bytes | None

    @property
    def size(self) -> int:
        return len(self.body) + sum(len(name) + len(value) for name, value in self.headers)


def to_cache(start: Message, body: bytes) -> CachedResponse | None:
    """Return what to keep of the response that begins with the message `start`, or None if it is not cacheable."""
    headers = dict(start["headers"])
    if start["status"] not in (HTTPStatus.OK, HTTPStatus.NOT_MODIFIED) or _CONTROL not in headers or b"set-cookie" in headers:
        return None
    varies_with = [name.strip() for key, value in start["headers"] if key == b"vary" for name in value.lower().split(b",")]
    if not VARY_ALLOWED.issuperset(varies_with):
        return None
    kept = [header for header in without_directives(start)["headers"] if header[0] != _CORRELATION]
    if _LEASE in headers:
        kept = [header for header in kept if not header[0].startswith(_ABOUT_SERVICE)]
    return CachedResponse(
        headers=kept,
        body=body,
        is_personal=headers[_CONTROL] != caching.SHARED.encode(),
        groups=headers.get(_GROUPS, b"").decode("latin-1").split(),
        lease=headers.get(_LEASE),
        on_hit_argument=headers.get(_ON_HIT),
    )


def without_directives(message: Message) -> Message:
    """Return any message of a response as the client may see it."""
    if message["type"] != "http.response.start":
        return message
    return {**message, "headers": [header for header in message["headers"] if header[0] not in _DIRECTIVES]}


def about_service(headers: Iterable[tuple[bytes, bytes]]) -> Headers:
    return [header for header in headers if header[0].startswith(_ABOUT_SERVICE)]


def start_of_hit(response: CachedResponse, lease_headers: Headers, request_headers: dict[bytes, bytes]) -> Message:
    """Return the message that starts the response to one request."""
    correlation_id = correlation.valid_or_new_id(request_headers.get(_CORRELATION, b"").decode("latin-1"))
    headers = [*response.headers, *lease_headers, (_CORRELATION, correlation_id.encode()), _HIT]
    return {"type": "http.response.start", "status": HTTPStatus.OK, "headers": headers}


def evaluating(if_none_match: bytes, send: Send) -> Send:
    """Wrap `send`, so that it turns a 200 response into a 304 if the client has named its ETag."""
    is_unchanged = False

    async def send_or_304(message: Message) -> None:
        nonlocal is_unchanged
        if message["type"] == "http.response.start":
            etag = dict(message["headers"]).get(b"etag", b"").removeprefix(b"W/")  # The comparison is weak (RFC 9110, 13.1.2).
            is_unchanged = message["status"] == HTTPStatus.OK and etag != b"" and etag in if_none_match
            if is_unchanged:
                headers = [header for header in message["headers"] if not header[0].startswith(b"content-")]
                message = {**message, "status": HTTPStatus.NOT_MODIFIED, "headers": headers}
        elif is_unchanged:
            message = {**message, "body": b""}
        await send(message)

    return send_or_304
