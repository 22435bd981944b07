"""The part of the stored story that needs format 7 or later: search, notifications, a picture, a report and a waiting task.

`write_data` tells it to a release and records `observe`; `test_data` expects the same of today's code. Rows that expire are
dated a century ahead, so that the fixture does not age.
"""

import hashlib
import re
from typing import Any

import requests
from mail_server import MailServer
from photos import photo
from promises.stored import Services
from running_board import EmbeddedBoard, RunningBoard
from waiting import TIMEOUT_SECONDS, wait_until

Json = dict[str, Any]
WRITER, READER = "sora", "지훈"
PASSWORD, ADDRESS = "outbox before broker", "sora@example.org"
NOTE = "전화번호가 있어요"
PRINT_TOKENS = f"""
from datetime import timedelta
from board_web.accounts import keys, models
for name in {(WRITER, READER)}:
    print(keys.token_for(models.User.objects.get(name=name), timedelta(days=36500)))
"""
KEEP_NOTIFICATIONS = """
from datetime import timedelta
from django.db.models import F
from notification.models import Notification
Notification.objects.update(at=F("at") + timedelta(days=36500))
"""
# The pause before a retry grows with the age of the request: at this age it is ten minutes.
AGE_THE_MAIL = """
from datetime import timedelta
from django.db.models import F
from django.apps import apps
ResetMail = apps.get_model("personal", "ResetMail")
assert ResetMail.objects.update(created_at=F("created_at") - timedelta(hours=1)) == 1
"""
# The request is neither given up nor overdue, so only the task that the release stored can send the mail.
KEEP_MAIL_WAITING = """
from datetime import timedelta
from django.utils import timezone
from django.apps import apps
ResetMail = apps.get_model("personal", "ResetMail")
later = timezone.now() + timedelta(days=36500)
assert ResetMail.objects.update(created_at=later, due_at=later) == 1
"""


class Browser:
    """A browser without JavaScript."""

    def __init__(self, board: RunningBoard) -> None:
        self._url, self._session = board.urls["web"], requests.Session()
        self._session.trust_env = False
        self._session.headers["Connection"] = "close"

    def get(self, path: str) -> requests.Response:
        return self._session.get(self._url + path, timeout=TIMEOUT_SECONDS)

    def send(self, path: str, files: Any = None, **fields: str) -> requests.Response:
        token = re.findall(r'name="csrfmiddlewaretoken" value="(\w+)"', self.get(path).text)[0]
        form = {"csrfmiddlewaretoken": token, **fields}
        answer = self._session.post(self._url + path, form, files=files, allow_redirects=False, timeout=TIMEOUT_SECONDS)
        assert answer.ok, answer.text
        return answer


def ask(board: RunningBoard, token: str, service: str, method: str, path: str, body: Any = None, **query: str) -> Any:
    answer = board.ask(service, method, path, body, headers={"Authorization": f"Bearer {token}"}, **query)
    assert answer.ok, answer.text
    return answer.json() if answer.content else None


def tell_story(board: RunningBoard, services: Services) -> Json:
    """A post with a picture, and two comments on it. One of their notifications is read; the post is muted and reported."""
    Browser(board).send("/signup", name=WRITER, password=PASSWORD, email=ADDRESS)
    browser = Browser(board)
    browser.send("/signup", name=READER, password=PASSWORD)
    services.manage("web", "staff", WRITER)
    writer, reader = services.manage("web", "shell", "--no-imports", "--command", PRINT_TOKENS).split()
    headers = {"Authorization": f"Bearer {writer}", "Content-Type": "image/jpeg"}
    picture = requests.post(f"{board.urls['web']}/v1/pictures?alt=남산", photo(), headers=headers, timeout=TIMEOUT_SECONDS).json()
    body = {"board_id": "1", "title": "북한산 산행", "content": f"백운대에서 만나요 @{READER}\n\n{picture['markdown']}"}
    post = ask(board, writer, "article", "POST", "articles", body)["id"]
    for content in ("백운대 좋지요", "Bring crampons"):
        ask(board, reader, "comment", "POST", "comments", {"article_id": post, "content": content})
    story = {"post": post, "picture": picture["url"], "tokens": [writer, reader]}
    wait_until(lambda: [len(one) for one in notifications(board, story)] == [2, 1], "the notifications")
    wait_until(lambda: [len(one) for one in hits(board)] == [2, 1], "the search index")
    ask(board, writer, "notification", "PUT", f"notifications/{notifications(board, story)[0][0]['id']}/read")
    ask(board, reader, "notification", "PUT", f"mutes/{post}")
    browser.send(f"/report/article/{post}", reason="privacy", note=NOTE)
    services.manage("notification", "shell", "--no-imports", "--command", KEEP_NOTIFICATIONS)
    observed = observe(board, story)
    assert observed["reported"], "the queue of reports"
    return story | {"observed": observed}


def notifications(board: RunningBoard, story: Json) -> list[Any]:
    """Those of each member, without the texts, which an answer leaves out while the worker is behind."""
    lists = [ask(board, token, "notification", "GET", "notifications/all")["items"] for token in story["tokens"]]
    return [[{name: one[name] for name in one if name not in ("title", "excerpt")} for one in items] for items in lists]


def hits(board: RunningBoard) -> list[Any]:
    """The results of a Korean and an English word; none while the service cannot answer."""
    answers = [board.ask("search", "GET", "search", q=word) for word in ("백운대", "crampons")]
    return [answer.json()["items"] if answer.ok else [] for answer in answers]


def observe(board: RunningBoard, story: Json) -> Json:
    staff = Browser(board)
    staff.send("/login", name=WRITER, password=PASSWORD)
    picture = Browser(board).get(story["picture"])
    return {
        "notifications": notifications(board, story),
        "mutes": ask(board, story["tokens"][1], "notification", "GET", "mutes")["items"],
        "hits": hits(board),
        "picture": [picture.status_code, hashlib.sha256(picture.content).hexdigest()],
        "reported": NOTE in staff.get("/mod").text,
    }


def check_report_closes(board: RunningBoard, story: Json) -> None:
    """A decision through the REST API closes a report that is older, whether or not the release stored `closable_from`."""
    staff = Browser(board)
    staff.send("/login", name=WRITER, password=PASSWORD)
    ask(board, story["tokens"][0], "article", "PUT", f"articles/{story['post']}/hidden", {"reason": "A phone number"})
    wait_until(lambda: NOTE not in staff.get("/mod").text, "the end of the report")


def wait_for_empty_outboxes(board: RunningBoard) -> None:
    wait_until(lambda: not any(board.made(name, "GET", "outbox")["unsent"] for name in ("article", "comment")), "the relays")


def ask_for_a_mail(board: RunningBoard) -> None:
    Browser(board).send("/forgot", name_or_email=ADDRESS)


def leave_a_delayed_task(board: EmbeddedBoard, services: Services) -> None:
    """The mail server is down, so the task waits for its retry in the topic of delayed tasks, which has no retention."""
    ask_for_a_mail(board)
    services.manage("web", "shell", "--no-imports", "--command", AGE_THE_MAIL)
    log = board.layout.paths.log_directory / "web-worker.log"
    wait_until(lambda: "Retry in 600" in log.read_text(), "a retry in ten minutes")


def check_mail(board: RunningBoard, server: MailServer) -> None:
    wait_until(lambda: "/reset?key=" in "".join(server.texts), "the mail of the task that the release left waiting")
    (key,) = re.findall(r"/reset\?key=([\w-]+)", "\n".join(server.texts))
    assert WRITER in Browser(board).get(f"/reset?key={key}").text
