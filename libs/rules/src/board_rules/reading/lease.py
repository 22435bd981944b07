"""Caches the reading policy (who may read which board) in each process. The copy is valid for a few seconds: a lease.

The policy is fetched from the article service over HTTP, so neither consumer lag nor a broker outage delays it. The audiences of
single posts (everybody, members or staff) are cached until the policy's revision changes.

When the lease cannot be renewed, reading fails closed for all but staff. If the article service is down, the lease is extended
only if the site has nothing private, which a key in Valkey says (`announcements`). A `Scope` is what one audience may read.
"""

import logging
import math
import os
import threading
import time
from collections.abc import Collection
from typing import Any

from django.conf import settings
from servicekit.rest.neighbours import Neighbours
from servicekit.rest.pagination import PAGE_SIZE_MAX
from servicekit.rest.problems import Unavailable

from board_rules.reading import announcements, mode
from board_rules.reading.policy import AUDIENCES, MEMBERS, STAFF, Policy, Scope

log = logging.getLogger(__name__)
RENEW_SECONDS, VALID_SECONDS = 2.0, 6.0  # The ages at which a lease is renewed, and at which it expires.
RETRY_SECONDS = 0.5  # The pause after a renewal has failed.
# A public site stays readable even if the article service does not respond, so its renewals have a shorter timeout.
TIMEOUT_SECONDS, PUBLIC_TIMEOUT_SECONDS = 2.0, 0.5
# How long a reader without a lease waits for another thread's renewal, which asks Valkey and the article service.
WAIT_SECONDS = TIMEOUT_SECONDS + 2 * announcements.TIMEOUT_SECONDS
CONNECTIONS = 8
CACHED_POSTS_MAX = 10_000
IN_DOUBT = "the article service does not say who may read what"
_client, _short_timeout_client = Neighbours(CONNECTIONS, TIMEOUT_SECONDS), Neighbours(1, PUBLIC_TIMEOUT_SECONDS)  # HTTP clients


def _ask(path: str, *, is_optional: bool = False, **query: str) -> dict[str, Any] | None:
    """GET a path of the article service; `is_optional` shortens the timeout. Returns None for a 404, or raises Unavailable."""
    return (_short_timeout_client if is_optional else _client).get(f"{settings.ARTICLE_URL}/v1/{path}", **query)


class _Revision:
    """One revision of the policy, with the audiences of the posts that were looked up while it was current."""

    def __init__(self, policy: Policy) -> None:
        self.policy = policy
        self.scopes = {audience: Scope(policy, audience, self._look_up) for audience in AUDIENCES}
        self._posts: dict[int, str] = {}

    def _look_up(self, article_ids: Collection[int]) -> dict[int, str]:
        if len(self._posts) > CACHED_POSTS_MAX:
            self._posts = {}
        posts = self._posts  # Keep this dictionary, even if another thread replaces the attribute.
        missing_ids = [str(article_id) for article_id in article_ids if article_id not in posts]
        for start in range(0, len(missing_ids), PAGE_SIZE_MAX):
            response = _ask("reading/articles", ids=",".join(missing_ids[start : start + PAGE_SIZE_MAX]))
            if response is None:
                raise Unavailable(IN_DOUBT)
            posts.update({int(item["id"]): item["reading"] for item in response["items"]})
        return posts


_PUBLIC = _Revision(Policy())
# Placeholders that admit only staff: no policy was fetched yet, or it is only known that something is private.
_UNKNOWN, _PRIVATE = _Revision(Policy(STAFF)), _Revision(Policy(STAFF))


