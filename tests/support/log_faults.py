"""Finds out which services of a running board report that their database and the Kafka log disagree, or have repaired that."""

from collections import Counter

import requests
from board_cli.supervisor.health import LOG_WATCH
from running_board import ANSWER_TIMEOUT_SECONDS, EmbeddedBoard
from waiting import wait_until

# It covers a repair that fails once while the brokers recover, and begins again.
REPAIR_SECONDS = 120


def noticed(board: EmbeddedBoard) -> set[str]:
    """Return the services whose workers show that warning, which `./board status` also reads."""
    workers = {spec.name: str(spec.ready_url) for spec in board.layout.processes() if spec.name.endswith(" worker")}
    answers = {name: requests.get(url, timeout=ANSWER_TIMEOUT_SECONDS).json() for name, url in workers.items()}
    return {name.removesuffix(" worker") for name, answer in answers.items() if LOG_WATCH in answer.get("warnings", {})}


def repairs(board: EmbeddedBoard) -> Counter[str]:
    """Return how many repairs each service's worker has logged. In low-memory mode, it shares the log of its service."""
    counts: Counter[str] = Counter()
    for path in board.layout.paths.log_directory.glob("*.log"):
        counts[path.stem.removesuffix("-worker")] += path.read_text(errors="replace").count("repaired the log (")
    return +counts


def wait_for_repairs(board: EmbeddedBoard, services: set[str], earlier: Counter[str]) -> None:
    """Wait until these services have repaired the log since `repairs` returned `earlier`, and none warns any more."""
    wait_until(lambda: not noticed(board) and services <= (repairs(board) - earlier).keys(), "the repairs", REPAIR_SECONDS)
