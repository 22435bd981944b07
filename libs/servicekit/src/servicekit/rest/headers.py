"""Limits the length of request headers before Django reads them, because it parses `; name=value` in quadratic time.

It also supplies the Content-Length of a chunked body, which Django would otherwise take for an empty one.
"""

import io
import json
from collections.abc import Callable, Iterable
from typing import Any

from django.conf import settings

from servicekit.rest.caching import DEFAULT_CACHE_CONTROL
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
        if "HTTP_TRANSFER_ENCODING" in environ and not environ.get("CONTENT_LENGTH"):  # Our own server sets the length.
            return _respond_to_chunks(application, environ, start_response)
        return application(environ, start_response)

    return respond


def _respond_to_chunks(application: Application, environ: dict[str, Any], start_response: Any) -> Iterable[bytes]:
    """Read the body if the server promises that its input ends with it, as Gunicorn does."""
    if not environ.get("wsgi.input_terminated"):
        title = "this server takes no chunked body; send Content-Length"
        return _refuse(environ, start_response, "411 Length Required", "length_required", title)
    bytes_max = settings.DATA_UPLOAD_MAX_MEMORY_SIZE
    body = environ["wsgi.input"].read(bytes_max + 1)
    if len(body) > bytes_max:
        title = f"the body of a request may have {bytes_max} bytes"
        return _refuse(environ, start_response, "413 Content Too Large", "too_large", title)
    return application(environ | {"CONTENT_LENGTH": str(len(body)), "wsgi.input": io.BytesIO(body)}, start_response)


def _refuse(environ: dict[str, Any], start_response: Any, status: str, code: str, title: str) -> list[bytes]:
    body = json.dumps(as_json(int(status[:3]), code, title)).encode()
    headers = [("Content-Type", CONTENT_TYPE), ("Content-Length", str(len(body))), ("Cache-Control", DEFAULT_CACHE_CONTROL)]
    if origin := environ.get("HTTP_ORIGIN"):
        headers += CorsMiddleware.headers_for(environ["REQUEST_METHOD"], environ["PATH_INFO"], origin)
    start_response(status, headers)
    return [body]
