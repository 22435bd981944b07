"""Decides whether the cache may answer a request, and under which keys.

A key has everything about a request on which a cached response may depend. A request that is unusual in any way bypasses the
cache, so that nobody can store a response under a key that means something else to other callers (cache poisoning).
"""

from collections.abc import Callable, Hashable
from typing import NamedTuple

from board_rules.reading.policy import audience_of
from rest_framework.exceptions import AuthenticationFailed
from servicekit.rest import identity, revocations, service_key
from servicekit.serving.asgi import Scope

KEY_BYTES_MAX = 4096  # A list of a hundred ids takes half of this.
_KEYED_HEADERS = (b"host", b"accept", b"accept-encoding", b"prefer")
# A response that varies with any other header is not stored. `server.cors` removes Origin before a request comes here.
VARY_ALLOWED = frozenset({*_KEYED_HEADERS, b"accept-language", b"authorization", b"cookie", b"origin"})
# Any request directive counts as `no-cache`. Of the conditions, the cache evaluates only If-None-Match.
NO_CACHE_HEADERS = (b"cache-control", b"pragma")
IF_NONE_MATCH = b"if-none-match"
_BYPASSING_HEADERS = frozenset(
    {
        *NO_CACHE_HEADERS,
        *(b"if-match", b"if-modified-since", b"if-unmodified-since", b"if-range", b"range"),
        *(b"content-length", b"transfer-encoding"),
        service_key.HEADER.lower().encode(),
    }
)
# The cache reads only the last line of these headers, whereas a view gets all lines. Proxies often repeat others, such as Via.
_READ_HEADERS = VARY_ALLOWED | {b"connection", IF_NONE_MATCH}
# The gateway drops the headers that Connection names, so a service would answer another request than the key describes.
_PLAIN_CONNECTIONS = (b"", b"keep-alive", b"close")
# Reduces the headers Cookie and Accept-Language to what a response may depend on. None makes the request bypass the cache.
VariantOf = Callable[[bytes, bytes], Hashable | None]


class Keys(NamedTuple):
    """The keys of a response for the caller's whole audience, and of one for this caller alone. A guest has only the first."""

    shared: Hashable
    personal: Hashable
    size: int
    audience: str
    member_id: int | None


def keys_of(scope: Scope, headers: dict[bytes, bytes], variant_of: VariantOf) -> Keys | None:
    """Return the keys of a request with these headers, or None if it must bypass the cache."""
    if not _is_plain_get(scope, headers):
        return None
    texts = (scope["raw_path"], scope["query_string"], *[headers.get(name) for name in _KEYED_HEADERS])
    size = sum([len(text) for text in texts if text])
    variant = variant_of(headers.get(b"cookie", b""), headers.get(b"accept-language", b""))
    if size > KEY_BYTES_MAX or variant is None:
        return None
    try:
        caller = identity.caller_of_header(headers.get(b"authorization", b""))
    except AuthenticationFailed:
        return None  # The service explains what is wrong with the token.
    if caller is None and b"authorization" in headers:
        return None
    if caller is not None and revocations.known.is_in_doubt:
        return None
    audience = audience_of(caller)
    member_id = None if caller is None else caller.id
    shared_key = (scope["scheme"], texts, variant, audience)
    return Keys(shared_key, (shared_key, member_id), size, audience, member_id)


def _is_plain_get(scope: Scope, headers: dict[bytes, bytes]) -> bool:
    if scope["method"] != "GET" or not _BYPASSING_HEADERS.isdisjoint(headers):
        return False
    read_names = [name for name, _ in scope["headers"] if name in _READ_HEADERS]
    if len(set(read_names)) < len(read_names):
        return False
    return headers.get(b"connection", b"").lower() in _PLAIN_CONNECTIONS and b"*" not in headers.get(IF_NONE_MATCH, b"")
