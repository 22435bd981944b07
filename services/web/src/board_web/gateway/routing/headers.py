"""Decides which headers pass between a client and a service."""

from collections.abc import Iterable
from urllib.parse import urlsplit, urlunsplit

from django.http import HttpRequest
from servicekit.rest import service_key
from servicekit.serving.bridge import HOP_BY_HOP

from board_web.base.request_threads import Headers
from board_web.gateway.routing.routes import Service

NOT_FOR_SERVICES = frozenset(
    {
        # The only credential of the public API is a token.
        "cookie",
        service_key.HEADER.lower(),
        # A client could claim any address.
        "forwarded",
        "x-real-ip",
        # Web applies CORS to the whole address, so the service must not add its headers too.
        "origin",
        # The body has been read already.
        "content-length",
        "expect",
    }
)
# A service must not overwrite the cookies of the pages. Uvicorn adds its own Date.
NOT_FOR_CLIENTS = frozenset({"set-cookie", "date", "server"})
WITH_URL = frozenset({"location", "content-location"})


def for_service(request: HttpRequest, scheme: str) -> dict[str, str]:
    """Return the headers to send to the service, with names in lower case."""
    passed = {
        name: value
        for name, value in _end_to_end(_headers_of(request))
        if name not in NOT_FOR_SERVICES and not name.startswith("x-forwarded-")
    }
    # Behind a trusted proxy, an outer layer has taken the address and the scheme from that proxy's headers.
    return passed | {"x-forwarded-for": request.META["REMOTE_ADDR"], "x-forwarded-proto": scheme}


def for_client(headers: Headers, service: Service, host: str) -> Headers:
    """Return those of a service's response headers that the client gets. `host` is the request's."""
    return [
        (name, _public_url(value, service, host) if name in WITH_URL else value)
        for name, value in _end_to_end(headers)
        if name not in NOT_FOR_CLIENTS
    ]


def _headers_of(request: HttpRequest) -> Headers:
    """Return what `request.headers` has, in a third of the time."""
    sent = {key.removeprefix("HTTP_"): value for key, value in request.META.items() if key.startswith(("HTTP_", "CONTENT_"))}
    return [(key.replace("_", "-"), value) for key, value in sent.items()]


def _end_to_end(headers: Iterable[tuple[str, str]]) -> Headers:
    """Leave out the hop-by-hop headers, which include those that Connection names."""
    lowered = [(name.lower(), value) for name, value in headers]
    dropped = set(HOP_BY_HOP)
    for name, value in lowered:
        if name == "connection":
            dropped.update(option.strip().lower() for option in value.split(","))
    return [(name, value) for name, value in lowered if name not in dropped and not name.startswith("proxy-")]


def _public_url(url: str, service: Service, host: str) -> str:
    """Turn a URL of the service into a path of the board's address. Any other URL stays as it is."""
    try:
        parts = urlsplit(url)
    except ValueError:
        return url
    public_path = service.public_path(parts.path)
    if public_path is None or parts.netloc not in ("", host, urlsplit(service.url).netloc):
        return url
    return urlunsplit(("", "", public_path, parts.query, parts.fragment))
