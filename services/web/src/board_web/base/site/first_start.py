"""Stores what the environment says at a start: the mode of a new site ("club" or "learner"), and the time zone."""

from typing import Any

from django.conf import settings
from servicekit.config import board_mode
from servicekit.db.first_migration import is_first_migration

from board_web.base.site.models import ONLY_ID, Site


def store_mode(*, using: str, plan: Any = None, **signal: Any) -> None:
    """Handle post_migrate, which fires at every start. An existing site is left unchanged, even if it has no mode."""
    if (mode := board_mode.of_new_board()) and is_first_migration(using, plan):
        Site.objects.update_or_create(id=ONLY_ID, defaults={"mode": mode})


def store_zone(**signal: Any) -> None:
    """Handle post_migrate: store BOARD_ZONE, so that backups have it, and a start without the variable keeps it."""
    if settings.ZONE_IS_FIXED:
        Site.objects.update_or_create(id=ONLY_ID, defaults={"zone": settings.BOARD_ZONE})
