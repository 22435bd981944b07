"""`./board seed`: add realistic sample data, the same every time except for the dates.

Sample users get their own accounts, never those of real members. Posts ("articles") and comments are added by the services'
import commands, which keep their dates. Running it again adds the same data once more. It ends when the projections, the read
models that services such as read-view build from Kafka events, show the data.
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

from board_cli.clients.api import Board, NoResponse, Refused
from board_cli.clients.groups import wait_for_groups
from board_cli.clients.people import log_in
from board_cli.deployment.layout import Layout
from board_cli.deployment.state import require_running
from board_cli.errors import CliError
from board_cli.installation import PROGRAM
from board_cli.sample import History, generate
from board_cli.sample.texts import names
from board_cli.services import GROUPS, SERVICES
from board_cli.terminal import Terminal
from board_cli.verify.log_view import ZONE
from board_cli.waiting import wait_until

IMPORT_TIMEOUT_SECONDS = 120.0
SHOWN_TIMEOUT_SECONDS = 120.0
POLL_SECONDS = 0.1
SMALL_POSTS, SMALL_CROWD = 30, 20  # The sizes for --small.
STAFF = "운영자"  # Korean for "operator": a name that no other user can have.
OWNERS = {"articles": "article", "comments": "comment", "views": "web"}  # The service that imports each kind of record.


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
            history = generate(people, staff, board.boards(), datetime.now(ZONE), **sizes)
            import_records(layout, {"articles": history.articles, "comments": history.comments, "views": history.views})
            progress.add_task("waiting until the projections show it", total=None)
            shown = _wait_shown(board, history) and wait_for_groups(layout.bootstrap_servers, GROUPS, SHOWN_TIMEOUT_SECONDS) == []
    except (Refused, NoResponse) as error:
        raise CliError(f"seeding stopped: {error}") from error
    finally:
        board.close()
    count = f"{len(people)} people, {len(history.articles)} posts, {len(history.comments)} comments, {history.likes} likes"
    if not shown:
        raise CliError(f"{count} are written, but not shown within {SHOWN_TIMEOUT_SECONDS:.0f} s; see {PROGRAM} status")
    terminal.say(f"seeded {count} in {time.monotonic() - began:.1f} s")
    return 0


def import_records(layout: Layout, records: dict[str, list[dict[str, Any]]]) -> None:
    """Run `manage.py import_articles` and the other imports. Raises CliError if one fails or times out.

    They run at the same time, except in low-memory mode, which has room for only one more process.
    """
    for batch in [{noun: found} for noun, found in records.items()] if layout.low_memory else [records]:
        _import_together(layout, batch)


def _import_together(layout: Layout, records: dict[str, list[dict[str, Any]]]) -> None:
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
            output, _ = process.communicate(timeout=IMPORT_TIMEOUT_SECONDS)
        except subprocess.TimeoutExpired as error:
            raise CliError(f"no {noun} were imported within {IMPORT_TIMEOUT_SECONDS:.0f} s") from error
        finally:
            for _, other in running:
                if process.returncode != 0:
                    other.kill()  # One import has failed, so stop them all.
        if process.returncode != 0:
            raise CliError(f"{noun}: {(output.strip().splitlines() or ['it ended without output'])[-1]}")


def _wait_shown(board: Board, history: History) -> bool:
    """Wait until all events are sent and read-view shows the last article and the last thread. Return False on timeout."""
    counts = Counter(comment["article_id"] for comment in history.comments)
    last, last_thread = history.articles[-1], history.comments[-1]["article_id"]
    expected = [(last["id"], "like_count", len(last["likes"])), (last_thread, "comment_count", counts[last_thread])]

    def is_shown() -> bool:
        # The counts alone prove nothing: read-view fetches them from the owning services when it lacks an article.
        return _is_sent(board) and all(_projected(board, article_id).get(name) == count for article_id, name, count in expected)

    return wait_until(is_shown, SHOWN_TIMEOUT_SECONDS, POLL_SECONDS)


def _is_sent(board: Board) -> bool:
    """Return whether no event waits in an outbox, except those that Kafka refuses."""
    outboxes = (board.call(OWNERS[noun], "GET", "outbox").json() for noun in ("articles", "comments"))
    return all(outbox["unsent"] <= sum(refused["count"] for refused in outbox["refused"]) for outbox in outboxes)


def _projected(board: Board, article_id: str) -> dict[str, Any]:
    try:
        response = board.find("read-view", f"articles/{article_id}")
    except Refused as refusal:
        # Until the projection has the article, read-view asks the owning service, which may be busy with the import.
        if refusal.status != HTTPStatus.SERVICE_UNAVAILABLE:
            raise
        return {}
    return dict(response.json()) if response is not None and response.headers.get("X-Source") == "projection" else {}
