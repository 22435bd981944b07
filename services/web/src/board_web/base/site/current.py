"""An in-process cache of the site's settings (name, rules, logo, time zone), so that pages need no query for them.

Web's processes and the worker load it at their start and once a minute. Web also does after a change (`server.catching_up`).
"""

import logging
import threading
from collections.abc import Callable

from django.db import Error, connection
from django.db.models import Value
from django.db.models.functions import Concat
from servicekit.runtime.outages import log_failure

from board_web.base import cache_invalidation
from board_web.base.site import set_up_note, zone
from board_web.base.site.models import ONLY_ID, Site, Step

log = logging.getLogger(__name__)
RELOAD_SECONDS = 60.0
RETRY_SECONDS = 5.0


class Current:
    """The cache. `site` is replaced and never mutated, and `revision` increases with each change."""

    def __init__(self) -> None:
        # Without the lock, a slow load could overwrite the result of a later one.
        self._lock = threading.Lock()
        self.site = Site()
        self.revision = 0

    def load(self) -> Site:
        """Reload the settings from the database, and return them."""
        with self._lock:
            found, known = Site.objects.filter(id=ONLY_ID).first() or Site(), self.site
            if any(getattr(found, field.attname) != getattr(known, field.attname) for field in Site._meta.concrete_fields):
                self.site = found
                self.revision += 1
            zone.apply(found.zone)
            return self.site

    def save(self, *, name: str, tagline: str, rules: str) -> None:
        self.change(name=name, tagline=tagline, rules=rules)

    def change(self, **fields: object) -> None:
        """Store these fields of the site, and leave the others as they are."""
        Site.objects.update_or_create(id=ONLY_ID, defaults=fields)
        self.load()
        zone.announce()
        cache_invalidation.announce()

    def mark_saved(self, step: Step) -> None:
        """Record that staff have saved this step of the set-up checklist. `saved_steps` is a space-separated list."""
        Site.objects.get_or_create(id=ONLY_ID)
        if Site.objects.exclude(saved_steps__contains=step).update(saved_steps=Concat("saved_steps", Value(f" {step}"))):
            set_up_note.renew()
            cache_invalidation.announce()
        self.load()

    def follow(self, *loaders: Callable[[], object]) -> None:
        """Reload the site's settings now and periodically. While the database is down, the last values stay.

        `loaders` refresh the caches of other apps at the same times.
        """
        try:
            for load in (self.load, *loaders):
                load()
            pause = RELOAD_SECONDS if zone.announce() else RETRY_SECONDS
        except Error as error:
            log_failure(log, error, "the board's name and rules are not known")
            pause = RETRY_SECONDS
        finally:
            connection.close()
        timer = threading.Timer(pause, self.follow, loaders)
        timer.daemon = True
        timer.start()


current = Current()
follow = current.follow
