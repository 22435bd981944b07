"""Keeps the streams of `/live` and `/v1/changes` open for every reader, and compares what they deliver with the model.

An open stream changes what the services do, so the other checks see a board that is in use. Streams name posts and have no texts,
so their leaks are mostly ids.
"""

import json
import re
import socket
import threading
import time
from collections import Counter, defaultdict, deque
from collections.abc import Callable, Iterator
from contextlib import closing, suppress
from dataclasses import dataclass, field
from functools import partial
from http import HTTPStatus
from http.client import HTTPConnection, HTTPException, HTTPResponse
from typing import NamedTuple
from urllib.parse import urlsplit

from model.browser import Browser
from model.checks import GRACE_SECONDS, Checks, eventually, expect
from model.club import AUDIENCES, Board, Person, Post
from waiting import TIMEOUT_SECONDS

LIVE, CHANGES = PATHS = ("/live", "/v1/changes")
CALLERS = ("the guest", "members")


class Event(NamedTuple):
    """A server-sent event, with the monotonic time of its arrival."""

    fields: dict[str, str]
    received_at: float


class Change(NamedTuple):
    type: str
    article_id: str
    comment_id: str | None = None


class Stream:
    """One response with server-sent events, which a thread reads. Raises Difference if it is refused or ends before an event."""

    def __init__(self, url: str, path: str, headers: dict[str, str]) -> None:
        self.events: deque[Event] = deque()
        # Both streams send something at least every 20 seconds.
        self._connection = HTTPConnection(urlsplit(url).netloc, timeout=TIMEOUT_SECONDS)
        try:
            self._connection.request("GET", path, headers={"Accept": "text/event-stream", **headers})
            self._socket = self._connection.sock
            response = self._connection.getresponse()
            assert response.status < 500 or response.status == HTTPStatus.SERVICE_UNAVAILABLE, f"{path} gives {response.status}"
            expect(response.status == HTTPStatus.OK, f"{path} gives {response.status}")
            events = _events_in(response)
            first = next(events, None)
            expect(first, f"{path} ends before its first event")
        except BaseException:
            self._connection.close()
            raise
        self.events.append(first)
        self._thread = threading.Thread(target=self._read, args=(events,), daemon=True)
        self._thread.start()

    def _read(self, events: Iterator[Event]) -> None:
        for event in events:
            self.events.append(event)

    @property
    def is_open(self) -> bool:
        return self._thread.is_alive()

    def close(self) -> None:
        with suppress(OSError):  # The server may have closed it.
            self._socket.shutdown(socket.SHUT_RDWR)
        self._thread.join(TIMEOUT_SECONDS)
        self._connection.close()


def _events_in(response: HTTPResponse) -> Iterator[Event]:
    """Yield the complete events until the stream ends or breaks."""
    fields: dict[str, str] = {}
    with closing(response), suppress(OSError, HTTPException):
        for line in response:
            name, _, value = line.decode().rstrip("\n").partition(": ")
            if value:
                fields[name] = value
            elif fields and line == b"\n":
                yield Event(fields, time.monotonic())
                fields = {}


@dataclass
class Client:
    """One reader's use of one path, over any number of connections."""

    reader: Person
    path: str
    stream: Stream | None = None
    # The reader's session and role when that stream was opened.
    session: str = ""
    is_staff: bool = False
    last_event_id: str = ""
    # The reader's audiences at the last step, and until when the stream may still act on one that they have lost.
    audiences: set[str] = field(default_factory=set)
    former_role_until: float = 0.0
    # The changes that the stream has yet to name.
    owed: set[Change] = field(default_factory=set)
    # What it has named since the board's events last arrived. None after a start or a `reload`, when it may have missed any.
    named: set[Change] | None = None

    def note_role(self) -> None:
        audiences = set(filter(self.reader.belongs_to, AUDIENCES))
        if self.audiences - audiences:
            self.former_role_until = time.monotonic() + GRACE_SECONDS
        self.audiences = audiences

    def take(self, event: Event) -> None:
        self.last_event_id = event.fields.get("id", "")
        if event.fields.get("event") == "reload":
            self.owed, self.named = set(), None
        elif event.fields.get("event") == "change":
            data = json.loads(event.fields["data"])
            change = Change(*(data.get(name) for name in Change._fields))
            self.owed.discard(change)
            if self.named is not None:
                self.named.add(change)


@dataclass(frozen=True)
class State:
    """What the changes of a post are derived from. `comments` maps the ids of the shown ones to their contents."""

    title: str
    likes: frozenset[Person]
    comments: dict[str, str]
    is_listed: bool

    @classmethod
    def of(cls, post: Post) -> "State":
        comments = {comment.id: comment.content for comment in post.shown_comments}
        return cls(post.title, frozenset(post.likes), comments, not (post.is_hidden or post.is_deleted))


def _changes(post: Post, before: State | None, unlisted_ids: set[str]) -> Iterator[Change]:
    """Yield the changes that must be named. `unlisted_ids` are those of the texts that were hidden or deleted in between.

    Nobody is told what happens to a hidden text, or of a comment that arrives before its post.
    """
    now, was_always_listed = State.of(post), post.id not in unlisted_ids
    if before is None:
        if was_always_listed and not post.is_imported:
            yield Change("article.created", post.id)
    elif before.is_listed and not now.is_listed:
        yield Change("article.deleted" if post.is_deleted else "article.hidden", post.id)
    elif was_always_listed:
        of_post = {"updated": now.title != before.title, "liked": now.likes - before.likes, "unliked": before.likes - now.likes}
        yield from (Change(f"article.{verb}", post.id) for verb, has_happened in of_post.items() if has_happened)
        old, new = before.comments, now.comments
        edited = {comment_id for comment_id in old.keys() - unlisted_ids if old[comment_id] != new[comment_id]}
        for verb, ids in (("created", new.keys() - old.keys()), ("updated", edited), ("deleted", old.keys() - new.keys())):
            yield from (Change(f"comment.{verb}", post.id, comment_id) for comment_id in ids)


