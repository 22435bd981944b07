"""Finds out which services of a running board report that their database and the Kafka log disagree."""

import requests
from board_cli.supervisor.health import LOG_WATCH
from running_board import ANSWER_TIMEOUT_SECONDS, EmbeddedBoard


def noticed(board: EmbeddedBoard) -> set[str]:
    """Return the services whose workers show that warning, which `./board status` also reads."""
    workers = {spec.name: str(spec.ready_url) for spec in board.layout.processes() if spec.name.endswith(" worker")}
    answers = {name: requests.get(url, timeout=ANSWER_TIMEOUT_SECONDS).json() for name, url in workers.items()}
    return {name.removesuffix(" worker") for name, answer in answers.items() if LOG_WATCH in answer.get("warnings", {})}
