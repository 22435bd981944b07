"""A bound on what members do at the same time, which no single one can use up."""

import threading
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager

from board_web.pictures.refusals import NotTaken

RETRY_SECONDS = 5


class Slots:
    """`total` places, of which one member gets `each`. Nobody waits for one."""

    def __init__(self, *, total: int, each: int) -> None:
        self._total, self._each = total, each
        self._taken = Counter[int]()
        self._lock = threading.Lock()

    @contextmanager
    def take(self, user_id: int) -> Iterator[None]:
        """Raises NotTaken if the upload is refused."""
        with self._lock:
            if self._taken.total() >= self._total or self._taken[user_id] >= self._each:
                raise NotTaken("busy", RETRY_SECONDS)
            self._taken[user_id] += 1
        try:
            yield
        finally:
            with self._lock:
                self._taken -= Counter([user_id])
