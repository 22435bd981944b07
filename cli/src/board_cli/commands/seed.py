"""`./board seed`: add realistic sample data, the same every time except for the dates.

Sample users get their own accounts, never those of real members. Posts ("articles") and comments are added by the services'
import commands, which keep their dates. Running it again adds the same data once more. It ends when the projections, the read
models that services such as read-view build from Kafka events, show the data. `--posts` adds older copies of the sample.
"""

import argparse
import json
import subprocess
import tempfile
import time
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from datetime import datetime
from http import HTTPStatus
from typing import Any

from rich.progress import Progress

from board_cli.deployment.layout import Layout
from board_cli.deployment.state import require_running
from board_cli.errors import CliError, cause_in
from board_cli.installation import PROGRAM
from board_cli.running.clients.api import Board, NoResponse, Refused
from board_cli.running.clients.groups import wait_for_groups
from board_cli.running.clients.people import log_in
from board_cli.running.processes.activity import wait_for_exit
from board_cli.sample import History, generate
from board_cli.sample.copies import Copies
from board_cli.sample.history import CROWD, POSTS
from board_cli.sample.texts import names
from board_cli.services import SERVICES
from board_cli.terminal import Terminal
from board_cli.upkeep.bulk_seed import import_copies, require_disk_space
from board_cli.waiting import StallTimeout, wait_until

# Both timeouts count the time without progress.
IMPORT_TIMEOUT_SECONDS = 120.0
SHOWN_TIMEOUT_SECONDS = 120.0
POLL_SECONDS = 0.1
SMALL_POSTS, SMALL_CROWD = 30, 20  # The sizes for --small.
STAFF = "운영자"  # Korean for "operator": a name that no other user can have.
WRITING = "writing the sample data"
OWNERS = {"articles": "article", "comments": "comment", "views": "web"}  # The service that imports each kind of record.


def run(arguments: argparse.Namespace) -> int:
    layout, _ = require_running(arguments.data)
    posts = SMALL_POSTS if arguments.small else POSTS
    if arguments.posts is not None:
        posts = arguments.posts
        require_disk_space(layout, posts)
    terminal = Terminal()
    began = time.monotonic()
    try:
        with closing(Board.of(layout)) as board, terminal.progress() as progress:
            summary = _seed(layout, board, posts, progress)
    except KeyboardInterrupt:
        terminal.say(f"interrupted; what is already written stays, and {PROGRAM} groups shows how much of it is unread")
        raise
    terminal.say(f"seeded {summary} in {time.monotonic() - began:.1f} s")
    return 0


def _seed(layout: Layout, board: Board, posts: int, progress: Progress) -> str:
    """Write the data, wait until it is shown, and return a summary of it. Raises CliError."""
    task = progress.add_task(WRITING, total=None)

    def show(text: str) -> None:
        progress.update(task, description=text)

    try:
        # Each login starts a Django process, and low-memory mode has room for only one.
        with ThreadPoolExecutor(1 if layout.low_memory else 2) as pool:
            members_login = pool.submit(log_in, layout, *names(), sample=True)
            staff_login = pool.submit(log_in, layout, STAFF, staff=True, sample=True)
        people = list(members_login.result())
        (staff,) = staff_login.result()
        boards, zone = board.boards(), board.time_zone()
    except (Refused, NoResponse) as error:
        raise CliError(f"seeding stopped: {error}") from error

    def sample() -> History:
        crowd = SMALL_CROWD if posts < POSTS else CROWD
        return generate(people, staff, boards, datetime.now(zone), count=min(posts, POSTS), crowd=crowd)

    comments = 0
    if posts > POSTS:
        comments = import_copies(layout, Copies(sample(), posts - POSTS), progress, show)
        show(WRITING)
    history = sample()  # This is dated after the copies are written, because a new day may have begun meanwhile.
    comments += len(history.comments)
    # The posts come first, so that an interruption leaves no comment or view without its post.
    import_records(layout, {"articles": history.articles})
    import_records(layout, {"comments": history.comments, "views": history.views})
    summary = f"{len(people)} people, {posts} posts, {comments} comments, {history.likes} likes"
    try:
        wait_shown(layout, board, history, show)
    except (CliError, Refused, NoResponse) as error:
        raise CliError(
            f"{summary} are written, but not all are shown yet: {error}. "
            f"Do not seed again: they appear when the services have caught up; see {PROGRAM} status"
        ) from error
    return summary


