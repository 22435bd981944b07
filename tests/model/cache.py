"""Compares the responses of the gateway's cache with those that bypass it (ADR 0203). It needs no expected values.

An entry lives for only a second. So a few routes are read just before a write, and compared right after it and again after its
step. An entry that the write has wrongly left in the cache is then a hit that differs.
"""

import re
import time
from collections import Counter, deque
from collections.abc import Callable, Iterator, Set
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import datetime, timedelta
from http import HTTPStatus
from itertools import cycle
from os.path import commonprefix
from random import Random
from zoneinfo import ZoneInfo

from board_rules.reading.lag import BEHIND_MS
from cached_responses import BYPASS, ENTRY_SECONDS, check_headers, is_hit, part_in_feed
from model.browser import Browser, Connections, Response
from model.checks import GRACE_SECONDS, TEXT_KINDS
from model.club import MARKER, ZONES, Club, Person, Post, kind_of
from model.routes import Visit
from running_board import EmbeddedBoard
from servicekit.outbox.waking import QUIET_SECONDS
from waiting import wait_until

# Only the entries of this route outlive a step.
LONG_LIVED = "/read-view/v1/articles/{article_id}"
# It is cached only for those who may read every board.
OF_WRITER = "/read-view/v1/writers/{writer_id}/articles"
OF_ONE_POST = ("/v1/articles/{article_id}", LONG_LIVED, "/v1/comments?article_id={article_id}", "/v1/threads/{article_id}")
LISTS = ("/read-view/v1/articles", OF_WRITER, "/v1/popular", "/v1/home")
PAGES = ("/a/{article_id}", "/", "/b/{slug}", "/popular")
FEEDS = ("/feed.atom", "/b/{slug}.atom", "/popular.atom", "/sitemap.xml", "/sitemap-newest.xml")
ROUTES = (*OF_ONE_POST, *LISTS, *PAGES, *FEEDS)
OF_WEB = {"/v1/threads/{article_id}", "/v1/home", *PAGES, *FEEDS}
OF_TODAY = {"/v1/popular", "/v1/home", "/popular.atom"}
HEADERS = ("Content-Type", "Content-Language", "Content-Security-Policy", "Cache-Control", "Vary", "Location", "X-Version")
OLD_READS_KEPT, OLD_READS_COMPARED = 30, 3
CONTEXT_CHARACTERS = 200
GUEST = "a guest"
# In these steps a worker writes. Nobody waits for its response, so a reader may see its commit before the feed has the change.
WITH_BACKGROUND_WRITES = {"suspend", "delete_account", "import_thread", "claim_import", "give_import"}
# A writer logs this when Valkey has missed its short timeout, as on a loaded machine or after a kill.
LOST_NOTE = "the notes about changes are not available"
# Each response has new values of these: a form's CSRF token and idempotency key, and a problem's correlation id.
ONE_TIME_VALUE = re.compile(r'name="(csrfmiddlewaretoken|key)" value="[\w-]+"|"correlation_id": ?"[\w-]+"')
ID_OR_COUNT = re.compile(r'\d{10,}|data-count="(?:like|comment)_count">\d+')


@dataclass(frozen=True)
class Read:
    """A request that is made with and without the cache."""

    route: str
    path: str
    caller: str
    browser: Browser

    def send(self, **headers: str) -> Response:
        # A feed reader has a token and no session.
        if self.route in FEEDS and self.browser.token:
            return Browser(self.browser.connections).read(
                "web", self.path, Authorization=f"Bearer {self.browser.token}", **headers
            )
        return self.browser.read("web", self.path, **headers)

    @property
    def can_hit(self) -> bool:
        """For members, web caches only the parts that they share of its own responses."""
        return not (self.browser.token and self.route in OF_WEB)

    def __str__(self) -> str:
        return f"{self.path} for {self.caller}"


def _whole(response: Response) -> object:
    headers = [response.headers.get(name) for name in HEADERS]
    return response.status, headers, ONE_TIME_VALUE.sub("", response.text)


def _part_in_feed(response: Response) -> object:
    """Return what must never be stale. Of a page or a feed, that is its texts, its ids, and the numbers of likes and comments."""
    if response.status != HTTPStatus.OK:
        return response.status
    if response.headers["Content-Type"] == "application/json":
        return part_in_feed(response.json())
    texts = [marker for marker in MARKER.findall(response.text) if kind_of(marker) in TEXT_KINDS]
    without_pictures = re.sub(r"<img\b[^>]*>", "", ONE_TIME_VALUE.sub("", response.text))
    return texts, ID_OR_COUNT.findall(without_pictures)


