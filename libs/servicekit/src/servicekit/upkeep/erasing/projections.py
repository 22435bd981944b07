"""A step of the purge that deletes the partial copies (generations) of a projection that killed rebuilds have left in Valkey."""

from datetime import datetime

from servicekit.consuming.positions import DependencyDown
from servicekit.consuming.projecting import live_store
from servicekit.consuming.rebuild import LOCK_SECONDS
from servicekit.upkeep.erasing.waiting import NotErased, wait_until

REBUILD_SECONDS = 600.0


def clear_generations(began: datetime) -> None:
    """Delete all generations but the live one. Raises NotErased if Valkey is down or a rebuild does not end."""
    store = live_store()

    def is_cleared() -> bool:
        with store.rebuild_lock(LOCK_SECONDS) as lock:
            if lock is not None:
                store.clear_others()
            return lock is not None

    try:
        wait_until(is_cleared, REBUILD_SECONDS, "the projection is being rebuilt; purge when that has ended")
    except DependencyDown as error:
        raise NotErased(str(error)) from error
