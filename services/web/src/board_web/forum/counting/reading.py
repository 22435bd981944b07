"""Records views of posts in Valkey from a background thread, so that no page waits. A full queue drops views."""

import logging
import queue
import re
import threading
import time
from typing import NamedTuple

from django.http import HttpRequest
from django.utils.crypto import salted_hmac
from redis import Redis
from servicekit.runtime.valkey_errors import is_outage

from board_web.base.networks import network_of
from board_web.forum.counting import valkey

log = logging.getLogger(__name__)
QUEUE_MAX = 1000
BACKOFF_SECONDS = 2.0  # How long counting pauses in an outage of Valkey.
WARNING_SECONDS = 60.0  # A full queue is logged at most this often.
BOT = re.compile(r"bot\b|crawl|spider|slurp", re.IGNORECASE)  # Matches the User-Agent of crawlers.
# A phone's model may match too, as CUBOT X30, M bot 60 and Spider 8 do. It follows the Android version and perhaps a locale.
# A crawler that poses as a phone names itself elsewhere. Apps also repeat the maker, in places of their own.
_PHONE_MODEL = re.compile(
    r"Android[ \d.]{0,12};(?: ?[a-z]{2}(?:[-_]\w{2,4}){0,2};)?[\w +-]{1,60}(?=[;)]|Build/)|\bcubot", re.IGNORECASE
)


class _View(NamedTuple):
    article_id: int
    reader: str
    network: str | None  # Only a guest has one.
    is_by_author: bool


class Readers:
    """A queue of views, and the thread that sends them to Valkey. The first view starts the thread."""

    def __init__(self) -> None:
        self._queue: queue.Queue[_View] = queue.Queue(QUEUE_MAX)
        self._lock = threading.Lock()
        self._thread: threading.Thread | None = None
        self._warn_at = 0.0

    def reads(self, request: HttpRequest, article_id: int, writer_id: str | None = None) -> None:
        """Count this request as a view of the post, unless it comes from a bot, a prefetch or the page's own script."""
        if request.headers.get("Sec-Fetch-Dest") != "empty":  # Browsers send this for fetch() calls.
            self.count(request, article_id, writer_id)

    def count(self, request: HttpRequest, article_id: int, writer_id: str | None = None) -> None:
        """Count a view by this request's sender, unless it comes from a bot or a prefetch.

        `writer_id` is the post's author, who adds views but is no viewer. A guest's request does not need it.
        """
        headers = request.headers
        if _is_bot(headers.get("User-Agent", "")) or "prefetch" in headers.get("Sec-Purpose", ""):
            return
        with self._lock:
            if self._thread is None:
                self._thread = threading.Thread(target=self._run, name="readers", daemon=True)
                self._thread.start()
        is_by_author = str(getattr(request.user, "id", "")) == writer_id
        try:
            self._queue.put_nowait(_View(article_id, reader_of(request), _guest_network(request), is_by_author))
        except queue.Full:
            self._warn_of_overflow()

    def _warn_of_overflow(self) -> None:
        if time.monotonic() >= self._warn_at:
            self._warn_at = time.monotonic() + WARNING_SECONDS
            log.warning("too many views at once; some are not counted")

    def _run(self) -> None:
        client = valkey.connect()
        while True:
            view = self._queue.get()
            try:
                _send(client, view)
            except Exception as error:  # Nothing would start this thread again.
                if is_outage(error):
                    log.warning("views are not counted: %s", error)
                    time.sleep(BACKOFF_SECONDS)
                else:
                    log.exception("counting a view of post %s has failed", view.article_id)


def _send(client: Redis, view: _View) -> None:
    """Valkey gets hashes that differ from post to post, so that its keys and files do not show what one person has read."""
    reader = _anonymous(f"{view.article_id} {view.reader}")
    network = _anonymous(f"{view.article_id} {view.network}") if view.network else None
    person = view.network or view.reader  # The guests of one network are one person.
    viewer = None if view.is_by_author else _viewer(view.article_id, person)
    valkey.see(client, view.article_id, reader, network, viewer)


def _viewer(article_id: int, person: str) -> str:
    return _anonymous(f"{article_id} viewer {person}")


def viewer_of_member(article_id: int, user_id: str) -> str:
    """Return the hash by which Valkey recognizes this member among the post's viewers."""
    return _viewer(article_id, _anonymous(f"user {user_id}"))


def _is_bot(user_agent: str) -> bool:
    return BOT.search(_PHONE_MODEL.sub("", user_agent)) is not None


def reader_of(request: HttpRequest) -> str:
    """Return an anonymous id for the reader: a keyed hash of the account, or of the IP address and browser."""
    user_id = getattr(request.user, "id", None)
    who = f"user {user_id}" if user_id else f"{request.META.get('REMOTE_ADDR')} {request.headers.get('User-Agent')}"
    return _anonymous(who)


def _guest_network(request: HttpRequest) -> str | None:
    """Return an anonymous id for a guest's network, or None for a member."""
    if getattr(request.user, "id", None):
        return None
    network = network_of(request.META.get("REMOTE_ADDR", ""))
    return _anonymous(str(network))


def _anonymous(who: str) -> str:
    return salted_hmac("reader", who, algorithm="sha256").hexdigest()[:32]


readers = Readers()
