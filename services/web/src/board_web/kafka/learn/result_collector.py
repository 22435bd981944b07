"""A background worker component that stores the result of a drill (failure experiment) as soon as its run has ended.

The supervisor keeps only its latest run. If the learner has closed the page, a drill from a shell would otherwise replace it.
"""

import logging
import threading
from datetime import timedelta

from servicekit.outbox.leadership import LeaderPeriodic
from servicekit.outbox.publishing import now
from servicekit.rest.problems import Unavailable

from board_web.kafka.learn import control, progress
from board_web.kafka.learn.models import UNFINISHED, Result

log = logging.getLogger(__name__)
POLL_SECONDS = 1.0
RUN_MAX = timedelta(hours=1)  # An older run is no longer followed. The pages still store its end, if they see it.


class ResultCollector(LeaderPeriodic):
    """Asks the supervisor about its latest run while a member waits for a result."""

    name = "lesson-results"

    def __init__(self) -> None:
        super().__init__(POLL_SECONDS)
        self._is_following = False

    def needs_polling(self) -> bool:
        return self._is_following

    def run_once(self, stop: threading.Event) -> None:
        self._is_following = Result.objects.filter(UNFINISHED, began_at__gt=now() - RUN_MAX).exists()
        if not self._is_following:
            return
        try:
            progress.record_end(control.latest())
        except Unavailable as error:  # The lessons' pages report this to the learner and in the log.
            log.debug("the supervisor does not answer: %s", error)