class Streams:
    def __init__(self, url: str, checks: Checks, browser_of: Callable[[Person], Browser]) -> None:
        self._url, self._checks, self._browser_of = url, checks, browser_of
        self._clients: dict[tuple[Person, str], Client] = {}
        # The posts when the events last arrived. Since then: the boards that each was on, and what was hidden or deleted.
        self._states: dict[Post, State] = {}
        self._boards: dict[Post, set[Board]] = defaultdict(set)
        self._unlisted_ids: set[str] = set()
        self._connections = self._required_changes = 0
        self._events_about_posts = Counter[tuple[str, str]]()  # By path and caller.

    def after_step(self) -> None:
        """Check what has arrived, and connect whoever has no stream and may have one."""
        club = self._checks.club
        self._note_places()
        for reader in club.readers:
            for path in PATHS:
                self._clients.setdefault((reader, path), Client(reader, path))
        for key, client in list(self._clients.items()):
            if client.reader in club.readers:
                eventually(partial(self._keep_open, client))
            else:
                self._disconnect(self._clients.pop(key))

    def _note_places(self) -> None:
        for post in self._checks.club.posts:
            self._boards[post].add(post.board)
            self._unlisted_ids.update(text.id for text in (post, *post.comments) if text.is_hidden or text.is_deleted)

    def _may_connect(self, client: Client) -> bool:
        """The session of somebody who is suspended or has left counts as a guest's, but their token is refused."""
        reader = client.reader
        return reader.belongs_to(self._checks.club.site) and (client.path == LIVE or reader.is_active or not reader.id)

    def _keep_open(self, client: Client) -> None:
        """A stream stays open after its reader has lost a right, because it is the server that must end it or filter it."""
        browser = self._browser_of(client.reader)
        client.note_role()
        # Whoever logs in again loads a new page. Whoever becomes staff needs a new token, although the old one stays valid.
        is_outdated = client.session != browser.session if client.path == LIVE else client.reader.is_staff and not client.is_staff
        if client.stream and (is_outdated or not client.stream.is_open):
            self._disconnect(client)
        self._check_arrivals(client)
        if not self._may_connect(client):
            client.owed, client.named = set(), None
        elif client.stream is None:
            resumption = {"Last-Event-ID": client.last_event_id} if client.last_event_id else {}
            client.stream = Stream(self._url, client.path, browser.credentials_for(client.path) | resumption)
            client.session, client.is_staff = browser.session, client.reader.is_staff
            self._connections += 1
            self._check_arrivals(client)

    def _disconnect(self, client: Client) -> None:
        if client.stream:
            client.stream.close()
            self._check_arrivals(client)
            client.stream = None

    def _check_arrivals(self, client: Client) -> None:
        checks, reader = self._checks, client.reader
        while client.stream and client.stream.events:
            client.take(event := client.stream.events.popleft())
            data = event.fields["data"]
            posts = [post for post in checks.club.posts if post.id in re.findall(r"\d{10,}", data)]
            self._events_about_posts[client.path, CALLERS[bool(reader.id)]] += bool(posts)
            visible = checks.lately_visible(reader, event.received_at)
            leaked = checks.markers_in(data) - visible
            if event.received_at > client.former_role_until:
                # Until a board's new audience takes effect, its former readers may also hear of new posts.
                on_closed_boards = [post for post in posts if visible.isdisjoint(board.name for board in self._boards[post])]
                leaked |= {post.id for post in on_closed_boards} - visible
            assert not leaked, f"the stream {client.path} shows {sorted(leaked)} to {reader.name}"
            member_id = json.loads(data).get("member", reader.id)
            assert member_id == reader.id, f"the stream {client.path} gives {reader.name} the badge of {member_id}"

    def events_have_arrived(self) -> None:
        """Work out what each stream of changes must name. Those of a moved post may have been filtered by either board."""
        club = self._checks.club
        changes = [
            (post.board, change)
            for post in club.posts
            if len(self._boards[post]) == 1
            for change in _changes(post, self._states.get(post), self._unlisted_ids)
        ]
        for client in self._clients.values():
            if client.path == CHANGES and client.stream and self._may_connect(client):
                if client.named is not None:
                    readable = {change for board, change in changes if club.may_read_board(client.reader, board)}
                    client.owed |= readable - client.named
                    self._required_changes += len(readable)
                client.named = set()
        self._states = {post: State.of(post) for post in club.posts}
        self._boards.clear()
        self._unlisted_ids.clear()
        self._note_places()

    def check_changes(self) -> None:
        """Wait until each stream of changes has named what it owes, or has told its reader to reload."""

        def check(client: Client) -> None:
            self._keep_open(client)
            expect(not client.owed, f"the stream {CHANGES} does not tell {client.reader.name} of {client.owed}")

        for client in self._clients.values():
            eventually(partial(check, client))

    def require_deliveries(self) -> None:
        silent = [(path, caller) for path in PATHS for caller in CALLERS if not self._events_about_posts[path, caller]]
        assert not silent, f"these streams have named no post: {silent}"
        assert self._required_changes, f"{CHANGES} never had to name a change"

    def close(self) -> None:
        for client in self._clients.values():
            if client.stream:
                client.stream.close()
        self._clients.clear()

    def summary(self) -> str:
        events = ", ".join(f"{path} for {caller} {count}" for (path, caller), count in sorted(self._events_about_posts.items()))
        return f"{self._connections} streams had to name {self._required_changes} changes. Their events about posts: {events}"
