"""The search service's step of `manage.py purge`, the command that erases deleted texts from every file."""

from datetime import datetime

from servicekit.consuming.positions import DependencyDown
from servicekit.consuming.rebuild import RebuildFailed
from servicekit.upkeep.erasing.projections import REBUILD_SECONDS
from servicekit.upkeep.erasing.waiting import NotErased

from search.rebuilding import rebuild_lock
from search.tables import LIVE


def forget_words(began: datetime) -> None:  # Every purge hook gets the purge's start time.
    """Erase deleted texts' words from the index. Raises NotErased if a rebuild does not end in time, or the database is down."""
    try:
        with rebuild_lock(REBUILD_SECONDS):  # Taking the lock also drops the tables that a killed index rebuild has left.
            LIVE.engine.forget_removed()  # LIVE is the index in use.
    except RebuildFailed as error:
        raise NotErased("the index is being rebuilt; purge when that has ended") from error
    except DependencyDown as error:
        raise NotErased(str(error)) from error
