"""`./board load`: send mixed reads and writes at a steady rate, and record each write in a ledger file for `./board verify`.

The ledger has every write that got a 2xx (a "promise"), even after Ctrl-C. Each thread owns the articles it wrote, so the ledger
has each article's writes in order. For a sample of the writes, the command measures how long the service read-view takes to show
the change in its projection, the read model that it builds from Kafka events. `Board` is the client of the REST API.
"""

import argparse
import random
import signal
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass, field, replace

import requests
from rich.progress import Progress, TextColumn, TimeElapsedColumn

from board_cli.deployment.layout import Layout
from board_cli.deployment.state import require_running
from board_cli.errors import CliError
from board_cli.installation import PROGRAM
from board_cli.running.clients.api import Board, Json, NoResponse, Refused
from board_cli.running.clients.people import ensure_board, log_in
from board_cli.sample.ledger import Entry, Ledger
from board_cli.terminal import Terminal, working
from board_cli.waiting import attempts

THREADS = 8
ARTICLES_PER_THREAD_MAX = 200
_ERROR_TEXTS_MAX, _ERROR_TEXT_CHARS_MAX = 20, 160
SAMPLE_SHARE = 0.2  # The fraction of the writes whose delay is measured.
VIEW_POLL_SECONDS = 0.01
SERVER_ERROR = 500
REACHED_SHARE = 0.9  # A message is shown if the load reaches less than this fraction of the intended rate.
VIEW_TIMEOUT_SECONDS = 60.0
MINUTES_TO_END = 10  # How long tokens outlast the load, which still waits for its last writes to appear.
BOARD = ("load", "부하 시험", "Load test")  # Slug and names of a message board for the load, so that the others stay readable.
PAGE_SIZE = "100"
# The users who write, one for each thread, and those who like.
WRITERS = tuple(f"load-{number}" for number in range(THREADS))
LIKERS = tuple(f"reader-{number}" for number in range(40))
# (action, weight): three reads for two writes. Each action is a method of `Worker`, such as `_read`.
ACTIONS = (
    ("read", 35), ("list", 15), ("popular", 10),
    ("create", 10), ("update", 6), ("like", 12), ("unlike", 3), ("comment", 7), ("uncomment", 1), ("delete", 1),
)  # fmt: skip


@dataclass
class Metrics:
    """Counters that all threads share."""

    requests: int = 0
    reads: int = 0
    writes: int = 0
    refused: int = 0  # Responses with an error status.
    unanswered: int = 0
    unseen: int = 0  # Sampled writes that the projection never showed.
    delays_ms: list[float] = field(default_factory=list)
    errors: dict[str, int] = field(default_factory=dict)
    lock: threading.Lock = field(default_factory=threading.Lock)

    def error(self, kind: str, text: str) -> None:
        """Increment the counter named `kind`, and count the error's text for the summary."""
        with self.lock:
            setattr(self, kind, getattr(self, kind) + 1)
            key = text[:_ERROR_TEXT_CHARS_MAX]
            if key in self.errors or len(self.errors) < _ERROR_TEXTS_MAX:
                self.errors[key] = self.errors.get(key, 0) + 1


@dataclass
class Article:
    """An article that this thread wrote, with its expected state."""

    article_id: str
    version: int
    likes: set[str] = field(default_factory=set)
    comments: list[str] = field(default_factory=list)
    certain: bool = True  # False after a write without a response: the counts are then unknown, and no delay is measured.


def run(arguments: argparse.Namespace) -> int:
    layout, _ = require_running(arguments.data)
    terminal = Terminal()
    metrics = Metrics()
    stop, hurry = threading.Event(), threading.Event()  # `stop` ends the requests; `hurry` also ends the delay measurements.
    if arguments.no_wait:
        hurry.set()

    def end_now(number: int, frame: object) -> None:
        stop.set()
        hurry.set()

    for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
        signal.signal(number, end_now)
    seed = arguments.seed if arguments.seed is not None else time.time_ns() % 1_000_000
    with working("logging in the writers and readers"):
        tokens = log_in(layout, *WRITERS, *LIKERS, sample=True, minutes=int(arguments.seconds / 60) + MINUTES_TO_END)
        place = Place(layout, ensure_board(layout, *BOARD), tokens)
    try:
        ledger = Ledger(layout.paths.ledger_directory / f"{time.strftime('%Y%m%d-%H%M%S')}-{seed}.jsonl")
    except OSError as error:
        raise CliError(f"the ledger cannot be written: {error}") from error
    workers = [
        Worker(place, metrics, ledger, stop, hurry, seed=f"{seed}-{number}", rate=arguments.rate / THREADS, number=number)
        for number in range(THREADS)
    ]
    threads = [threading.Thread(target=worker.run, daemon=True) for worker in workers]
    began = time.monotonic()
    for thread in threads:
        thread.start()
    _watch(terminal, arguments.seconds, metrics, stop)
    seconds = time.monotonic() - began
    stop.set()
    with working("waiting until read-view shows the last writes"):
        for thread in threads:
            thread.join()
    _print(terminal, metrics, ledger, seconds, arguments.rate)
    try:
        ledger.close()
    except OSError as error:
        raise CliError(
            f"the ledger could not be written: {error}; it lacks the last writes, so remove {ledger.path} before {PROGRAM} verify"
        ) from error
    return 0 if metrics.refused == 0 and metrics.unseen == 0 else 1


