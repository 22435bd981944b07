"""Limits the length of request headers before Django reads them, because it parses `; name=value` in quadratic time."""

import json
from collections.abc import Callable, Iterable
from typing import Any

from servicekit.rest.cors import CorsMiddleware
from servicekit.rest.problems import CONTENT_TYPE, as_json

# The same limit as in nginx and Apache. Cookies get more, because browsers send those of all ports of a host in one header.
LENGTH_MAX = 8192
LENGTHS_MAX = {"CONTENT_TYPE": 512, "HTTP_ACCEPT": 1024, "HTTP_COOKIE": 32_768}
FORMS = ("application/x-www-form-urlencoded", "multipart/form-data")
Application = Callable[[dict[str, Any], Any], Iterable[bytes]]


def bounded(application: Application) -> Application:
    """Wrap a WSGI application so that a header that is too long gets the status 431.

    Django would decode the query and forms with any codec that `charset` names, and decoding Punycode is quadratic too. So a form
    that is not UTF-8 gets 415. For other content types the parameter is dropped, since JSON is always UTF-8 (RFC 8259).
    """

    def respond(environ: dict[str, Any], start_response: Any) -> Iterable[bytes]:
        for key, value in environ.items():
            if key.startswith(("HTTP_", "CONTENT_")) and len(value) > (limit := LENGTHS_MAX.get(key, LENGTH_MAX)):
                name = key.removeprefix("HTTP_").replace("_", "-").title()
                title = f"the header {name} may have {limit} characters; it has {len(value)}"
                return _refuse(environ, start_response, "431 Request Header Fields Too Large", "too_large", title)
        media_type, _, parameters = environ.get("CONTENT_TYPE", "").lower().partition(";")
        if "charset" in parameters:
            if media_type.strip() not in FORMS:
                environ["CONTENT_TYPE"] = media_type
            # Every occurrence of "charset" must be "charset=utf-8", with or without quotes.
            elif parameters.count("charset") != parameters.replace('"', "").count("charset=utf-8"):
                title = "a form must have charset=utf-8, or none"
                return _refuse(environ, start_response, "415 Unsupported Media Type", "unsupported_media_type", title)
        return application(environ, start_response)

    return respond


def _refuse(environ: dict[str, Any], start_response: Any, status: str, code: str, title: str) -> list[bytes]:
    body = json.dumps(as_json(int(status[:3]), code, title)).encode()
    headers = [("Content-Type", CONTENT_TYPE), ("Content-Length", str(len(body)))]
    if origin := environ.get("HTTP_ORIGIN"):
        headers += CorsMiddleware.headers_for(environ["REQUEST_METHOD"], environ["PATH_INFO"], origin)
    start_response(status, headers)
    return [body]
