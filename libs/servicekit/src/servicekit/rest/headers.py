"""Bounds on the headers of a request, before Django reads them: its parser of `; name=value` takes time with the square."""

import json
from collections.abc import Callable, Iterable
from typing import Any

from servicekit.rest.problems import CONTENT_TYPE, as_json

# As nginx and Apache have it. Browsers send the cookies of all ports of a machine in one header.
LENGTH_MAX = 8192
LENGTHS_MAX = {"CONTENT_TYPE": 512, "HTTP_ACCEPT": 1024, "HTTP_COOKIE": 32_768}
FORMS = ("application/x-www-form-urlencoded", "multipart/form-data")
Application = Callable[[dict[str, Any], Any], Iterable[bytes]]


def bounded(application: Application) -> Application:
    """The WSGI application, with 431 for a header that is too long.

    Django would decode query and form with any codec that `charset` names, and Punycode takes time with the square as well.
    Here all is UTF-8: a form that says otherwise gets 415, and for JSON the parameter has no meaning (RFC 8259).
    """

    def respond(environ: dict[str, Any], start_response: Any) -> Iterable[bytes]:
        for key, value in environ.items():
            if key.startswith(("HTTP_", "CONTENT_")) and len(value) > (limit := LENGTHS_MAX.get(key, LENGTH_MAX)):
                name = key.removeprefix("HTTP_").replace("_", "-").title()
                title = f"the header {name} may have {limit} characters; it has {len(value)}"
                return _refuse(start_response, "431 Request Header Fields Too Large", "too_large", title)
        media_type, _, parameters = environ.get("CONTENT_TYPE", "").lower().partition(";")
        if "charset" in parameters:
            if media_type.strip() not in FORMS:
                environ["CONTENT_TYPE"] = media_type
            elif parameters.count("charset") != parameters.replace('"', "").count("charset=utf-8"):
                title = "a form must have charset=utf-8, or none"
                return _refuse(start_response, "415 Unsupported Media Type", "unsupported_media_type", title)
        return application(environ, start_response)

    return respond


def _refuse(start_response: Any, status: str, code: str, title: str) -> list[bytes]:
    body = json.dumps(as_json(int(status[:3]), code, title)).encode()
    start_response(status, [("Content-Type", CONTENT_TYPE), ("Content-Length", str(len(body)))])
    return [body]
