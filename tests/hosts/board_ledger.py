"""Members who write to a board until its power is cut, and the ledger of what the board has acknowledged to them.

A write without an answer may or may not have happened, so the ledger keeps both states of its post. After the next start, the
article and comment services must have one of them, and every other part of the board must show the same one.
"""

import hashlib
import re
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from functools import partial
from http import HTTPStatus
from itertools import count
from random import Random
from typing import Any

import requests
from board_cli.services import SERVICES
from hosts.acknowledged import rows_at_cut
from hosts.visitors import COMMENTER, send_form
from mail_server import MailServer
from running_board import ANSWER_TIMEOUT_SECONDS, AUTHOR, EmbeddedBoard
from waiting import TIMEOUT_SECONDS, wait_until

PASSWORD = "outbox before broker"
WRITERS = 3
PAGE_SIZE_MAX = 100
# The board accepts 20 requests for a reset link in an hour from one address, and a test has up to two loads.
MEMBERS_PER_LOAD = 8
MEMBER_PAUSE_SECONDS_MAX = 0.5
UNANSWERED_PAUSE_SECONDS = 0.2
# Mail that a task had claimed at the cut waits for two minutes, and for ten more if it is to go with an interrupted one.
CLAIMED_MAIL_SECONDS = 900
COMMON_WORD = "heron"  # Every post has it, so one search finds them all.


@dataclass(frozen=True)
class Post:
    """The state of a post. One that is deleted or not yet written is None."""

    title: str
    is_hidden: bool = False
    is_liked: bool = False
    comments: frozenset[str] = frozenset()


@dataclass
class Entry:
    """A post in the ledger. It has two possible states from the start of a write until its answer."""

    word: str  # Only this post has it.
    id: str = ""
    possible: list[Post | None] = field(default_factory=lambda: [None])
    comment_ids: dict[str, str] = field(default_factory=dict)  # By their text.

    @contextmanager
    def becoming(self, post: Post | None) -> Iterator[None]:
        self.possible.append(post)
        yield
        self.possible = [post]


@dataclass
class Member:
    """Somebody who has signed up, with the Celery tasks that the board has promised them."""

    name: str
    browser: requests.Session
    awaits_mail: bool = False
    awaits_export: bool = False


def new_browser() -> requests.Session:
    browser = requests.Session()
    browser.headers["Connection"] = "close"  # Its connections would not survive the cut.
    return browser


