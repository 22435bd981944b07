"""Stores the mode ("club" or "learner") of a new board when its database is first migrated."""

from typing import Any

from servicekit.db.first_migration import is_first_migration
from servicekit.runtime import board_mode

from board_web.site.models import ONLY_ID, Site


def store_mode(*, using: str, plan: Any = None, **signal: Any) -> None:
    """post_migrate handler, run at every start. An existing board keeps its mode, or its lack of one."""
    if (mode := board_mode.of_new_board()) and is_first_migration(using, plan):
        Site.objects.update_or_create(id=ONLY_ID, defaults={"mode": mode})
