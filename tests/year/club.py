"""The members of a small club, who use a board through its pages as browsers without JavaScript do."""

import random
import re
import time
import uuid
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

import requests
from mail_server import MailServer
from photos import photo
from running_board import ANSWER_TIMEOUT_SECONDS, EmbeddedBoard

PASSWORD = "outbox before broker"
BOARD = "free"
WORDS = ["hike", "summit", "등산", "모임", "lunch", "map", "사진", "train", "주말", "trail", "날씨", "boots"]
# One round in this many has a picture, an edit and a deletion.
RARE = 5
DELETED_TEXT = "Call me at 010-5555-0123"
# A session lasts 30 days.
LOG_IN_SECONDS = 29 * 86_400
# Waits until the condition holds, and fails with the description otherwise.
Wait = Callable[[Callable[[], object], str], None]


class Member:
    """An account with a session."""

    def __init__(self, board: EmbeddedBoard, name: str) -> None:
        self.name, self.address, self._board = name, f"{name}@example.org", board
        # Not a cookie jar, which would drop an expired cookie: the board itself must refuse it.
        self._cookies: dict[str, str] = {}
        self.get("/signup")
        self.send("/signup", name=name, password=PASSWORD, email=self.address)
        self.logged_in_at = time.time()

    def request(self, method: str, path: str, **options: Any) -> requests.Response:
        """Return the response, whatever its status. A redirect is not followed."""
        url = self._board.urls["web"] + path
        options |= {"cookies": self._cookies, "allow_redirects": False, "timeout": ANSWER_TIMEOUT_SECONDS}
        response = requests.request(method, url, **options)
        self._cookies |= response.cookies.get_dict()
        return response

    def get(self, path: str) -> str:
        response = self.request("GET", path)
        assert response.status_code == 200, f"{self.name}: GET {path}: {response.status_code} {_text(response)}"
        return response.text

    def send(self, path: str, **fields: str) -> str:
        """Send a form that must be accepted, and return where the browser is sent next."""
        (secret,) = (value for name, value in self._cookies.items() if name.startswith("csrf"))
        response = self.request("POST", path, data={"csrfmiddlewaretoken": secret, "key": str(uuid.uuid4()), **fields})
        assert response.status_code in (200, 303), f"{self.name}: POST {path}: {response.status_code} {_text(response)}"
        return response.headers.get("Location", "")

    def is_logged_in(self) -> bool:
        return self.request("GET", "/settings/blocks").status_code == 200

    def log_in(self) -> None:
        self._cookies.clear()
        self.get("/login")
        self.send("/login", name=self.name, password=PASSWORD)
        self.logged_in_at = time.time()

    def ask_for_token(self) -> requests.Response:
        return self._board.ask("web", "POST", "tokens", {"name": self.name, "password": PASSWORD})

    def token(self) -> dict[str, str]:
        """Return the header with a new token of the REST API."""
        response = self.ask_for_token()
        assert response.ok, response.text
        return {"Authorization": f"Bearer {response.json()['token']}"}

    def post(self, title: str, content: str) -> str:
        return _id_in(self.send(f"/b/{BOARD}/new", board=BOARD, title=title, content=content))

    def comment(self, article_id: str, content: str) -> str:
        return _id_in(self.send(f"/a/{article_id}/comments", content=content))

    def upload(self) -> dict[str, Any]:
        response = self.request("POST", "/v1/pictures", data=photo(), headers=self.token() | {"Content-Type": "image/jpeg"})
        assert response.status_code == 201, response.text
        return dict(response.json())


@dataclass(frozen=True)
class Post:
    id: str
    title: str
    comments: int
    likes: int
    author: Member = field(repr=False)


class Club:
    """Three members who write, one who gets a mail for each post, and one who gets the daily digest."""

    def __init__(self, board: EmbeddedBoard, mail: MailServer, wait: Wait) -> None:
        self.board, self._mail, self._wait = board, mail, wait
        self._random = random.Random(0)
        self.posts: list[Post] = []
        self.staff = Member(board, "chair")
        board.must("staff", self.staff.name)
        self.writers = [Member(board, name) for name in ("mina", "jun", "sora")]
        self.mailed_at_once, self.mailed_daily = self._subscriber("eager", "at_once"), self._subscriber("patient", "daily")

    def _subscriber(self, name: str, frequency: str) -> Member:
        member = Member(self.board, name)
        member.send(f"/b/{BOARD}/follow")
        assert member.send("/settings/mail", frequency=frequency, language="en").endswith("sent=1")
        self._wait(lambda: self.mails_to(member), f"the confirmation link of {name}")
        member.send(re.findall(r"/mail/confirm\?key=\S+", self.mails_to(member)[0])[0])
        return member

    def mails_to(self, member: Member) -> list[str]:
        address = member.address.encode()
        return [text for raw, text in zip(self._mail.received, self._mail.texts, strict=False) if address in raw]

    def renew_sessions(self) -> None:
        for member in (self.staff, *self.writers):
            if time.time() - member.logged_in_at > LOG_IN_SECONDS:
                member.log_in()

    def use(self) -> Post:
        """One round: a post with comments and likes, and what people read meanwhile."""
        number = len(self.posts)
        is_rare = number % RARE == RARE - 1
        author, *others = self._random.sample(self.writers, len(self.writers))
        title = f"Meeting no. {number:05}"
        article_id = author.post(title, self._words(60) + ("\n\n" + author.upload()["markdown"] if is_rare else ""))
        comments, likes = self._random.randint(1, 2), self._random.randint(0, 2)
        for reader in others[:comments]:
            reader.comment(article_id, self._words(15))
        for reader in others[:likes]:
            reader.send(f"/a/{article_id}/like")
        if is_rare:
            author.send(f"/a/{article_id}/edit", title=title, content=self._words(60), version="1")
            author.send(f"/c/{author.comment(article_id, DELETED_TEXT)}/delete")
        assert title in others[0].get(f"/a/{article_id}")
        others[1].get(self._random.choice(("/", f"/b/{BOARD}", "/popular", "/notifications", "/search?q=summit")))
        self.posts.append(Post(article_id, title, comments, likes, author))
        return self.posts[-1]

    def wait_for_mail_about(self, post: Post) -> None:
        """When it has arrived, the post has passed the outbox, the brokers, the notification service and Celery."""
        self._wait(lambda: self.was_mailed(self.mailed_at_once, post), f"a mail of {post}")

    def was_mailed(self, member: Member, post: Post) -> bool:
        return any(post.title in text for text in self.mails_to(member))

    def check_each_post_was_mailed_once(self, member: Member) -> None:
        text = "".join(self.mails_to(member))
        wrong = {post.title: text.count(post.title) for post in self.posts if text.count(post.title) != 1}
        assert not wrong, f"how often {member.name} got these posts: {wrong}"

    def _words(self, count: int) -> str:
        return " ".join(self._random.choices(WORDS, k=count))


def _id_in(location: str) -> str:
    found = re.fullmatch(r"/[ac]/(\d+)", location)
    assert found is not None, f"the form was not accepted: {location!r}"
    return found[1]


def _text(response: requests.Response) -> str:
    return " ".join(re.sub(r"<[^>]+>", " ", response.text.partition("<main")[2] or response.text).split())[:600]
