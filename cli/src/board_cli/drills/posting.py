"""Simulated users who post continuously during a drill (failure experiment), and the delay until each post is visible."""

import threading
import time

from board_lessons.events import Event, Kind, Lane, Role

from board_cli.drills import labels, texts
from board_cli.drills.people import TITLE, People
from board_cli.drills.picture import Counter
from board_cli.drills.step_events import ARTICLE
from board_cli.running.clients.api import Board, NoResponse, Refused
from board_cli.waiting import wait_until

INTERVAL_SECONDS = 0.2


class Posting:
    """A context manager that runs a thread for each writer, and one that polls the read-view service for their posts.

    It polls the board's list, because a read by id would fall back to the article service and hide a stalled projection.
    """

    SUMMARY = texts.POSTS_MEANWHILE  # The message with which `Drill.settle` reports the counts.

    def __init__(self, people: People, interval_seconds: float = INTERVAL_SECONDS) -> None:
        self.taken = self.refused = 0  # The numbers of accepted posts, and of those that got an error or no response.
        self.shown = 0  # The number of posts that read-view lists.
        self.silence_seconds = 0.0  # The longest delay between writing a post and seeing it in the list.
        self.newest_shown = 0.0  # When the newest post that is shown was written, by time.monotonic().
        self._people, self._interval_seconds = people, interval_seconds
        self._waiting: dict[str, float] = {}  # Maps the id of each post that is not visible yet to the time of its writing.
        self._waits: list[tuple[float, float]] = []  # When each post that is shown was written, and how long it waited.
        self._lock = threading.Lock()
        self._stop, self._all_written = threading.Event(), threading.Event()
        self._writers = [threading.Thread(target=self._write, args=(user,), daemon=True) for user in people.ids]
        self._checker = threading.Thread(target=self._check_until_stopped, daemon=True)

    def __enter__(self) -> "Posting":
        for thread in (*self._writers, self._checker):
            thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()
        self._all_written.set()
        self._checker.join()

    @property
    def waiting(self) -> int:
        """The number of accepted posts that are not visible yet."""
        return len(self._waiting)

    def counters(self) -> list[Counter]:
        """Return the counts for the drill's timeline."""
        reader = Lane(Role.GROUP, "read-view")
        return [
            Counter(Event(ARTICLE, Kind.WRITE, labels.ACCEPTED), lambda: self.taken),
            Counter(Event(ARTICLE, Kind.FAILED, labels.REFUSED), lambda: self.refused),
            Counter(Event(reader, Kind.READ, labels.DELIVERED), lambda: self.shown, is_due=lambda: self.waiting > 0),
        ]

    def longest_wait(self, began: float, ended: float) -> float:
        """Return the longest delay until a post was visible, of the posts written between these times of time.monotonic()."""
        return max((seconds for written, seconds in self._waits if began <= written < ended), default=0.0)

    def stop(self) -> None:
        self._stop.set()
        for thread in self._writers:
            thread.join()

    def lost(self, timeout_seconds: float) -> int:
        """Stop writing, and wait for every post; returns how many are not shown in time."""
        self.stop()
        wait_until(lambda: not self._waiting, timeout_seconds, INTERVAL_SECONDS)
        return len(self._waiting)

    def wait_for_next(self, timeout_seconds: float) -> bool:
        """Wait until another post becomes visible. Return False on timeout."""
        shown = self.shown
        return wait_until(lambda: self.shown != shown, timeout_seconds, INTERVAL_SECONDS)

    def _write(self, writer_id: str) -> None:
        board = self._people.open()
        while not self._stop.wait(self._interval_seconds):
            began = time.monotonic()
            try:
                article = board.create_article(self._people.board_id, TITLE, "", writer_id)
            except (Refused, NoResponse):
                with self._lock:
                    self.refused += 1
            else:
                with self._lock:
                    self._waiting[str(article["id"])] = began
                    self.taken += 1
        board.close()

    def _check_until_stopped(self) -> None:
        board = self._people.open()
        while not self._all_written.wait(INTERVAL_SECONDS):
            self._check(board)
        board.close()

    def _check(self, board: Board) -> None:
        """Remove the posts that are visible by now from `_waiting`. Ids grow with time, and the list has the newest first."""
        with self._lock:
            waiting = dict(self._waiting)
        if not waiting:
            return
        oldest = min(map(int, waiting))
        try:
            for item in board.pages("read-view", "articles", board_id=self._people.board_id):
                if int(item["id"]) < oldest:
                    return
                written_at = waiting.get(item["id"])
                if written_at is not None:
                    delay = time.monotonic() - written_at
                    self._waits.append((written_at, delay))
                    self.silence_seconds = max(self.silence_seconds, delay)
                    self.newest_shown = max(self.newest_shown, written_at)
                    self.shown += 1
                    with self._lock:  # This comes last, because `lost` returns as soon as no post is waiting.
                        del self._waiting[item["id"]]
        except (Refused, NoResponse):
            return