class CacheChecks:
    def __init__(
        self,
        board: EmbeddedBoard,
        connections: Connections,
        browser_of: Callable[[Person], Browser],
        seed: int,
        once_in: Set[str] | None,
    ) -> None:
        """With `once_in`, only the first write of these kinds of step is checked. Without it, every write is."""
        self._board, self._connections, self._browser_of = board, connections, browser_of
        self._sample = Random(f"cache {seed}")
        self._unchecked_steps = None if once_in is None else set(once_in)
        self._turns = [cycle(routes) for routes in (OF_ONE_POST, LISTS, PAGES + FEEDS)]
        self._step = ""
        self._reads_of_step: list[Read] = []
        self._old_reads: deque[Read] = deque(maxlen=OLD_READS_KEPT)
        self._has_background_writes = self._may_lag = False
        self._lost_notes, self._notes_resume_at = 0, 0.0
        self._new_zone_until = 0.0
        self._seconds = 0.0
        # The token that was last replaced by a new one. Mostly it has been revoked.
        self.former_token = ""
        self.hits = Counter[str]()  # The compared ones, by route.

    def before_step(self, name: str) -> None:
        if "change_name_and_zone" in (self._step, name):
            self._new_zone_until = time.monotonic() + GRACE_SECONDS
        self._step, self._has_background_writes = name, name in WITH_BACKGROUND_WRITES
        self._may_lag |= name == "kill"

    def events_have_arrived(self) -> None:
        self._may_lag = False

    @contextmanager
    def around_write(self, club: Club, writer: Person, request: str) -> Iterator[None]:
        """Fill the cache before the block, and compare after it. `request` has the ids and names that the write concerns."""
        if not (club.living_posts and self._is_due()):
            yield
            return
        words = set(re.findall(r"\w+", request))
        named_posts = [text.post for text in club.texts() if text.id in words]
        post = self._sample.choice(named_posts or club.living_posts)
        # A worker deletes the empty post of somebody who has left, after its last comment.
        self._has_background_writes |= post.writer.has_left
        named_people = [person for person in club.people if words & {person.name, person.id}]
        callers = self._callers(club, post, [writer, *named_people])
        reads = [read for turn in self._turns for read in self._reads(next(turn), Visit(club, writer, post), callers)]
        # The entries that are compared first are filled last, so that they are the least likely to have expired.
        for read in reversed(reads):
            read.send()
        yield
        for read in reads:
            self._compare(read)
        self._reads_of_step += reads

    def after_step(self) -> None:
        """Compare again, because the projections have moved meanwhile. Add a few entries of earlier steps."""
        if not self._reads_of_step:
            return
        old_reads = self._sample.sample(self._old_reads, min(OLD_READS_COMPARED, len(self._old_reads)))
        for read in (*self._reads_of_step, *old_reads):
            self._compare(read)
        self._old_reads.extend(read for read in self._reads_of_step if read.route == LONG_LIVED)
        self._reads_of_step.clear()

    def summary(self) -> str:
        hits = ", ".join(f"{route} {self.hits[route]}" for route in ROUTES)
        return f"{self._seconds:.0f} s in comparisons with the cache, whose hits were: {hits}"

    @property
    def routes_without_hit(self) -> list[str]:
        return [route for route in ROUTES if not self.hits[route]]

    def require_hits(self, visit: Visit) -> None:
        """Compare until each route has had a hit. The visit's reader must be staff, and guests must be able to read its post."""
        staff, guest = (visit.reader.name, self._browser_of(visit.reader)), (GUEST, Browser(self._connections))

        def has_all_hits() -> bool:
            for route in self.routes_without_hit:
                caller = staff if route == OF_WRITER else guest
                self._compare(Read(route, visit.address(f"web {route}"), *caller))
            return not self.routes_without_hit

        try:
            wait_until(has_all_hits, "a hit of the cache on each route")
        except AssertionError as error:
            error.add_note(f"No hit was compared on {self.routes_without_hit}.")
            raise

    def _is_due(self) -> bool:
        if self._unchecked_steps is None:
            return True
        is_due = self._step in self._unchecked_steps
        self._unchecked_steps.discard(self._step)
        return is_due

    def _callers(self, club: Club, post: Post, involved: list[Person]) -> dict[str, Browser]:
        """Return a browser of each kind of caller that the club has, by name."""
        active = [person for person in club.people if person.is_active]
        kinds = [
            [person for person in active if person is post.writer],
            [person for person in active if person in post.likes],
            [person for person in active if person.blocked],
            [person for person in active if person.is_staff],
            [person for person in active if not (person.is_staff or person is post.writer or person in post.likes)],
            [person for person in club.people if not person.is_active],
        ]
        people = [*involved, *(self._sample.choice(kind) for kind in kinds if kind)]
        callers = [(person.name, self._browser_of(person)) for person in people if person.id]
        callers.append((GUEST, Browser(self._connections)))
        if self.former_token:
            callers.append(("a former token", Browser(self._connections, self.former_token)))
        # The first caller's response is the one that the others get, if it is wrongly shared.
        self._sample.shuffle(callers)
        return dict(callers)

    def _reads(self, route: str, visit: Visit, callers: dict[str, Browser]) -> list[Read]:
        """A page takes long to render, so besides the guest only one caller reads it."""
        names = list(callers)
        if route in PAGES + FEEDS:
            names = list(dict.fromkeys((names[0], GUEST)))
        return [Read(route, visit.address(f"web {route}"), name, callers[name]) for name in names]

    def _compare(self, read: Read) -> None:
        """A miss fills the cache, so the new entry is compared too."""
        began = time.monotonic()
        before = read.send(**BYPASS)
        assert not is_hit(before.headers), f"{read} is a hit in spite of {BYPASS}"
        cached = read.send()
        is_equal = self._judge(read, before, cached)
        if is_equal and cached.status == HTTPStatus.OK and read.can_hit and not is_hit(cached.headers):
            self._judge(read, before, read.send())
        self._seconds += time.monotonic() - began

    def _judge(self, read: Read, before: Response, cached: Response) -> bool:
        """Return whether the two are equal. If not, a second bypass tells whether the board itself has changed meanwhile."""
        check_headers(cached.headers, str(read))
        if _whole(cached) == _whole(before):
            self.hits[read.route] += is_hit(cached.headers)
            return True
        # A miss is the response of one of the service's processes, which learn of a new policy one after another.
        if read.can_hit and not is_hit(cached.headers):
            return False
        after = read.send(**BYPASS)
        if _part_in_feed(before) == _part_in_feed(after) != _part_in_feed(cached):
            has_new_day = read.route in OF_TODAY and self._day_may_be_new()
            may_be_late = after.status != HTTPStatus.UNAUTHORIZED and (has_new_day or self._feed_may_be_late())
            assert may_be_late, _difference(read, cached, after, _part_in_feed)
        if _whole(before) == _whole(after):
            self._require_expiry(read, cached)
        return False

    def _require_expiry(self, read: Read, stale: Response) -> None:
        """What the feed does not have may be stale, but for only a second."""
        time.sleep(ENTRY_SECONDS)
        before, cached, after = read.send(**BYPASS), read.send(), read.send(**BYPASS)
        is_still_stale = _whole(before) == _whole(after) != _whole(cached) == _whole(stale)
        assert not is_still_stale, f"after a second, {_difference(read, cached, after, _whole)}"

    def _day_may_be_new(self) -> bool:
        """No event says that the site's day has changed, at midnight or with its zone."""
        times = [datetime.now(ZoneInfo(zone)) for zone in ZONES]
        is_midnight = any(now.date() != (now - timedelta(seconds=GRACE_SECONDS)).date() for now in times)
        return is_midnight or time.monotonic() < self._new_zone_until

    def _feed_may_be_late(self) -> bool:
        """Return whether a service may show a change that the feed does not have yet."""
        logs = self._board.layout.paths.log_directory.glob("*.log")
        known_losses, self._lost_notes = self._lost_notes, sum(log.read_text(errors="replace").count(LOST_NOTE) for log in logs)
        if self._lost_notes != known_losses:  # The writer's circuit breaker then drops the next notes too.
            self._notes_resume_at = time.monotonic() + QUIET_SECONDS
        # A projection that lags has its results confirmed by their owners.
        listed = Browser(self._connections).read("read-view", "/v1/articles")
        self._may_lag |= int(listed.headers.get("X-Projection-Lag-Ms", 0)) > BEHIND_MS
        return self._has_background_writes or self._may_lag or time.monotonic() < self._notes_resume_at


def _difference(read: Read, cached: Response, bypassed: Response, part_of: Callable[[Response], object]) -> str:
    """Describe the two responses from a little before the place where they begin to differ."""
    texts = str(part_of(cached)), str(part_of(bypassed))
    start = max(0, len(commonprefix(texts)) - CONTEXT_CHARACTERS)  # noqa: RUF071 - they are no paths
    with_cache, without = (text[start : start + 2 * CONTEXT_CHARACTERS] for text in texts)
    kind = "hit" if is_hit(cached.headers) else "miss"
    return f"the cache differs on {read}:\n  {kind}:   {with_cache}\n  bypass: {without}"
