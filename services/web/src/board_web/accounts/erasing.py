"""Purge hook: before deleted content is erased from disk, it waits until the posts of deleted accounts are deleted too."""

from datetime import datetime

from servicekit.upkeep.erasing.waiting import wait_until

from board_web.accounts.models import Departure

WAIT_SECONDS = 300.0


def wait_for_departures(began: datetime) -> None:
    """Wait for the worker to clean up after the accounts deleted so far. Raises NotErased after WAIT_SECONDS."""
    unfinished = Departure.objects.filter(is_done=False)
    # Later deletions are not waited for. They are told apart by id, because the clock may have been set back.
    waiting = unfinished.filter(user_id__in=list(unfinished.values_list("user_id", flat=True)))
    why = f"the posts of a deleted account were not removed within {WAIT_SECONDS:.0f} s; see the log of web's worker"
    wait_until(lambda: not waiting.exists(), WAIT_SECONDS, why)