class Lease:
    """The policy as this process last read it. All threads share one instance."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self.reset()

    def reset(self) -> None:
        """Forget everything, as in a process that has just started."""
        self._revision = _UNKNOWN
        # Monotonic times: when the last fetch began, when `expire` was called, when to renew, and when the lease ends.
        self._requested_at = self._expired_at = self._renew_at = self._valid_until = -math.inf

    def scope(self, audience: str) -> Scope:
        """Return what this audience may read. Raises Unavailable if the lease cannot be renewed, except for staff."""
        if not mode.is_checking():  # READING_CHECKS=off, for tests and benchmarks
            return _PUBLIC.scopes[audience]
        # One thread renews. The others wait for it only if the cached policy is no longer usable.
        if self._is_due() and self._lock.acquire(timeout=0 if self._is_usable() else WAIT_SECONDS):
            try:
                if self._is_due():
                    self._renew()
            finally:
                self._lock.release()
        # `_renew` writes these in the opposite order, so a new lease is never paired with the former policy.
        valid_until, revision = self._valid_until, self._revision
        if time.monotonic() < valid_until:
            return revision.scopes[audience]
        if audience != STAFF:
            raise Unavailable(IN_DOUBT)
        # Callers skip their checks for a public policy, so staff get _UNKNOWN in place of an expired public one.
        return (_UNKNOWN if revision.policy.is_public else revision).scopes[STAFF]

    def expire(self) -> None:
        """Make the next reader fetch the policy again, because it has changed."""
        self._expired_at = time.monotonic()

    def follow(self) -> None:
        """Renew after each announcement, in a thread, until the process ends."""
        if mode.is_checking():
            threading.Thread(target=announcements.listen, args=(self._renew_now,), name="reading", daemon=True).start()

    def _is_due(self) -> bool:
        return self._requested_at <= self._expired_at or time.monotonic() >= self._renew_at

    def _is_usable(self) -> bool:
        return self._requested_at > self._expired_at and time.monotonic() < self._valid_until

    def _renew_now(self) -> bool:
        self.expire()
        with self._lock:
            return self._renew()

    def _renew(self) -> bool:
        """Ask the article service, and return whether it has responded. The lease counts from before the request."""
        start_time, has_responded = time.monotonic(), True
        # The response is optional if the site is public, and either the lease is still usable or `_infer_public` can extend it.
        is_optional = self._revision.policy.is_public and (self._is_usable() or bool(_infer_public()))
        try:
            response = _ask("reading", is_optional=is_optional)
        except Unavailable as error:
            log.debug("the reading policy was not renewed: %s", error)
            response, has_responded = None, False
        if response is not None:
            boards = {int(board_id): audience for board_id, audience in response["boards"].items()}
            is_inherited = response.get("site_is_inherited", True)  # The article service of 1.4.0 does not send it.
            policy = Policy(response["site"], boards, response["revision"], is_inherited)
            if policy != self._revision.policy:
                self._revision = _Revision(policy)
        is_known = response is not None or self._stays_public()
        if is_known:
            self._valid_until = start_time + VALID_SECONDS
        now = time.monotonic()
        self._requested_at = start_time
        self._renew_at = min(now + RENEW_SECONDS, self._valid_until) if is_known else now + RETRY_SECONDS
        return has_responded

    def _stays_public(self) -> bool:
        """Whether the site still counts as public after a failed fetch. It never does once this process has seen it private."""
        if self._revision is not _UNKNOWN and not self._revision.policy.is_public:
            return False
        is_public = _infer_public()
        if is_public is False:
            self._valid_until, self._revision = -math.inf, _PRIVATE
        elif is_public and self._revision is _UNKNOWN:
            self._revision = _PUBLIC
        return bool(is_public)


def _infer_public() -> bool | None:
    """Whether nothing is private, by BOARD_READING and Valkey, and so without the article service. None if it is not known."""
    return os.environ.get("BOARD_READING", "").lower() != MEMBERS and announcements.says_public()


lease = Lease()
scope = lease.scope  # For the setting READING_SCOPE, which names a function.
follow = lease.follow
"""A function for the setting SERVER_HOOKS. It starts a thread that fetches the reading policy again whenever that changes."""
