"""Which services of a running board have found that their database and the log do not agree."""

import requests
from board_cli.commands.status import LOG_WATCH
from running_board import ANSWER_TIMEOUT_SECONDS, EmbeddedBoard


def noticed(board: EmbeddedBoard) -> set[str]:
    """By the warnings of their workers, as `./board status` reads them."""
    workers = {spec.name: str(spec.ready_url) for spec in board.layout.processes() if spec.name.endswith(" worker")}
    answers = {name: requests.get(url, timeout=ANSWER_TIMEOUT_SECONDS).json() for name, url in workers.items()}
    return {name.removesuffix(" worker") for name, answer in answers.items() if LOG_WATCH in answer.get("warnings", {})}
