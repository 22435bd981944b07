"""Stores the mode of a new site when its database is first migrated: "club" hides Kafka from members, and "learner" shows it."""

from typing import Any

from servicekit.db.first_migration import is_first_migration
from servicekit.runtime import board_mode

from board_web.site.models import ONLY_ID, Site


def store_mode(*, using: str, plan: Any = None, **signal: Any) -> None:
    """Handle post_migrate, which fires at every start. An existing site is left unchanged, even if it has no mode."""
    if (mode := board_mode.of_new_board()) and is_first_migration(using, plan):
        Site.objects.update_or_create(id=ONLY_ID, defaults={"mode": mode})