class BoardLedger:
    """AUTHOR writes all posts, COMMENTER comments on them and likes them, and staff hide them."""

    def __init__(self, board: EmbeddedBoard, mail: MailServer) -> None:
        self._board, self._mail, self._web = board, mail, board.urls["web"]
        self._staff = {"Authorization": f"Bearer {board.staff_token()}"}
        account = {"name": "author", "password": PASSWORD}
        author = board.ask("web", "POST", "accounts", account).json()
        board.people[AUTHOR] = author["id"], author["token"]
        board.person(COMMENTER)
        self._browser = new_browser()
        send_form(self._browser, f"{self._web}/login", **account)
        self._entries: list[Entry] = []
        self._comment_words: list[str] = []  # Also of comments that are deleted or were never stored.
        self._members: list[Member] = []
        self._numbers = count()
        self._writes = 0
        self._is_subscribed = False
        self._interrupted: set[str] = set()  # The keys of mails.

    def subscribe(self) -> None:
        """Let the author get a mail about each comment."""
        send_form(self._browser, f"{self._web}/settings/email", email="author@example.org", password=PASSWORD)
        send_form(self._browser, f"{self._web}/settings/mail", frequency="at_once", language="en")
        wait_until(lambda: self._mails_with("/mail/confirm"), "the link that confirms the address")
        send_form(self._browser, self._web + re.findall(r"/mail/confirm\S+", "\n".join(self._mail.texts))[-1], redirects=False)
        self._is_subscribed = True

    def _new_word(self) -> str:
        return f"word{next(self._numbers):04}"

    # The load

    def write_until_cut(self, random: Random, writes: int, cut_power: Callable[[], None]) -> None:
        """Call `cut_power` in the middle of the load, after this many acknowledged writes and a member's requests."""
        is_cut, goal, members = threading.Event(), self._writes + writes, len(self._members)

        def has_written() -> bool:
            return self._writes >= goal and any(member.awaits_export for member in self._members[members:])

        with ThreadPoolExecutor(WRITERS + 1) as pool:
            # Each writer has its own posts, so that the ledger knows the order of a post's writes.
            shares = [self._entries[index::WRITERS] for index in range(WRITERS)]
            writers = [pool.submit(self._keep_writing, share, Random(random.random()), is_cut) for share in shares]
            joining = pool.submit(self._keep_joining, Random(random.random()), is_cut)
            try:
                wait_until(lambda: has_written() or any(writer.done() for writer in writers), f"{writes} writes")
                time.sleep(random.uniform(0, 0.2))
                cut_power()
            finally:
                is_cut.set()
                for future in (*writers, joining):
                    future.result()

    def _keep_writing(self, entries: list[Entry], random: Random, is_cut: threading.Event) -> None:
        while not is_cut.is_set():
            with _unless_unanswered():
                self._write(entries, random)
                self._writes += 1

    def _write(self, entries: list[Entry], random: Random) -> None:
        changeable = [entry for entry in entries if len(entry.possible) == 1 and _is_shown(entry.possible[0])]
        if len(changeable) < 2 or random.random() < 0.15:
            entry = Entry(self._new_word())
            entries.append(entry)
            self._entries.append(entry)
            with entry.becoming(Post(entry.word)):
                draft = {"board_id": "1", "title": entry.word, "content": f"{COMMON_WORD} {entry.word}"}
                entry.id = _body(self._board.call("article", "POST", "articles", draft))["id"]
        else:
            action = random.choice(["edit", "edit", "comment", "comment", "comment", "like", "delete", "delete", "hide"])
            self._change(random.choice(changeable), action)

    def _change(self, entry: Entry, action: str) -> None:
        (post,), word, path, call = entry.possible, self._new_word(), f"articles/{entry.id}", self._board.call
        if action == "edit":
            with entry.becoming(replace(post, title=word)):
                _body(call("article", "PATCH", path, {"title": word}))
        elif action == "comment":
            self._comment_words.append(word)
            with entry.becoming(replace(post, comments=post.comments | {word})):
                draft = {"article_id": entry.id, "content": word}
                entry.comment_ids[word] = _body(call("comment", "POST", "comments", draft, by=COMMENTER))["id"]
        elif action == "like":
            with entry.becoming(replace(post, is_liked=not post.is_liked)):
                _body(call("article", "DELETE" if post.is_liked else "PUT", f"{path}/likes/me", by=COMMENTER))
        elif action == "hide":
            with entry.becoming(replace(post, is_hidden=True)):
                _body(call("article", "PUT", f"{path}/hidden", {"reason": "rude"}, headers=self._staff))
        elif post.comments:
            oldest = min(post.comments)
            with entry.becoming(replace(post, comments=post.comments - {oldest})):
                _body(call("comment", "DELETE", f"comments/{entry.comment_ids[oldest]}", by=COMMENTER))
        else:
            with entry.becoming(None):
                _body(call("article", "DELETE", path))

    def _keep_joining(self, random: Random, is_cut: threading.Event) -> None:
        """New members sign up, and ask for a reset link and for an export of their data."""
        for _ in range(MEMBERS_PER_LOAD):
            member = Member(self._new_word(), new_browser())
            with _unless_unanswered():
                account = {"name": member.name, "password": PASSWORD, "email": f"{member.name}@example.org"}
                send_form(member.browser, f"{self._web}/signup", **account)
                self._members.append(member)
                send_form(member.browser, f"{self._web}/forgot", name_or_email=member.name)
                member.awaits_mail = True
                send_form(member.browser, f"{self._web}/settings/export")
                member.awaits_export = True
            if is_cut.wait(random.uniform(0, MEMBER_PAUSE_SECONDS_MAX)):
                return

    # The checks

    def check_origins(self) -> None:
        """Every post must be in a possible state, which is its only one from then on."""
        listed = {item["content"]: item["id"] for item in self._items("article", "articles", view="full")}
        for entry in self._entries:
            entry.id = entry.id or listed.get(f"{COMMON_WORD} {entry.word}", "")
            found = self._stored(entry) if entry.id else None
            assert found in entry.possible, f"{entry} is stored as {found}"
            entry.possible = [found]

    def _stored(self, entry: Entry) -> Post | None:
        response = self._board.call("article", "GET", f"articles/{entry.id}", by=AUTHOR)
        if response.status_code in (HTTPStatus.NOT_FOUND, HTTPStatus.GONE):
            return None
        article = _body(response)
        if article["is_emptied"]:  # The cut has kept the comment service from confirming that nobody has commented.
            return None
        comments = self._items("comment", "comments", by=AUTHOR, article_id=entry.id)
        comment_ids = {comment["content"]: comment["id"] for comment in comments if not comment["deleted"]}
        entry.comment_ids |= comment_ids
        return Post(article["title"], bool(article["hidden_reason"]), bool(article["like_count"]), frozenset(comment_ids))

    def check_views(self) -> None:
        """Wait until everything that is built from events shows what `check_origins` has found."""
        posts = {entry.id: post for entry in self._entries if (post := entry.possible[0])}
        shown = {post_id: post for post_id, post in posts.items() if _is_shown(post)}
        rows = {post_id: (post.title, int(post.is_liked), len(post.comments)) for post_id, post in shown.items()}
        comments = sorted((post_id, word) for post_id, post in shown.items() for word in post.comments)
        bell = [("comment", *comment) for comment in comments] + [("decision", post_id, "") for post_id in posts.keys() - shown]
        _wait_for("read-view", self._read_view, rows)
        _wait_for("the home list", lambda: {item["id"]: _row(item) for item in self._items("web", "home", board_id="1")}, rows)
        _wait_for("popular", self._popular, {post_id: row for post_id, row in rows.items() if any(row[1:])})
        _wait_for("the search for posts", self._found_posts, {post_id: post.title for post_id, post in shown.items()})
        _wait_for("the search for comments", self._found_comments, comments)
        _wait_for("the threads", self._threads, {post_id: (rows[post_id], post.comments) for post_id, post in shown.items()})
        _wait_for("the notifications", self._notifications, sorted(bell))
        _wait_for("the bell", self._bell, len(bell))

    def _items(self, service: str, path: str, **query: Any) -> list[Any]:
        items, cursor = [], ""
        while cursor is not None:
            page = _body(self._board.call(service, "GET", path, page_size=PAGE_SIZE_MAX, cursor=cursor, **query))
            items += page["items"]
            cursor = page["next_cursor"]
        return items

    def _read_view(self) -> object:
        # While it has no projection, read-view passes the article service's answer on.
        if self._board.ask("read-view", "GET", "articles", board_id="1").headers.get("X-Source") != "projection":
            return "no projection"
        return {item["id"]: _row(item) for item in self._items("read-view", "articles", board_id="1")}

    def _popular(self) -> object:
        items = _body(self._board.ask("popular", "GET", "popular", period="24h", limit=PAGE_SIZE_MAX))["items"]
        return {item["article_id"]: _row(item | item["totals"]) for item in items}

    def _found_posts(self) -> object:
        return {hit["article_id"]: hit["title"]["text"] for hit in self._items("search", "search", q=COMMON_WORD)}

    def _found_comments(self) -> object:
        return sorted(
            (hit["article_id"], word) for word in self._comment_words for hit in self._items("search", "search", q=word)
        )

    def _threads(self) -> object:
        """Return the threads that a guest can open."""
        threads = {}
        for post_id in [entry.id for entry in self._entries if entry.id]:
            response = self._board.ask("web", "GET", f"threads/{post_id}", page_size=PAGE_SIZE_MAX)
            if response.status_code not in (HTTPStatus.FORBIDDEN, HTTPStatus.NOT_FOUND, HTTPStatus.GONE):
                thread = _body(response)
                texts = {comment["content"] for comment in thread["comments"] or () if not comment["deleted"]}
                if not thread["article"]["is_emptied"]:
                    threads[post_id] = _row(thread["article"]), texts
        return threads

    def _notifications(self) -> object:
        items = self._items("notification", "notifications/all", by=AUTHOR)
        return sorted((item["kind"], item["article_id"], item["excerpt"] or "") for item in items)

    def _bell(self) -> object:
        page = self._browser.get(f"{self._web}/rules", timeout=ANSWER_TIMEOUT_SECONDS).text
        return int(re.findall(r"data-unseen[^>]*>(\d*)<", page)[0] or 0)

    def check_exports(self) -> None:
        for member in self._members:
            if member.awaits_export:
                _wait_for(f"the export of {member.name}", partial(self._exported_name, member), member.name)
                member.awaits_export = False  # The purge that follows deletes all exports.

    def _exported_name(self, member: Member) -> object:
        response = member.browser.get(f"{self._web}/settings/export/file", allow_redirects=False, timeout=ANSWER_TIMEOUT_SECONDS)
        return response.json()["account"]["name"] if response.status_code == HTTPStatus.OK else response.status_code

    def note_interrupted_mails(self) -> None:
        """Note the mails whose text the server may not have got. Call it between the cut and the next start."""
        database = self._board.layout.paths.database_file(SERVICES["web"])
        self._interrupted = {key for (key,) in rows_at_cut(database, "SELECT key FROM sent_mail WHERE NOT is_confirmed")}

    def check_mails(self) -> None:
        """Wait for every promised mail, except one that a cut has interrupted, which is not sent again (ADR 0115)."""
        keys = {word: self._mail_key(comment_id) for entry in self._entries for word, comment_id in entry.comment_ids.items()}
        # The key of a reset link cannot be derived from outside, so these are only counted.
        interrupted_links = len(self._interrupted - set(keys.values()))
        names = [member.name for member in self._members if member.awaits_mail]
        wait_until(lambda: len(self._not_mailed(names)) <= interrupted_links, f"the reset links of {names}")
        if self._is_subscribed:
            posts = [entry.possible[0] for entry in self._entries if _is_shown(entry.possible[0])]
            words = [word for post in posts for word in post.comments if keys[word] not in self._interrupted]
            _wait_for("no comment without a mail", lambda: self._not_mailed(words), [], CLAIMED_MAIL_SECONDS)

    def _mail_key(self, comment_id: str) -> str:
        """Return the key by which web records the author's mail about a comment (`board_web.forum.mail.mailer.key_of`)."""
        return hashlib.sha256(f"{self._board.person(AUTHOR)[0]} comment:{comment_id}".encode()).hexdigest()

    def _mails_with(self, word: str) -> int:
        return sum(word in text for text in self._mail.texts)

    def _not_mailed(self, words: list[str]) -> list[str]:
        return [word for word in words if not self._mails_with(word)]

    def check_no_mail_came_twice(self) -> None:
        words = [*self._comment_words, *(member.name for member in self._members)]
        assert [word for word in words if self._mails_with(word) > 1] == []


