"""Tells the gateway which responses it may cache, who may share them, and which changes invalidate them (ADR 0203)."""

import hashlib
from functools import lru_cache

from board_rules.reading.lag import ARTICLE_SERVICE
from board_rules.reading.policy import Scope
from django.conf import settings
from django.http import HttpResponse
from servicekit.rest.caching import cacheable
from servicekit.runtime import change_feed

from read_view.projection import ARTICLE, USER
from read_view.results import PROJECTION, Result, Reuse

LEASES_MAX = 16  # Each audience has one lease at a time.
LEASE_BYTES = 8


def offer_list(response: HttpResponse, result: Result) -> HttpResponse:
    """Make a list cacheable if it is from the projection alone. Nothing in such a list depends on who of an audience asks."""
    provenance = result.provenance
    if provenance.source != PROJECTION or provenance.needs_confirming or provenance.is_off_feed:
        return response
    groups = change_feed.of_projection(settings.SERVICE), change_feed.of_noted_versions(ARTICLE_SERVICE)
    return cacheable(response, *groups, is_personal=False)


def offer_article(response: HttpResponse, result: Result, scope: Scope) -> HttpResponse:
    """Make one article cacheable, as far as `result.reuse` allows."""
    if result.reuse is Reuse.NEVER:
        return response
    groups = (
        change_feed.of_document(settings.SERVICE, ARTICLE, result.body["id"]),
        change_feed.of_document(settings.SERVICE, USER, result.body["writer_id"]),
        change_feed.of_subject(result.body["id"]),  # A member's own like shows before its event arrives.
    )
    lease = None
    if result.reuse is Reuse.UNTIL_CHANGED:
        lease = _lease_name(settings.SERVICE, scope.cache_key, result.provenance.evicted_below)
    return cacheable(response, *groups, is_personal=result.is_personal, lease=lease)


@lru_cache(LEASES_MAX)
def _lease_name(service: str, scope_key: str, evicted_below: int | None) -> str:
    """Name what a response depends on besides its groups. It is a checksum, so that the header reveals neither value."""
    checksum = hashlib.blake2b(f"{scope_key} {evicted_below}".encode(), digest_size=LEASE_BYTES)
    return f"{service}:{checksum.hexdigest()}"
