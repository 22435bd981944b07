"""The search service's step of a purge: erases the terms of deleted texts from the index, and the tables of a killed rebuild."""

from datetime import datetime

from servicekit.consuming.positions import DependencyDown
from servicekit.consuming.rebuild import RebuildFailed
from servicekit.upkeep.erasing.projections import REBUILD_SECONDS
from servicekit.upkeep.erasing.waiting import NotErased

from search.rebuilding import rebuild_lock
from search.tables import LIVE


def forget_words(began: datetime) -> None:
    """Erase the terms of deleted texts. Raises NotErased if a running rebuild does not end in time, or the database is down."""
    try:
        with rebuild_lock(REBUILD_SECONDS):
            LIVE.engine.forget_removed()
    except RebuildFailed as error:
        raise NotErased("the index is being rebuilt; purge when that has ended") from error
    except DependencyDown as error:
        raise NotErased(str(error)) from error
