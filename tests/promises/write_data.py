"""Lets a release write the fixture of its data format, for `test_data`. A committed fixture is never written again.

`./board release` runs this for a new format. For another commit, or for a second fixture of a format:

    git worktree add ../release COMMIT && ../release/board status    # installs that release, and finds no board
    PYTHONPATH=tests:tests/support .venv/bin/python -m promises.write_data ../release FORMAT

`testdata/format-N.tar.xz` has the release's data directory, and dumps of the same story told to its services on PostgreSQL.
`testdata/format-N.json` has what the release answered. The keys and the password in them protect nothing else.
A new fixture passes its test only after ten minutes, when its delayed task is due.
"""

import argparse
import json
import os
import re
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path
from typing import Any

import requests
from confluent_kafka import TopicPartition
from mail_server import MailServer
from peers.postgresql import postgresql
from peers.valkey import valkey as valkey_server
from promises import (
    app_user,
    club,
    corrected,
    emptied,
    handed_over,
    kept_records,
    moved_in,
    outbox_rows,
    private_club,
    site_settings,
    stored,
)
from promises.stored import Services
from redis import Redis
from running_board import NO_LIMITS, EmbeddedBoard, RunningBoard
from waiting import TIMEOUT_SECONDS

ROOT = Path(__file__).resolve().parents[2]
ACCOUNT = {"name": "minji", "password": "outbox before broker"}
# Run by the release: its token and its session must outlive the fixture.
OUTLIVE = """
from datetime import timedelta
from django.contrib.sessions.models import Session
from django.utils import timezone
from board_web.accounts import keys, models
Session.objects.update(expire_date=timezone.now() + timedelta(days=36500))
print(keys.token_for(models.User.objects.get(name="minji"), timedelta(days=36500)))
"""
Json = dict[str, Any]


def sign_up(board: RunningBoard, services: Services) -> Json:
    """An account with its password, its session and a token."""
    user_id = board.ask("web", "POST", "accounts", ACCOUNT).json()["id"]
    with requests.Session() as browser:
        url = f"{board.urls['web']}/login"
        csrf = re.findall(r'name="csrfmiddlewaretoken" value="(\w+)"', browser.get(url).text)[0]
        assert browser.post(url, ACCOUNT | {"csrfmiddlewaretoken": csrf}, allow_redirects=False).status_code == 303
        cookies = browser.cookies.get_dict()
    services.manage("web", "staff", ACCOUNT["name"])
    token = services.manage("web", "shell", "--no-imports", "--command", OUTLIVE).strip()
    return ACCOUNT | {"id": user_id, "token": token, "cookies": cookies}


def tell_story(board: RunningBoard, services: Services) -> Json:
    """Two posts, one of them on a board of its own, a deleted one, an edit, a like and a thread; their ids."""
    account = sign_up(board, services) if "web" in services.databases else None
    # Format 1 has no accounts, and no list of boards: a request names any writer and any board.
    writer_id = account["id"] if account else "7"

    def send(service: str, method: str, path: str, **body: Any) -> Any:
        headers = {"Authorization": f"Bearer {account['token']}"} if account else {}
        answer = board.ask(service, method, path, body if account else body | {"writer_id": writer_id}, headers=headers)
        assert answer.ok, answer.text
        return answer.json().get("id") if answer.content else None

    other_board = send("article", "POST", "boards", slug="board-7", name_ko="일곱", name_en="Seven") if account else "7"
    post = send("article", "POST", "articles", board_id="1", title="처음 제목", content="첫 줄\n둘째 줄")
    other = send("article", "POST", "articles", board_id=other_board, title="Another board 🙂", content="long " * 100)
    deleted = send("article", "POST", "articles", board_id="1", title="지울 글", content="")
    send("article", "PATCH", f"articles/{post}", title="옛날 글")
    send("article", "DELETE", f"articles/{deleted}")
    send("article", "PUT", f"articles/{post}/likes/{'me' if account else writer_id}")
    first = send("comment", "POST", "comments", article_id=post, content="첫 댓글")
    send("comment", "POST", "comments", article_id=post, parent_id=first, content="답글")
    send("comment", "DELETE", f"comments/{send('comment', 'POST', 'comments', article_id=other, content='gone')}")
    ids = {"post": post, "other": other, "other_board": other_board, "deleted": deleted, "writer_id": writer_id}
    return ids | {"account": account}


