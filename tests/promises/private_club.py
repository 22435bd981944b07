"""The part of the stored story that needs format 11: private boards, files, follows, a profile, a waiting account and a digest.

`write_data` tells it to a release and records `observe`; `test_data` expects the same of today's code.
"""

import hashlib
from typing import Any

import requests
from mail_server import MailServer
from photos import photo
from promises.club import PASSWORD, Browser, ask
from promises.stored import Services
from running_board import RunningBoard
from waiting import TIMEOUT_SECONDS, wait_until

Json = dict[str, Any]
STAFF, MEMBER, APPLICANT = "Ian", "Marnie", "José"
ABOUT, TITLE = "주말마다 걷습니다", "Spring hike"
PRINT_TOKENS = f"""
from datetime import timedelta
from board_web.accounts import keys, models
for name in {(STAFF, MEMBER)}:
    print(keys.token_for(models.User.objects.get(name=name), timedelta(days=36500)))
"""
SUBSCRIBE = f"""
from django.apps import apps
Subscription = apps.get_model("personal", "Subscription")
assert Subscription.objects.filter(user__name={MEMBER!r}).update(confirmed_email="marnie@example.org") == 1
"""
COUNT_MAIL_ITEMS = """
from django.apps import apps
MailItem = apps.get_model("personal", "MailItem")
print(MailItem.objects.count())
"""
# The digest is due when today's code starts, and is never too old to be sent.
KEEP_DIGEST_WAITING = """
from datetime import timedelta
from django.utils import timezone
from django.apps import apps
ConfirmationMail = apps.get_model("personal", "ConfirmationMail")
MailItem = apps.get_model("personal", "MailItem")
ConfirmationMail.objects.all().delete()
assert MailItem.objects.exclude(due_at=None).update(due_at=timezone.now(), at=timezone.now() + timedelta(days=36500)) == 3
"""


def logged_in(board: RunningBoard, name: str) -> Browser:
    browser = Browser(board)
    browser.send("/login", name=name, password=PASSWORD)
    return browser


def upload(board: RunningBoard, token: str, path: str, name: str, content: bytes) -> Json:
    headers = {"Authorization": f"Bearer {token}"}
    answer = requests.post(
        f"{board.urls['web']}/v1/{path}", files={"file": (name, content)}, headers=headers, timeout=TIMEOUT_SECONDS
    )
    assert answer.ok, answer.text
    return answer.json()


def tell_story(board: RunningBoard, services: Services) -> Json:
    """Staff write minutes on their own board, and a post on the members' board, which a member follows with a daily digest."""
    Browser(board).send("/signup", name=STAFF, password=PASSWORD)
    browser = Browser(board)
    browser.send("/signup", name=MEMBER, password=PASSWORD, email="marnie@example.org")
    browser.send("/settings/profile", about=ABOUT)
    browser.send("/settings/mail", frequency="daily", language="en")
    services.manage("web", "shell", "--no-imports", "--command", SUBSCRIBE)
    services.manage("web", "staff", STAFF)
    staff, member = services.manage("web", "shell", "--no-imports", "--command", PRINT_TOKENS).split()
    story: Json = {"tokens": {"staff": staff, "member": member}, "boards": {}, "posts": {}, "files": []}
    for slug, reading, title in (("committee", "staff", "Minutes"), ("lounge", "members", TITLE)):
        body = {"slug": slug, "name_ko": slug, "name_en": slug, "reading": reading}
        board_id = story["boards"][slug] = ask(board, staff, "article", "POST", "boards", body)["id"]
        if slug == "lounge":
            ask(board, member, "notification", "PUT", f"follows/boards/{board_id}")
        files = [
            upload(board, staff, "files", f"{slug} [final].pdf", f"%PDF-1.4\n{slug}\n%%EOF\n".encode()),
            upload(board, staff, "pictures", f"{slug}.jpg", photo()),
        ]
        content = "\n\n".join(["The zebrafinch trail", *(file["markdown"] for file in files)])
        body = {"board_id": board_id, "title": title, "content": content}
        story["posts"][slug] = ask(board, staff, "article", "POST", "articles", body)["id"]
        story["files"] += [file["url"] for file in files]
    post = story["posts"]["lounge"]
    wait_until(lambda: len(notifications(board, member)) == 1, "the notification of the post")
    ask(board, member, "notification", "PUT", f"follows/articles/{post}")
    ask(board, staff, "comment", "POST", "comments", {"article_id": post, "content": "We meet at 9."})
    ask(board, staff, "notification", "PUT", f"notices/{post}")
    wait_until(lambda: services.manage("web", "shell", "--no-imports", "--command", COUNT_MAIL_ITEMS) == "3\n", "the digest")
    admin = logged_in(board, STAFF)
    admin.send("/mod/sign-up", mode="open", approval="on")
    Browser(board).send("/signup", name=APPLICANT, password=PASSWORD)
    admin.send("/mod/sign-up", mode="open")
    return story


def notifications(board: RunningBoard, token: str) -> list[Any]:
    items = ask(board, token, "notification", "GET", "notifications/all")["items"]
    return [{name: item[name] for name in ("id", "kind", "article_id")} for item in items]


def observe(board: RunningBoard, story: Json) -> Json:
    """What a guest, the member and staff can read."""
    seen = {}
    for reader, token in {"guest": "", **story["tokens"]}.items():
        headers = {"Authorization": f"Bearer {token}"} if token else {}
        files = [requests.get(board.urls["web"] + url, headers=headers, timeout=TIMEOUT_SECONDS) for url in story["files"]]
        found = board.ask("search", "GET", "search", headers=headers, q="zebrafinch")
        seen[reader] = {
            "posts": [
                board.ask("article", "GET", f"articles/{post}", headers=headers).status_code for post in story["posts"].values()
            ],
            "files": [hashlib.sha256(file.content).hexdigest() if file.ok else file.status_code for file in files],
            "found": sorted(hit["title"]["text"] for hit in found.json()["items"]) if found.ok else None,
        }
    member, staff = story["tokens"]["member"], logged_in(board, STAFF)
    return seen | {
        "follows": ask(board, member, "notification", "GET", "follows")["items"],
        "notifications": notifications(board, member),
        "profile": ABOUT in staff.get(f"/u/{MEMBER}").text,
        "waiting": APPLICANT in staff.get("/members?show=waiting").text,
    }


def record(board: RunningBoard, story: Json) -> Json:
    """Return the story with what the release shows of it, after checking that this is worth comparing."""
    observed = observe(board, story)
    assert [observed[reader]["posts"] for reader in ("guest", "member", "staff")] == [[404, 404], [404, 200], [200, 200]]
    assert [observed[reader]["files"].count(404) for reader in ("guest", "member", "staff")] == [4, 2, 0]
    assert [observed[reader]["found"] for reader in ("guest", "member", "staff")] == [[], [TITLE], ["Minutes", TITLE]]
    assert (len(observed["follows"]), len(observed["notifications"]), observed["profile"], observed["waiting"]) == (
        2,
        3,
        True,
        True,
    )
    return story | {"observed": observed}


def check_digest(server: MailServer) -> None:
    wait_until(lambda: any(TITLE in text for text in server.texts), "the digest that the release left waiting")
    assert not any("Minutes" in text for text in server.texts)
