"""Formats numbers and shell commands for the pages, the console and the lessons."""

import re

from board_web.base.deployment import board_command


def number(value: int) -> str:
    return f"{value:,}"


def as_called(text: str) -> str:
    """Replace each `./board SUBCOMMAND` in the text by what the operator of this board has to type."""
    return re.sub(r"\./board ([a-z-]+)", lambda found: board_command(found[1]), text)
