"""Before a purge: the posts and comments of deleted accounts are deleted as well."""

from datetime import datetime

from servicekit.upkeep.erasing.waiting import wait_until

from board_web.accounts.models import Departure

WAIT_SECONDS = 300.0


def wait_for_departures(began: datetime) -> None:
    """Raises NotErased if the work cannot be finished."""
    unfinished = Departure.objects.filter(is_done=False)
    # Later departures are not waited for. Their times would not tell them apart after the clock was set back.
    waiting = unfinished.filter(user_id__in=list(unfinished.values_list("user_id", flat=True)))
    why = f"the posts of a deleted account were not removed within {WAIT_SECONDS:.0f} s; see the log of web's worker"
    wait_until(lambda: not waiting.exists(), WAIT_SECONDS, why)