def answers(board: RunningBoard, story: Json) -> Json:
    """Service -> path -> what the release answers."""
    articles = [f"articles/{story['post']}", f"articles/{story['other']}", f"articles?board_id={story['other_board']}"]
    threads = [f"comments?article_id={story['post']}", f"articles/{story['other']}/comment-count"]
    paths = {"article": [*articles, f"articles/{story['post']}/likes"], "comment": threads, "read-view": articles}
    return {name: {path: board.made(name, "GET", path) for path in paths[name]} for name in paths if name in board.urls}


def tell_club_story(board: RunningBoard, services: Services) -> Json:
    """The parts of the story that need workers, as far as the release has their features."""
    if not (services.checkout / "libs/rules/src/board_rules/reading").exists():
        return {"club": club.tell_story(board, services) | {"has_mail": has_mail_task(services)}}
    private = private_club.tell_story(board, services)
    return {"club": club.tell_story(board, services), "private": private_club.record(board, private)}


def has_mail_task(services: Services) -> bool:
    """Before format 7, a password mail was sent during the request, so none could wait."""
    return (services.checkout / "services/web/src/board_web/tasks.py").exists()


def has_site_settings(services: Services) -> bool:
    """The staff area, where the site's look and its mail server are set, came with format 13."""
    return (services.checkout / "services/web/src/board_web/club/staff").exists()


def has_polls(services: Services) -> bool:
    """Polls came with format 14, like everything else in `moved_in`."""
    return (services.checkout / "services/article/src/article/polls.py").exists()


def has_export(services: Services) -> bool:
    """The export came with format 15, like everything in `kept_records`."""
    return (services.checkout / "cli/src/board_cli/commands/export.py").exists()


def has_renaming(services: Services) -> bool:
    """Changes of names came with format 16, like everything in `corrected`."""
    return (services.checkout / "services/web/src/board_web/accounts/renaming.py").exists()


def has_refresh_tokens(services: Services) -> bool:
    """Refresh tokens came with format 17, like everything in `app_user`."""
    return (services.checkout / "services/web/src/board_web/accounts/migrations/0015_refresh_tokens.py").exists()


def has_hand_overs(services: Services) -> bool:
    """Notification's hand-overs came with format 18, like everything in `handed_over`."""
    return (services.checkout / "services/notification/src/notification/migrations/0007_hand_overs.py").exists()


def has_bare_records(services: Services) -> bool:
    """Headers, bare payloads and tombstones in the outbox came with format 20."""
    return (services.checkout / "libs/servicekit/src/servicekit/outbox/records.py").exists()


def has_emptied_flag(services: Services) -> bool:
    """`is_emptied` and `viewer_count` came with format 21."""
    return (services.checkout / "services/article/src/article/migrations/0016_article_is_emptied.py").exists()


def python_of(checkout: Path) -> Path:
    """The present checkout's environment may be `.venv-board`, or the one that BOARD_VENV names, and this program runs in it."""
    return Path(sys.executable) if checkout == ROOT else checkout / ".venv/bin/python"


def keep_mail_waiting(services: Services, story: Json) -> None:
    if has_mail_task(services):
        services.manage("web", "shell", "--no-imports", "--command", club.KEEP_MAIL_WAITING)
    if "private" in story:
        services.manage("web", "shell", "--no-imports", "--command", private_club.KEEP_DIGEST_WAITING)


