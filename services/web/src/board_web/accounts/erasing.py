"""A hook of `manage.py purge`, which erases deleted content from disk: first wait until deleted accounts' posts are deleted."""

from datetime import datetime

from servicekit.db.long_lists import long_list
from servicekit.upkeep.erasing.waiting import wait_until

from board_web.accounts.models import Departure

WAIT_SECONDS = 300.0


def wait_for_departures(began: datetime) -> None:
    """Wait for the worker to clean up after the accounts deleted so far. Raises NotErased after WAIT_SECONDS."""
    unfinished = Departure.objects.filter(is_done=False)  # A `Departure` is the record of a deleted account.
    # Wait only for the accounts deleted so far. They are listed by id and not by `began`, as the clock may have been set back.
    waiting = unfinished.filter(user_id__in=long_list(list(unfinished.values_list("user_id", flat=True))))
    why = f"the posts of a deleted account were not removed within {WAIT_SECONDS:.0f} s; see the log of web's worker"
    wait_until(lambda: not waiting.exists(), WAIT_SECONDS, why)