def _watch(terminal: Terminal, seconds: float, metrics: Metrics, stop: threading.Event) -> None:
    columns = (*Progress.get_default_columns(), TimeElapsedColumn(), TextColumn("{task.fields[counts]}"))
    with terminal.progress(*columns) as progress:
        task = progress.add_task("load", total=seconds, counts="")
        began = time.monotonic()
        while (elapsed_seconds := time.monotonic() - began) < seconds and not stop.is_set():
            # Not `stop.wait`: the signal handler runs in this thread, and its `stop.set` would deadlock on the event's lock.
            time.sleep(0.2)
            counts = f"{metrics.requests} requests, {metrics.refused + metrics.unanswered} errors"
            progress.update(task, completed=elapsed_seconds, counts=counts)


@dataclass(frozen=True)
class Place:
    """The target of the load: the running board, the id of the message board to write to, and the users' tokens."""

    layout: Layout
    board_id: str
    tokens: dict[str, str]

    def open(self) -> Board:
        return Board.of(self.layout, self.tokens)


class Worker:
    """One thread of the load: paced requests, chosen by weight."""

    def __init__(
        self,
        place: Place,
        figures: Metrics,
        ledger: Ledger,
        stop: threading.Event,
        hurry: threading.Event,
        *,
        seed: str,
        rate: float,
        number: int = 0,
    ) -> None:
        self.board = place.open()
        self.board_id = place.board_id
        self.user_ids = list(place.tokens)
        self.writer_id = self.user_ids[number]
        self.metrics = figures
        self.ledger = ledger
        self.stop = stop
        self.hurry = hurry  # When this is set, the worker no longer waits for its writes to appear.
        self.rng = random.Random(seed)
        self.interval_seconds = 1.0 / rate
        self.articles: list[Article] = []

    def run(self) -> None:
        names, weights = zip(*ACTIONS, strict=True)
        due = time.monotonic() + self.rng.random() * self.interval_seconds
        while not self.stop.wait(max(0.0, due - time.monotonic())):
            # A late thread skips the requests that it has missed: the rate is a goal, and the actual one is printed.
            due = max(due + self.interval_seconds, time.monotonic() - self.interval_seconds)
            action = self.rng.choices(names, weights)[0] if self.articles else "create"
            self._do(action)

    def _do(self, action: str) -> None:
        with self.metrics.lock:
            self.metrics.requests += 1
        try:
            getattr(self, f"_{action}")()
        except Refused as refusal:
            self.metrics.error("refused", str(refusal))
        except NoResponse as error:
            self.metrics.error("unanswered", str(error).split("?")[0])
        except OSError:  # The ledger has failed, and raises the error again when it is closed.
            self.stop.set()
            self.hurry.set()

    def _read(self) -> None:
        self.board.find("read-view", f"articles/{self.rng.choice(self.articles).article_id}")
        self.metrics.reads += 1

    def _list(self) -> None:
        self.board.call("read-view", "GET", "articles", board_id=self.board_id)
        self.metrics.reads += 1

    def _popular(self) -> None:
        self.board.call("popular", "GET", "popular")
        self.metrics.reads += 1

    def _create(self) -> None:
        number = self.rng.randint(1, 10**9)
        # Without a response there is no id to record. The article may exist, but the write was not acknowledged.
        saved = self.board.create_article(self.board_id, f"글 {number} post", f"부하 시험 load {number}", self.writer_id)
        article = Article(saved["id"], int(saved["version"]))
        self._acknowledged(Entry("create", article.article_id, version=article.version, writer_id=self.writer_id))
        if len(self.articles) < ARTICLES_PER_THREAD_MAX:
            self.articles.append(article)
        self._sample(article, lambda view: int(view["version"]) >= article.version, lambda: self._find_in_list(article))

    def _update(self) -> None:
        article = self.rng.choice(self.articles)
        changes = {"title": f"고친 글 {self.rng.randint(1, 10**9)} edited"}
        entry = Entry("update", article.article_id)
        saved = self._write(article, entry, lambda: self.board.update_article(article.article_id, changes, self.writer_id))
        article.version = int(saved["version"])
        self._acknowledged(Entry("update", article.article_id, version=article.version, writer_id=self.writer_id))
        self._sample(article, lambda view: int(view["version"]) >= article.version)

    def _delete(self) -> None:
        article = self.articles.pop(self.rng.randrange(len(self.articles)))
        self._write(
            article, Entry("delete", article.article_id), lambda: self.board.delete_article(article.article_id, self.writer_id)
        )
        self._acknowledged(Entry("delete", article.article_id))

    def _like(self) -> None:
        article = self.rng.choice(self.articles)
        user_id = self.rng.choice(self.user_ids)
        entry = Entry("like", article.article_id, user_id=user_id)
        self._write(article, entry, lambda: self.board.like(article.article_id, user_id, liked=True))
        article.likes.add(user_id)
        self._acknowledged(entry)
        self._sample(article, lambda view: int(view["like_count"]) == len(article.likes))

    def _unlike(self) -> None:
        article = self.rng.choice(self.articles)
        if not article.likes:
            return
        user_id = self.rng.choice(sorted(article.likes))
        entry = Entry("unlike", article.article_id, user_id=user_id)
        self._write(article, entry, lambda: self.board.like(article.article_id, user_id, liked=False))
        article.likes.discard(user_id)
        self._acknowledged(entry)

    def _comment(self) -> None:
        article = self.rng.choice(self.articles)
        saved = self._write(
            article, None, lambda: self.board.create_comment(article.article_id, f"댓글 {self.rng.random():.6f}", self.writer_id)
        )
        article.comments.append(saved["id"])
        self._acknowledged(Entry("comment", article.article_id, comment_id=saved["id"], writer_id=self.writer_id))
        self._sample(article, lambda view: int(view["comment_count"]) == len(article.comments))

    def _uncomment(self) -> None:
        article = self.rng.choice(self.articles)
        if not article.comments:
            return
        comment_id = article.comments.pop()
        entry = Entry("uncomment", article.article_id, comment_id=comment_id)
        self._write(article, entry, lambda: self.board.delete_comment(comment_id, self.writer_id))
        self._acknowledged(entry)

    def _write(self, article: Article, entry: Entry | None, send: Callable[[], Json | None]) -> Json:
        """Send a write. After a timeout or a 5xx, its effect is unknown, so it is recorded as uncertain."""
        if entry is not None:  # None for a new comment, which has no id to record until the response arrives.
            self.ledger.sent(entry)
        try:
            return send() or {}
        except (NoResponse, Refused) as error:
            no_effect = isinstance(error, Refused) and error.status < SERVER_ERROR
            article.certain = article.certain and no_effect
            if entry is not None:
                if no_effect:
                    self.ledger.refused(entry)
                else:
                    self.ledger.add(replace(entry, certain=False))
            raise

    def _acknowledged(self, entry: Entry) -> None:
        self.ledger.add(entry)
        with self.metrics.lock:
            self.metrics.writes += 1

    def _find_in_list(self, article: Article) -> Json | None:
        """Find a new article in its board's list, which only events fill. A read by id would fall back to the article service."""
        page = _projected(self.board.call("read-view", "GET", "articles", board_id=self.board_id, page_size=PAGE_SIZE))
        return next((item for item in page.get("items", []) if item["id"] == article.article_id), None)

    def _read_by_id(self, article: Article) -> Json | None:
        response = self.board.find("read-view", f"articles/{article.article_id}")
        return _projected(response) if response is not None else None

    def _sample(self, article: Article, shown: Callable[[Json], bool], read: Callable[[], Json | None] | None = None) -> None:
        """For a random sample of the writes, poll `read` (default: by id) until `shown` accepts it; record the delay."""
        if not article.certain or self.rng.random() >= SAMPLE_SHARE:
            return
        began = time.monotonic()
        for _ in attempts(VIEW_TIMEOUT_SECONDS, VIEW_POLL_SECONDS):
            if self.hurry.is_set():
                return
            try:
                view = read() if read is not None else self._read_by_id(article)
            except (NoResponse, Refused):
                view = None
            if view and shown(view):
                with self.metrics.lock:
                    self.metrics.delays_ms.append((time.monotonic() - began) * 1000)
                return
        self.metrics.error(
            "unseen", f"article {article.article_id} was not shown by the projection in {VIEW_TIMEOUT_SECONDS:.0f} s"
        )


