"""The part of the stored story that needs format 14: polls, an import, a personal invitation, a second factor and sent mail.

It also has a board's description, the time zone, a limited subscription and the note of a failed backup. `write_data` tells it
to a release and records `observe`; `test_data` expects the same of today's code, and then uses what was stored.
"""

import html
import json
import re
import tempfile
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pyotp
from mail_server import MailServer
from promises.club import PASSWORD, WRITER, Browser, ask
from promises.private_club import logged_in
from promises.stored import Services
from running_board import RunningBoard
from waiting import wait_until

Json = dict[str, Any]
TREASURER, INVITED, ADDRESS = "Noor", "미나", "mina@example.org"
DESCRIPTION, ZONE = "산행 계획 and reports", "Europe/London"
ARCHIVE = [
    {
        "id": "1",
        "date": "2019-05-04T09:30+09:00",
        "author": "Mina Kim",
        "email": ADDRESS,
        "title": "May hike",
        "text": "누가 와요?",
    },
    {"id": "2", "date": "2019-05-04T10:00+09:00", "author": "Jun Park", "parent": "1", "text": "I do"},
    {"id": "3", "date": "2019-05-04T11:00+09:00", "author": "Jun Park", "parent": "1", "text": "Sent by mistake"},
    {"id": "4", "date": "2019-05-04T12:00+09:00", "author": "Jun Park", "parent": "1", "text": "Only in the newer archive"},
]
# A mail that has a cause is sent once. Its text here is its cause.
SEND = f"""
from contextlib import suppress
from board_web.accounts.models import User
from board_web.forum.mail import mailer
user = User.objects.get(name={WRITER!r})
for cause in causes:
    with suppress(mailer.Deferred), mailer.Mailer() as server:
        server.send("notice", user, mailer.compose(user, "Notice", [cause]), [cause])
"""
# The page shows the link of an invitation with an address only where no mail server is set, so the address is added here.
OUTLIVE_AND_FAIL_A_BACKUP = f"""
from datetime import timedelta
from pathlib import Path
from django.conf import settings
from django.utils import timezone
from board_cli.running.clients.notes import note_failed_backup
from board_web.accounts.models import Invitation
from board_web.forum.mail.models import SentMail
later = timezone.now() + timedelta(days=36500)
assert Invitation.objects.update(expires_at=later, email={ADDRESS!r}) == SentMail.objects.update(waits_until=later) == 1
if settings.DATA_DIRECTORY:
    note_failed_backup(Path(settings.DATA_DIRECTORY), lacks_space=True)
"""


def tell_story(board: RunningBoard, services: Services, tokens: list[str]) -> Json:
    """`tokens` are those of staff and of a member. Return the story with what the release shows of it."""
    staff, browser = tokens[0], logged_in(board, WRITER)
    browser.send("/mod/site", zone=ZONE)
    body = {"slug": "hikes", "name_ko": "산행", "name_en": "Hikes", "description": DESCRIPTION}
    story: Json = {"tokens": tokens, "board": ask(board, staff, "article", "POST", "boards", body)["id"], "polls": []}

    import_archive(services, story, ARCHIVE[:2])
    # After an interruption, only the comment service knows that the last message must not come back.
    import_archive(services, story, ARCHIVE[:3], is_interrupted=True)
    (story["imported"],) = [one["id"] for one in board.made("article", "GET", "articles", board_id=story["board"])["items"]]
    ask(board, staff, "comment", "DELETE", f"comments/{comments(board, story)[-1]['id']}")

    for names_shown in (True, False):
        poll = {"question": "언제 갈까요?", "options": ["토요일", "Sunday"], "multiple": True, "names_shown": names_shown}
        poll["closes_at"] = "2999-01-01T00:00:00Z"
        body = {"board_id": story["board"], "title": "Next hike", "content": "", "poll": poll}
        story["polls"].append(post := ask(board, staff, "article", "POST", "articles", body)["id"])
        for token, choices in zip(tokens, ([0, 1], [0]), strict=True):
            ask(board, token, "article", "PUT", f"articles/{post}/votes/me", {"choices": choices, "version": 1})

    page = browser.send("/mod/list", key="preview", **{"person-1": f" {INVITED}"}).text
    story["invitation"] = re.findall(r"/signup\?invitation=\w+", page)[0]
    story |= add_treasurer(board, services)
    assert mailed(services, "before") == ["before"]
    services.manage("web", "shell", "--no-imports", "--command", OUTLIVE_AND_FAIL_A_BACKUP)

    observed = observe(board, story, log_in_treasurer(board, story["recovery_codes"][0]))
    assert (observed["description"], observed["zone"], observed["invited"]) == (DESCRIPTION, ZONE, [INVITED, ADDRESS])
    assert [[len(one["voter_ids"]) for one in poll["results"]] for poll in observed["polls"]] == [[2, 1], [0, 0]]
    assert observed["has_authors"] and observed["is_limited"] and len(observed["comments"]) == 1
    assert observed["backup_failed"] == ("BOARD_DATA" in services.environment)
    return story | {"observed": observed}


