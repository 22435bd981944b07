"""Conditional requests (RFC 9110, 13) for objects that have an `id`, a `version` and a `modified_at`.

An ETag has two hashes, `"VERSION-BODY"`. `If-None-Match` compares both, so a cached response is reused only while all of it is
right. `If-Match` compares the first. So an edit does not fail because a count has changed, and the service that owns the object
accepts the ETag of a read model, whose response has other fields (ADR 0189).
"""

import hashlib
import json
import re
from collections.abc import Mapping
from datetime import datetime
from typing import Any, Protocol

from drf_spectacular.utils import OpenApiParameter, OpenApiResponse
from rest_framework import status
from rest_framework.exceptions import APIException
from rest_framework.request import Request
from rest_framework.response import Response

from servicekit.envelope import format_time
from servicekit.rest.problems import CONTENT_TYPE

_HASH_LENGTH = 16
_STRONG_ETAG = re.compile('"(?P<version>[0-9a-f]+)-[0-9a-f]+"')
_ANY = "*"

# These describe the headers and the refusal in the OpenAPI document.
ETAG = OpenApiParameter(
    "ETag", str, OpenApiParameter.HEADER, description="For `If-Match` and `If-None-Match`.", response=[200, 201]
)
IF_MATCH = OpenApiParameter(
    "If-Match",
    str,
    OpenApiParameter.HEADER,
    description=(
        "The `ETag` with which this object was read or written, including its quotes; a list of them; or `*`. "
        "The request fails if the object's `version` has changed since. Likes, votes and replies do not change it."
    ),
)
RESPONSES: dict[Any, Any] = {
    (412, CONTENT_TYPE): OpenApiResponse(
        {"$ref": "#/components/schemas/Problem"}, "`If-Match` has no ETag of the current version, so nothing was changed."
    )
}


class Versioned(Protocol):
    @property
    def id(self) -> int: ...

    @property
    def version(self) -> int: ...

    @property
    def modified_at(self) -> datetime | None: ...


class PreconditionFailed(APIException):
    status_code = status.HTTP_412_PRECONDITION_FAILED
    default_code = "precondition_failed"


def etag_of(body: Mapping[str, Any], content: bytes) -> str:
    """Return the ETag of a response with one object. `body` has the object's fields, and `content` is their JSON."""
    version_hash = _version_hash(body["id"], body["version"], body["modified_at"])
    return f'"{version_hash}-{_hash(content)}"'


def respond(request: Request, body: Mapping[str, Any], status_code: int = status.HTTP_200_OK) -> Response:
    """Return one serialized object with its ETag, or 304 to a reader who has it already."""
    etag = etag_of(body, json.dumps(body).encode())
    cached_etags = request.headers.get("If-None-Match", "")
    is_cached = cached_etags == _ANY or etag in cached_etags
    if is_cached and request.method in ("GET", "HEAD"):
        return Response(status=status.HTTP_304_NOT_MODIFIED, headers={"ETag": etag})
    return Response(body, status=status_code, headers={"ETag": etag})


def if_match_of(request: Request) -> str | None:
    """Return the request's header `If-Match`, or None if it has none."""
    return request.headers.get("If-Match")


def require_match(if_match: str | None, current: Versioned) -> None:
    """Raise PreconditionFailed unless `if_match` is None, is `*`, or lists a strong ETag of the object's current version.

    Call it under the object's lock, and after the checks of permission, whose errors take precedence (RFC 9110, 13.2.1).
    """
    if if_match is None or if_match == _ANY:
        return
    modified_at = format_time(current.modified_at) if current.modified_at is not None else None
    version_hash = _version_hash(current.id, current.version, modified_at)
    matches = (_STRONG_ETAG.fullmatch(etag.strip()) for etag in if_match.split(","))
    if not any(match["version"] == version_hash for match in matches if match is not None):
        raise PreconditionFailed(
            f"If-Match has no ETag of the current version ({current.version}) of {current.id}; "
            "GET the post or comment itself, not a thread or list, and send that response's ETag with its quotes and without W/"
        )


def _version_hash(object_id: int | str, version: int, modified_at: str | None) -> str:
    # The time is included because version numbers repeat after a backup is restored.
    return _hash(f"{object_id} {version} {modified_at}".encode())


def _hash(content: bytes) -> str:
    return hashlib.md5(content, usedforsecurity=False).hexdigest()[:_HASH_LENGTH]