def _projected(response: requests.Response) -> Json:
    """Return the body if read-view served it from the projection, and {} if it fell back to the article service."""
    return dict(response.json()) if response.headers.get("X-Source") == "projection" else {}


def _print(terminal: Terminal, metrics: Metrics, ledger: Ledger, seconds: float, aim: float) -> None:
    terminal.say(
        f"{metrics.requests} requests in {seconds:.1f} s ({metrics.requests / seconds:.1f}/s): {metrics.reads} reads, "
        f"{metrics.writes} writes, {metrics.refused} refused, {metrics.unanswered} without an answer, {metrics.unseen} never seen"
    )
    if metrics.requests / seconds < aim * REACHED_SHARE:
        terminal.say(f"the rate of {aim:g}/s was not reached: {THREADS} threads send one request after the other")
    delays = sorted(metrics.delays_ms)
    if delays:
        p50, p99 = delays[len(delays) // 2], delays[min(len(delays) - 1, int(len(delays) * 0.99))]
        terminal.say(f"event to view: p50 {p50:.0f} ms, p99 {p99:.0f} ms over {len(delays)} samples")
    for text, count in sorted(metrics.errors.items(), key=lambda item: -item[1]):  # The most frequent first.
        terminal.say(f"  {count} x {text}")
    terminal.say(f"{ledger.count} promises in the ledger {ledger.path}")