def _is_shown(post: Post | None) -> bool:
    return post is not None and not post.is_hidden


def _row(item: dict[str, Any]) -> tuple[str, int, int]:
    return item["title"], item["like_count"], item["comment_count"]


def _body(response: requests.Response) -> Any:
    response.raise_for_status()
    return response.json() if response.content else None


@contextmanager
def _unless_unanswered() -> Iterator[None]:
    """Leave the block if the board is down, or too slow to answer. Any other error is a failure."""
    try:
        yield
    except requests.HTTPError as error:
        if error.response.status_code not in (HTTPStatus.BAD_GATEWAY, HTTPStatus.SERVICE_UNAVAILABLE):
            error.add_note(error.response.text)
            raise
    except requests.RequestException:
        time.sleep(UNANSWERED_PAUSE_SECONDS)


def _wait_for(what: str, look: Callable[[], object], expected: object, seconds: float = TIMEOUT_SECONDS) -> None:
    """Like `wait_until`, but a failure shows both values."""
    found: object = "no answer"

    def is_right() -> bool:
        nonlocal found
        with _unless_unanswered():
            found = look()
        return found == expected

    try:
        wait_until(is_right, what, seconds)
    except AssertionError as failure:
        failure.add_note(f"expected: {expected}\nfound:    {found}")
        raise
