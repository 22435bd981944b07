"""Lets a release write the fixture of its data format, for `test_data`. A committed fixture is never written again.

`./board release` runs this for a new format. For a second fixture of a format, run it in a checkout of that format's commit:

    PYTHONPATH=tests:tests/support .venv/bin/python -m promises.write_data FORMAT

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
    dead_letter,
    emptied,
    handed_over,
    kept_records,
    learner,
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
PYTHON = Path(sys.executable)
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
    account = sign_up(board, services)
    writer_id = account["id"]

    def send(service: str, method: str, path: str, **body: Any) -> Any:
        headers = {"Authorization": f"Bearer {account['token']}"}
        answer = board.ask(service, method, path, body, headers=headers)
        assert answer.ok, answer.text
        return answer.json().get("id") if answer.content else None

    other_board = send("article", "POST", "boards", slug="board-7", name_ko="일곱", name_en="Seven")
    post = send("article", "POST", "articles", board_id="1", title="처음 제목", content="첫 줄\n둘째 줄")
    other = send("article", "POST", "articles", board_id=other_board, title="Another board 🙂", content="long " * 100)
    deleted = send("article", "POST", "articles", board_id="1", title="지울 글", content="")
    send("article", "PATCH", f"articles/{post}", title="옛날 글")
    send("article", "DELETE", f"articles/{deleted}")
    send("article", "PUT", f"articles/{post}/likes/me")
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
    """The parts of the story that need workers."""
    private = private_club.tell_story(board, services)
    story = {"club": club.tell_story(board, services), "private": private_club.record(board, private)}
    tokens = story["club"]["tokens"]
    story["site"] = site_settings.tell_story(board, services, story["club"]["picture"])
    story["moved_in"] = moved_in.tell_story(board, services, tokens)
    story["kept"] = kept_records.tell_story(board, services, tokens)
    story["corrected"] = corrected.tell_story(board, services, tokens)
    story["app_user"] = app_user.tell_story(board, services)
    story["handed_over"] = handed_over.tell_story(board, services, tokens[0])
    story["emptied"] = emptied.tell_story(board, services, tokens[0])
    story["learner"] = learner.tell_story(board, services, tokens[0])
    story["dead_letter"] = dead_letter.tell_story(services)
    return story


def keep_mail_waiting(services: Services) -> None:
    services.manage("web", "shell", "--no-imports", "--command", club.KEEP_MAIL_WAITING)
    services.manage("web", "shell", "--no-imports", "--command", private_club.KEEP_DIGEST_WAITING)


def write_board(data: Path) -> Json:
    """Run `./board up` on `data`, and use it."""
    board = EmbeddedBoard(data)

    def run(command: str, *arguments: str) -> None:
        words = [PYTHON, "-m", "board_cli", command, "--data", data, *arguments]
        environment = {"PATH": os.environ["PATH"], "BOARD_BACKUPS": "off", **MailServer().environment, **NO_LIMITS}
        subprocess.run(words, cwd=data, env=environment, check=True)

    try:
        run("up", "--detach", "--port-base", str(board.layout.port_base))
        services = Services.in_directory(ROOT, PYTHON, data)
        story = tell_story(board, services)
        with tempfile.TemporaryDirectory() as elsewhere:
            run("backup", f"{elsewhere}/board.zip")  # It leaves a note in the data directory.
        story |= tell_club_story(board, services)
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
    keep_mail_waiting(services)
    story["outbox_rows"] = outbox_rows.tell_story(services)
    return story


def write_dumps(data: Path) -> Json:
    """Run the services on PostgreSQL, with the keys in `data`, and dump their databases there."""
    names = list(stored.DATABASES)
    with postgresql("board") as url, tempfile.TemporaryDirectory() as directory, valkey_server(Path(directory)) as valkey:
        databases = stored.create_databases(url, names)
        environment = MailServer().environment | NO_LIMITS | {"VALKEY_URL": valkey.url, "READING_CHECKS": "strict"}
        services = Services(ROOT, PYTHON, databases, data / "keys", environment)
        with services.serving() as board:
            with services.working(board, names, {}):
                story = tell_club_story(board, services)
                club.wait_for_empty_outboxes(board)
            club.ask_for_a_mail(board)
            keep_mail_waiting(services)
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
    parser.add_argument("format", help="the number of its format in docs/upgrading.md; with a suffix for a second fixture")
    arguments = parser.parse_args()
    name = f"format-{arguments.format}"
    with tempfile.TemporaryDirectory() as directory:
        data = Path(directory)
        found = {"board": write_board(data), "postgresql": write_dumps(data)}
        with tarfile.open(stored.TESTDATA / f"{name}.tar.xz", "x:xz") as archive:
            archive.add(data, ".", filter=portable)
    (stored.TESTDATA / f"{name}.json").write_text(json.dumps(found, ensure_ascii=False, indent=1) + "\n", encoding="utf-8")


if __name__ == "__main__":
    main()
