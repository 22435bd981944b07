"""`./board seed`: realistic sample data, the same every time except for the dates.

Users get accounts, never a member's; posts and comments are added by the services' import commands, as when migrating an existing
board, with their original dates. Running it again adds the same data once more. It ends when the projections show the data.
"""

import argparse
import json
import subprocess
import tempfile
import time
from collections import Counter
from datetime import datetime
from http import HTTPStatus
from typing import Any

from board_cli.clients.api import Board, NoAnswer, Refused
from board_cli.clients.groups import wait_for_groups
from board_cli.clients.people import log_in
from board_cli.deployment.layout import Layout
from board_cli.deployment.state import require_running
from board_cli.errors import DemoError
from board_cli.installation import PROGRAM
from board_cli.sample import Life, live
from board_cli.sample.texts import names
from board_cli.services import GROUPS, SERVICES
from board_cli.terminal import Terminal
from board_cli.verify.log_view import ZONE

IMPORT_TIMEOUT_SECONDS = 120.0
SHOWN_TIMEOUT_SECONDS = 120.0
POLL_SECONDS = 0.1
SMALL_POSTS, SMALL_CROWD = 30, 20
# A name that no other user can have.
STAFF = "운영자"
# The kind of records -> the service that imports them.
OWNERS = {"articles": "article", "comments": "comment", "views": "web"}


def run(arguments: argparse.Namespace) -> int:
    layout, _ = require_running(arguments.data)
    terminal = Terminal()
    board = Board.of(layout)
    sizes = {"count": SMALL_POSTS, "crowd": SMALL_CROWD} if arguments.small else {}
    began = time.monotonic()
    try:
        with terminal.progress() as progress:
            progress.add_task("writing", total=None)
            people = list(log_in(layout, *names(), sample=True))
            (staff,) = log_in(layout, STAFF, staff=True, sample=True)
            life = live(people, staff, board.boards(), datetime.now(ZONE), **sizes)
            import_records(layout, {"articles": life.articles, "comments": life.comments, "views": life.views})
            progress.add_task("waiting until the projections show it", total=None)
            shown = _wait_shown(board, life) and wait_for_groups(layout.bootstrap_servers, GROUPS, SHOWN_TIMEOUT_SECONDS) == []
    except (Refused, NoAnswer) as error:
        raise DemoError(f"seeding stopped: {error}") from error
    finally:
        board.close()
    count = f"{len(people)} people, {len(life.articles)} posts, {len(life.comments)} comments, {life.likes} likes"
    if not shown:
        raise DemoError(f"{count} are written, but not shown within {SHOWN_TIMEOUT_SECONDS:.0f} s; see {PROGRAM} status")
    terminal.say(f"seeded {count} in {time.monotonic() - began:.1f} s")
    return 0


def import_records(layout: Layout, records: dict[str, list[dict[str, Any]]]) -> None:
    """Run `manage.py import_articles` and the others at the same time; DemoError with the message of one that fails."""
    running = []
    for noun, found in records.items():
        service = SERVICES[OWNERS[noun]]
        with tempfile.TemporaryFile() as lines:
            lines.write("\n".join(json.dumps(record, ensure_ascii=False) for record in found).encode())
            lines.seek(0)
            process = subprocess.Popen(
                layout.manage(f"import_{noun}"),
                cwd=layout.service_directory(service),
                env=layout.service_env(service),
                stdin=lines,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                text=True,
            )
        running.append((noun, process))
    for noun, process in running:
        try:
            said, _ = process.communicate(timeout=IMPORT_TIMEOUT_SECONDS)
        except subprocess.TimeoutExpired as error:
            raise DemoError(f"no {noun} were imported within {IMPORT_TIMEOUT_SECONDS:.0f} s") from error
        finally:
            for _, other in running:
                if process.returncode != 0:
                    other.kill()
        if process.returncode != 0:
            raise DemoError(f"{noun}: {(said.strip().splitlines() or ['it ended without output'])[-1]}")


def _wait_shown(board: Board, life: Life) -> bool:
    """Whether all events are sent, and read-view shows the last article and the last thread, in time."""
    counts = Counter(comment["article_id"] for comment in life.comments)
    last, last_thread = life.articles[-1], life.comments[-1]["article_id"]
    expected = [(last["id"], "like_count", len(last["likes"])), (last_thread, "comment_count", counts[last_thread])]
    deadline = time.monotonic() + SHOWN_TIMEOUT_SECONDS
    while time.monotonic() < deadline:
        # The counts alone prove nothing: read-view fetches them from their origins when it lacks an article.
        if _is_sent(board) and all(_projected(board, article_id).get(name) == count for article_id, name, count in expected):
            return True
        time.sleep(POLL_SECONDS)
    return False


def _is_sent(board: Board) -> bool:
    """Whether no event waits in an outbox, except those that Kafka refuses."""
    outboxes = (board.call(OWNERS[noun], "GET", "outbox").json() for noun in ("articles", "comments"))
    return all(outbox["unsent"] <= sum(refused["count"] for refused in outbox["refused"]) for outbox in outboxes)


def _projected(board: Board, article_id: str) -> dict[str, Any]:
    try:
        answer = board.find("read-view", f"articles/{article_id}")
    except Refused as refusal:
        # Until the projection has the article, read-view asks its origin, which may be busy with the import.
        if refusal.status != HTTPStatus.SERVICE_UNAVAILABLE:
            raise
        return {}
    return dict(answer.json()) if answer is not None and answer.headers.get("X-Source") == "projection" else {}
