"""Makes a request see what was written before it came, whichever process of web took the write.

A process keeps copies of the reading policy, the boards, names, the site's settings and more. The feed of changes says when they
are outdated, so a request first waits until the feed has been read to its end. While Valkey is down, the copies expire by age.
"""

import logging
import threading
from collections.abc import Callable

from board_rules.reading.lease import lease
from django.db import Error
from django.http import HttpRequest, HttpResponse
from servicekit.runtime.change_feed import EVERYTHING
from servicekit.runtime.outages import log_failure
from servicekit.serving.asgi import Application, Receive, Scope, Send

from board_web.accounts import admission
from board_web.base import cache_invalidation
from board_web.base.site.current import current
from board_web.forum.mail import smtp
from board_web.gateway.caching.feed_follower import follower
from board_web.shared.clients import board

log = logging.getLogger(__name__)
LOADERS = (smtp.load, admission.stored)  # They fill the caches of the mail server and of who may sign up.
WAIT_SECONDS = 2.0  # How long a request waits for another one that is loading the settings.


class CatchUp:
    """The ASGI layer before Django. Concurrent requests share one round trip to Valkey."""

    def __init__(self, application: Application) -> None:
        self._application = application

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        await follower.catch_up()
        await self._application(scope, receive, send)


class _SiteSettings:
    """Reloads the settings in the first request after a change, because the event loop must not use the database."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._changes = self._loaded_changes = 0

    def mark_outdated(self) -> None:
        self._changes += 1

    def load_if_outdated(self) -> None:
        if self._loaded_changes == self._changes or not self._lock.acquire(timeout=WAIT_SECONDS):
            return
        changes = self._changes
        try:
            if self._loaded_changes != changes:
                for load in (current.load, *LOADERS):
                    load()
        except Error as error:  # The last values stay until the periodic reload succeeds.
            log_failure(log, error, "the site's settings were not reloaded", level=logging.DEBUG)
        finally:
            self._loaded_changes = changes
            self._lock.release()


_site_settings = _SiteSettings()


class SiteSettingsMiddleware:
    """Reloads the site's settings if they may have changed. It must come before all middleware that uses them."""

    def __init__(self, get_response: Callable[[HttpRequest], HttpResponse]) -> None:
        self._get_response = get_response

    def __call__(self, request: HttpRequest) -> HttpResponse:
        _site_settings.load_if_outdated()
        return self._get_response(request)


def follow_changes() -> None:
    """Let the feed of changes expire this process's copies."""
    follower.watch(cache_invalidation.GROUP, _site_settings.mark_outdated)
    follower.watch(cache_invalidation.GROUP, board.boards.expire)
    follower.watch(EVERYTHING, lease.expire)  # The lease's own subscription may be slower than the next request.