def write_board(checkout: Path, data: Path, names: list[str]) -> Json:
    """Run the release's `./board up` on `data`, and use it."""
    python, board = python_of(checkout), EmbeddedBoard(data)
    package = "board_cli" if (checkout / "cli/src/board_cli").exists() else "demo"

    def run(command: str, *arguments: str) -> None:
        words = [python, "-m", package, command, "--data", data, *arguments]
        environment = {"PATH": os.environ["PATH"], "BOARD_BACKUPS": "off", **MailServer().environment, **NO_LIMITS}
        subprocess.run(words, cwd=data, env=environment, check=True)

    try:
        run("up", "--detach", "--port-base", str(board.layout.port_base))
        services = Services.in_directory(checkout, python, data)
        story = tell_story(board, services)
        if "search" in names:
            story |= tell_club_story(board, services)
        if has_site_settings(services):
            with tempfile.TemporaryDirectory() as elsewhere:
                run("backup", f"{elsewhere}/board.zip")  # It leaves a note in the data directory.
            story["site"] = site_settings.tell_story(board, services, story["club"]["picture"])
        if has_polls(services):
            story["moved_in"] = moved_in.tell_story(board, services, story["club"]["tokens"])
        if has_export(services):
            story["kept"] = kept_records.tell_story(board, services, story["club"]["tokens"])
        if has_renaming(services):
            story["corrected"] = corrected.tell_story(board, services, story["club"]["tokens"])
        if has_refresh_tokens(services):
            story["app_user"] = app_user.tell_story(board, services)
        if has_hand_overs(services):
            story["handed_over"] = handed_over.tell_story(board, services, story["club"]["tokens"][0])
        if has_emptied_flag(services):
            story["emptied"] = emptied.tell_story(board, services, story["club"]["tokens"][0])
        if has_mail_task(services):
            club.leave_a_delayed_task(board, services)
        run("load", "--seconds", "2", "--rate", "20", "--seed", "1")
        run("verify")
        with Redis("127.0.0.1", board.layout.port_numbers.valkey_port, socket_timeout=TIMEOUT_SECONDS) as valkey:
            valkey.set(stored.VALKEY_KEY, story["post"])
        with stored.consumer_of_group(board.bootstrap_servers) as consumer:
            middles = [consumer.get_watermark_offsets(TopicPartition(*one), TIMEOUT_SECONDS)[1] // 2 for one in stored.PARTITIONS]
            offsets = [TopicPartition(*one, middle) for one, middle in zip(stored.PARTITIONS, middles, strict=True)]
            consumer.commit(offsets=offsets, asynchronous=False)
            log = {"committed": stored.committed(consumer), "records": stored.records(consumer)}
        story |= {"answers": answers(board, story)} | log
    finally:
        run("down")
    keep_mail_waiting(services, story)
    if has_bare_records(services):
        story["outbox_rows"] = outbox_rows.tell_story(services)
    return story


def write_dumps(checkout: Path, data: Path, names: list[str]) -> Json:
    """Run the release's services on PostgreSQL, with the keys in `data`, and dump their databases there."""
    with postgresql("board") as url, tempfile.TemporaryDirectory() as directory, valkey_server(Path(directory)) as valkey:
        databases = stored.create_databases(url, names)
        environment = MailServer().environment | NO_LIMITS | {"VALKEY_URL": valkey.url, "READING_CHECKS": "strict"}
        services = Services(checkout, python_of(checkout), databases, data / "keys", environment)
        with services.serving() as board:
            story = {}
            if "search" in names:
                with services.working(board, names, {}):
                    story |= tell_club_story(board, services)
                    if has_site_settings(services):
                        story["site"] = site_settings.tell_story(board, services, story["club"]["picture"])
                    if has_polls(services):
                        story["moved_in"] = moved_in.tell_story(board, services, story["club"]["tokens"])
                    if has_export(services):
                        story["kept"] = kept_records.tell_story(board, services, story["club"]["tokens"])
                    if has_renaming(services):
                        story["corrected"] = corrected.tell_story(board, services, story["club"]["tokens"])
                    if has_refresh_tokens(services):
                        story["app_user"] = app_user.tell_story(board, services)
                    if has_hand_overs(services):
                        story["handed_over"] = handed_over.tell_story(board, services, story["club"]["tokens"][0])
                    if has_emptied_flag(services):
                        story["emptied"] = emptied.tell_story(board, services, story["club"]["tokens"][0])
                    club.wait_for_empty_outboxes(board)
            if has_mail_task(services):
                club.ask_for_a_mail(board)
            keep_mail_waiting(services, story)
            if has_bare_records(services):
                story["outbox_rows"] = outbox_rows.tell_story(services)
            story |= tell_story(board, services)
            story["answers"] = answers(board, story)
        for name, database in services.databases.items():
            stored.postgresql_tool("pg_dump", "--no-owner", "--file", data / f"{name}.sql", database)
    return story


def portable(member: tarfile.TarInfo) -> tarfile.TarInfo | None:
    """Without what describes the machine: process logs, process ids, owners, and the paths by which a copy is recognised."""
    member.uid, member.gid, member.uname, member.gname = 0, 0, "", ""
    return None if member.name in ("./log", "./run") or member.name.endswith("/origin.json") else member


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("checkout", type=Path, help="of the release, with its .venv")
    parser.add_argument("format", help="the number of its format in docs/upgrading.md; with a suffix for a second fixture")
    arguments = parser.parse_args()
    checkout, name = arguments.checkout.resolve(), f"format-{arguments.format}"
    names = [one for one in stored.DATABASES if (checkout / "services" / one).exists()]
    with tempfile.TemporaryDirectory() as directory:
        data = Path(directory)
        found = {"board": write_board(checkout, data, names), "postgresql": write_dumps(checkout, data, names)}
        with tarfile.open(stored.TESTDATA / f"{name}.tar.xz", "x:xz") as archive:
            archive.add(data, ".", filter=portable)
    (stored.TESTDATA / f"{name}.json").write_text(json.dumps(found, ensure_ascii=False, indent=1) + "\n", encoding="utf-8")


if __name__ == "__main__":
    main()