def add_treasurer(board: RunningBoard, services: Services) -> Json:
    """Staff with a limited subscription and a second factor, who may download backups. Return the factor's secrets."""
    Browser(board).send("/signup", name=TREASURER, password=PASSWORD)
    services.manage("web", "staff", TREASURER)
    browser, path = logged_in(board, TREASURER), "/settings/second-factor"
    browser.send("/settings/mail", frequency="daily", language="en", is_limited="True")
    key = re.findall(r"otpauth:[^\"]*secret=(\w+)", browser.get(path).text)[0]
    page = browser.send(path, password=PASSWORD, code=pyotp.TOTP(key).now()).text
    services.manage("web", "staff", TREASURER, "--second-factor", "allow")
    return {"key": key, "recovery_codes": re.findall(r"(?:[0-9a-f]{4}-){4}[0-9a-f]{4}", page)[:2]}


def log_in_treasurer(board: RunningBoard, code: str) -> Browser:
    browser = Browser(board)
    browser.send("/login", name=TREASURER, password=PASSWORD, code=code)
    return browser


def import_archive(services: Services, story: Json, messages: list[Any], *, is_interrupted: bool = False) -> None:
    """Run the steps of `./board import`, because that command cannot reach services that a test runs on PostgreSQL."""
    with tempfile.TemporaryDirectory() as work:
        (path := Path(work, "archive.jsonl")).write_text("\n".join(map(json.dumps, messages)), encoding="utf-8")
        services.manage("web", "import_archive", work, story["board"], str(path))
        for name in ("article", "comment"):
            services.manage(name, f"import_{name}s", f"--file={work}/{name}")
        if not is_interrupted:
            services.manage("web", "import_archive", work, story["board"])


def mailed(services: Services, *causes: str) -> list[str]:
    """Let web send a mail for each cause, and return the causes of those that arrive."""
    server = MailServer()
    with server.up():
        sender = replace(services, environment=services.environment | server.environment)
        sender.manage("web", "shell", "--no-imports", "--command", f"causes = {causes}{SEND}")
    return [cause for cause in causes if any(cause in text.splitlines() for text in server.texts)]


def comments(board: RunningBoard, story: Json) -> list[Json]:
    items = board.made("comment", "GET", "comments", article_id=story["imported"])["items"]
    return [{name: one[name] for name in ("id", "writer_id", "content", "created_at")} for one in items]


def observe(board: RunningBoard, story: Json, treasurer: Browser) -> Json:
    boards = {one["id"]: one for one in board.made("article", "GET", "boards")["items"]}
    post, page = board.made("article", "GET", f"articles/{story['imported']}"), board.page(f"/a/{story['imported']}")
    return {
        "description": boards[story["board"]]["description"],
        "zone": board.made("web", "GET", "site")["time_zone"],
        "polls": [ask(board, story["tokens"][1], "article", "GET", f"articles/{one}/poll") for one in story["polls"]],
        "imported": {name: post[name] for name in ("writer_id", "title", "content", "created_at")},
        "comments": comments(board, story),
        "has_authors": "Mina Kim" in page and "Jun Park" in page,
        "invited": invited(board, story),
        "is_limited": '<option value="True" selected>' in treasurer.get("/settings/mail").text,
        "backup_failed": "BOARD_BACKUPS" in treasurer.get("/mod/system").text,
    }


def invited(board: RunningBoard, story: Json) -> list[str]:
    """The name and the address with which the invitation's link fills the form."""
    return re.findall(r'name="(?:name|email)" value="([^"]+)"', html.unescape(board.page(story["invitation"])))


def check_votes_can_change(board: RunningBoard, story: Json) -> None:
    for post in story["polls"]:
        poll = ask(board, story["tokens"][1], "article", "PUT", f"articles/{post}/votes/me", {"choices": [1], "version": 1})
        assert (poll["voter_count"], [one["count"] for one in poll["results"]]) == (2, [1, 2])


def check_import_adds_only_what_is_new(board: RunningBoard, services: Services, story: Json) -> None:
    import_archive(services, story, ARCHIVE)
    posts = board.made("article", "GET", "articles", board_id=story["board"])["items"]
    assert {one["id"] for one in posts} == {story["imported"], *story["polls"]}
    first, new = comments(board, story)
    assert (first["content"], new["content"], new["writer_id"]) == (ARCHIVE[1]["text"], ARCHIVE[3]["text"], first["writer_id"])


def check_invited_author_gets_her_post(board: RunningBoard, story: Json, server: MailServer) -> None:
    form = {"name": INVITED, "password": PASSWORD, "email": ADDRESS, "frequency": "daily"}
    Browser(board).send("/signup", invitation=story["invitation"].partition("=")[2], **form)
    assert invited(board, story) == [], "the link works once"
    wait_until(lambda: any(INVITED in text for text in server.texts), "the link that confirms the address")
    (text,) = [text for text in server.texts if INVITED in text]
    Browser(board).send(re.findall(r"://[^/]+(\S+key=\S+)", text)[0])
    member = board.ask("web", "POST", "tokens", {"name": INVITED, "password": PASSWORD}).json()["id"]
    wait_until(lambda: board.made("article", "GET", f"articles/{story['imported']}")["writer_id"] == member, "her post")


def check_download(board: RunningBoard, story: Json, treasurer: Browser, backups: Path) -> None:
    """The password alone and the used recovery code are refused. The other code confirms the download of a backup."""
    used, unused = story["recovery_codes"]
    for code in ({}, {"code": used}):
        assert not board.ask("web", "POST", "tokens", {"name": TREASURER, "password": PASSWORD} | code).ok
    backups.mkdir(exist_ok=True)
    (backups / f"nightly-{datetime.now(UTC):%Y-%m-%dT%H%M%SZ}.zip").write_bytes(b"an archive")
    assert treasurer.send("/mod/backup", password=PASSWORD, code=unused).content == b"an archive"
