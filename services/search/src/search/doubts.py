"""Ends the doubt of an index that has started over, and whose results are confirmed meanwhile (ADR 0048).

The log that it reads again may have lost deletions which the former index knew. `servicekit.outbox.log_checks` asks the article
and comment services about that.
"""

import logging
import threading

from board_events import article, comment
from django.conf import settings
from servicekit.consuming.positions import DependencyDown
from servicekit.outbox import log_checks
from servicekit.projections.worker import is_read
from servicekit.worker.periodic import Periodic

from search.positions import IndexPositions
from search.tables import LIVE, TOPICS

log = logging.getLogger(__name__)
INTERVAL_SECONDS = 2.0


class DoubtWatch(Periodic):
    """The component of the worker that has the index trusted again, once it has read a log that is known to be complete."""

    name = "doubt about the log"

    def __init__(self) -> None:
        super().__init__(INTERVAL_SECONDS, errors=(DependencyDown,))
        self._store = IndexPositions(LIVE)

    def run_once(self, stop: threading.Event) -> None:
        doubt = self._store.doubt()
        if not doubt or log_checks.ask((article.SOURCE, comment.SOURCE), doubt):
            return
        if is_read(settings.KAFKA_BOOTSTRAP_SERVERS, TOPICS, self._store):  # A repair's events precede the answer.
            self._store.end_doubt(doubt)
            log.info("the log is complete, and the index has read it")

    def on_error(self, error: Exception) -> None:
        log.debug("the doubt was not checked: %s", error)  # The consumer already reports outages.
