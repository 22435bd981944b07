"""Writes the copies of `./board seed --posts` with the services' import commands, and shows the groups' lag meanwhile.

Each batch is one transaction with its events, and all posts come before the comments. So an interruption at any moment leaves
a consistent board, and other writers wait for one batch at most.
"""

import json
import shutil
import tempfile
import time
from collections.abc import Callable, Iterable

from rich.progress import Progress

from board_cli.deployment.layout import Layout
from board_cli.errors import CliError
from board_cli.running.clients.groups import BrokerSilent, group_lags
from board_cli.sample.copies import Copies
from board_cli.sample.history import Record
from board_cli.services import SERVICES
from board_cli.upkeep.republishing import follow

LAG_SECONDS = 1.0  # How often the lag is read.
BYTES_PER_POST = 20_000  # A generous estimate for the tables, the search index, Valkey's files and three replicas of the log.
MEGABYTE = 1_000_000


def require_disk_space(layout: Layout, posts: int) -> None:
    """Raises CliError if this many posts could fill the disk of the data directory."""
    needed = posts * BYTES_PER_POST
    try:
        free = shutil.disk_usage(layout.data).free
    except OSError:
        return  # A container may have no data directory.
    if needed > free:
        raise CliError(
            f"--posts: {posts} posts need about {needed // MEGABYTE} MB, but the disk of {layout.data} has "
            f"{free // MEGABYTE} MB free; choose a smaller number, or free some space"
        )


def import_copies(layout: Layout, copies: Copies, progress: Progress, show: Callable[[str], object]) -> int:
    """Write the copies, and return the number of their comments. `show` gets lines about the lag. Raises CliError."""
    lag = _LagDisplay(layout.bootstrap_servers, show)
    try:
        _import(layout, "article", copies.articles(), progress, lag.refresh)
        return _import(layout, "comment", copies.comments(), progress, lag.refresh)
    except OSError as error:
        raise CliError(f"seeding stopped: {error}; check the directory for temporary files (TMPDIR)") from error


def _import(layout: Layout, service: str, records: Iterable[Record], progress: Progress, check: Callable[[], None]) -> int:
    with tempfile.NamedTemporaryFile("w", encoding="utf-8", prefix="board-seed-") as file:
        for record in records:
            file.write(json.dumps(record, ensure_ascii=False) + "\n")
        file.flush()
        result = follow(layout, SERVICES[service], (f"import_{service}s", f"--file={file.name}"), check, progress)
    return int(result.get("count", 0))  # The command prints nothing for an empty file.


class _LagDisplay:
    def __init__(self, bootstrap_servers: str, show: Callable[[str], object]) -> None:
        self._bootstrap_servers = bootstrap_servers
        self._show = show
        self._due_at = 0.0

    def refresh(self) -> None:
        if time.monotonic() < self._due_at:
            return
        try:
            lags = group_lags(self._bootstrap_servers)
        except BrokerSilent:
            self._show("lag: unknown")  # The import goes on, because its events can wait in the outbox.
        else:
            self._show("lag: " + ", ".join(f"{group} {lag}" for group, lag in sorted(lags.items())))
        self._due_at = time.monotonic() + LAG_SECONDS
