"""Deletes the partial copies of a projection (a read model in Valkey) that killed rebuilds left. They may hold deleted text.

Each rebuild writes a new copy, called a generation. `manage.py purge` calls this as one step of erasing deleted data.
"""

from datetime import datetime

from servicekit.consuming.positions import DependencyDown
from servicekit.projections.projecting import live_store
from servicekit.projections.rebuild import LOCK_SECONDS
from servicekit.upkeep.erasing.waiting import NotErased, wait_until

REBUILD_SECONDS = 600.0


def clear_generations(began: datetime) -> None:
    """Delete all generations but the live one. Raises NotErased if Valkey is down or a rebuild does not end."""
    store = live_store()

    def is_cleared() -> bool:
        with store.rebuild_lock(LOCK_SECONDS) as lock:
            if lock is not None:  # None while a rebuild holds the lock
                store.clear_others(lock)
            return lock is not None

    try:
        wait_until(is_cleared, REBUILD_SECONDS, "the projection is being rebuilt; purge when that has ended")
    except DependencyDown as error:
        raise NotErased(str(error)) from error