def import_records(layout: Layout, records: dict[str, list[dict[str, Any]]]) -> None:
    """Run `manage.py import_articles` and the other imports. Raises CliError if one fails or stalls.

    They run at the same time, except in low-memory mode, which has room for only one more process.
    """
    for batch in [{noun: found} for noun, found in records.items()] if layout.low_memory else [records]:
        _import_together(layout, batch)


def _import_together(layout: Layout, records: dict[str, list[dict[str, Any]]]) -> None:
    with ExitStack() as stack:
        running = []
        for noun, found in records.items():
            service, output = SERVICES[OWNERS[noun]], stack.enter_context(tempfile.TemporaryFile())
            with tempfile.TemporaryFile() as lines:
                lines.write("\n".join(json.dumps(record, ensure_ascii=False) for record in found).encode())
                lines.seek(0)
                process = subprocess.Popen(
                    layout.manage(f"import_{noun}"),
                    cwd=service.directory,
                    env=layout.service_env(service),
                    stdin=lines,
                    stdout=output,
                    stderr=subprocess.STDOUT,
                )
            stack.enter_context(process)
            stack.callback(process.kill)  # If one import fails, all are stopped.
            running.append((noun, process, output))
        for noun, process, output in running:
            if not wait_for_exit(process, IMPORT_TIMEOUT_SECONDS):
                raise CliError(f"the import of {noun} has made no progress for {IMPORT_TIMEOUT_SECONDS:.0f} s")
            if process.returncode != 0:
                output.seek(0)
                raise CliError(f"{noun}: {cause_in(output.read().decode(errors='replace'))}")


def wait_shown(layout: Layout, board: Board, history: History | None, show: Callable[[str], object]) -> None:
    """Follow the events from the outboxes through the groups to read-view. Raises CliError that names where they are stuck."""
    stalled = f"for {SHOWN_TIMEOUT_SECONDS:.0f} s"
    timeout = StallTimeout(SHOWN_TIMEOUT_SECONDS)
    for _ in timeout.attempts(POLL_SECONDS):
        if not (unsent := _unsent(board)):
            break
        timeout.note(sum(unsent.values()))
        show(f"sending the events to Kafka: {sum(unsent.values())} left")
    else:
        raise CliError(f"the outbox of {' and '.join(unsent)} has sent nothing {stalled}")
    if behind := wait_for_groups(layout.bootstrap_servers, layout.awaited_groups, SHOWN_TIMEOUT_SECONDS, show):
        raise CliError(f"the lag has not fallen {stalled}: {'; '.join(behind)}")
    show("waiting until read-view shows the posts")
    if history and not wait_until(lambda: _is_projected(board, history), SHOWN_TIMEOUT_SECONDS, POLL_SECONDS):
        raise CliError(f"read-view has had no lag {stalled}, but does not show the last post")


def _unsent(board: Board) -> dict[str, int]:
    """Return the number of events that wait in each service's outbox, if any. Those that Kafka refuses are not counted."""
    outboxes = {OWNERS[noun]: board.call(OWNERS[noun], "GET", "outbox").json() for noun in ("articles", "comments")}
    counts = {name: box["unsent"] - sum(refused["count"] for refused in box["refused"]) for name, box in outboxes.items()}
    return {name: count for name, count in counts.items() if count > 0}


def _is_projected(board: Board, history: History) -> bool:
    """Return whether read-view shows the last article and the last thread."""
    counts = Counter(comment["article_id"] for comment in history.comments)
    last, last_thread = history.articles[-1], history.comments[-1]["article_id"]
    expected = [(last["id"], "like_count", len(last["likes"])), (last_thread, "comment_count", counts[last_thread])]
    return all(_projected(board, article_id).get(name) == count for article_id, name, count in expected)


def _projected(board: Board, article_id: str) -> dict[str, Any]:
    try:
        response = board.find("read-view", f"articles/{article_id}")
    except Refused as refusal:
        # Until the projection has the article, read-view asks the owning service, which may be busy with the import.
        if refusal.status != HTTPStatus.SERVICE_UNAVAILABLE:
            raise
        return {}
    return dict(response.json()) if response is not None and response.headers.get("X-Source") == "projection" else {}
