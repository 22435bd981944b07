"""Conditional requests (RFC 9110, 13) for objects that have an `id`, a `version` and a `modified_at`.

An ETag has two hashes, `"VERSION-BODY"`. `If-None-Match` compares both, so a cached response is reused only while all of it is
right. `If-Match` compares the first. So an edit does not fail because a count has changed, and the service that owns the object
accepts the ETag of a read model, whose response has other fields (ADR 0189).

A proxy that compresses a response changes its ETag: nginx puts `W/` before it, and Caddy appends the encoding. Both still name
the same version, so conditions on writes ignore these marks (ADR 0189).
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
_ETAG = re.compile('(?:W/)?"(?P<value>[^"]*?)(?:-(?:gzip|zstd|br|deflate))?"')
_TWO_HASHES = re.compile(f"(?P<version>[0-9a-f]{{{_HASH_LENGTH}}})-[0-9a-f]+")
_ANY = "*"

# These describe the headers and the refusal in the OpenAPI document. A view that declares IF_MATCH must call `require_match`.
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


class ImpliedMatch(str):
    """An `If-Match` that the client has not sent. `conditions` puts it in the place of a date that it has found to hold."""

    __slots__ = ()


def is_specific(if_match: str | None) -> bool:
    """Return whether the client has sent an ETag, and so has seen a version. `*` and a date prove no such thing."""
    return if_match not in (None, _ANY) and not isinstance(if_match, ImpliedMatch)


def if_match_of(request: Request) -> str | None:
    """Return the request's header `If-Match`, or None if it has none."""
    if_match: str | None = request.META.get("HTTP_IF_MATCH")  # `conditions` may have set it after `headers` was cached.
    return if_match


def names_response(condition: str, etag: str) -> bool:
    """Return whether the value of a conditional header is `*`, or lists `etag`, which is empty if there is none."""
    return condition == _ANY or not _values_in(condition).isdisjoint(_values_in(etag))


def names_version(condition: str, etag: str) -> bool:
    """Like `names_response`, but also accept the ETag of any other response with the same version of the object."""
    return names_response(condition, etag) or not _versions_in(condition).isdisjoint(_versions_in(etag))


def require_match(if_match: str | None, current: Versioned) -> None:
    """Raise PreconditionFailed unless `if_match` is None, is `*`, or lists an ETag of the object's current version.

    Call it under the object's lock, and after the checks of permission, whose errors take precedence (RFC 9110, 13.2.1).
    """
    if if_match is None or if_match == _ANY:
        return
    modified_at = format_time(current.modified_at) if current.modified_at is not None else None
    version_hash = _version_hash(current.id, current.version, modified_at)
    if version_hash not in _versions_in(if_match):
        raise PreconditionFailed(
            f"If-Match has no ETag of the current version ({current.version}) of {current.id}; "
            "GET the post or comment itself, not a thread or list, and send that response's ETag with its quotes"
        )


def _values_in(etags: str) -> set[str]:
    """Return what stands between the quotes of each ETag in a list, without a proxy's marks."""
    matches = (_ETAG.fullmatch(etag.strip()) for etag in etags.split(","))
    return {match["value"] for match in matches if match is not None}


def _versions_in(etags: str) -> set[str]:
    matches = map(_TWO_HASHES.fullmatch, _values_in(etags))
    return {match["version"] for match in matches if match is not None}


def _version_hash(object_id: int | str, version: int, modified_at: str | None) -> str:
    # The time is included because version numbers repeat after a backup is restored.
    return _hash(f"{object_id} {version} {modified_at}".encode())


def _hash(content: bytes) -> str:
    return hashlib.md5(content, usedforsecurity=False).hexdigest()[:_HASH_LENGTH]
