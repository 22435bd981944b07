"""Adds `--data DIR` to the commands that messages suggest, so that following a hint acts on the same board.

A message names a command as `f"{PROGRAM} status"`, and need not know the data directory. `Terminal.say` and the error that ends a
command pass through `with_data`, so the hints that come from services and from stored records get the option too.
"""

import re
import shlex
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from pathlib import Path

from board_cli.errors import CliError
from board_cli.installation import PROGRAM, default_data

_options: dict[str, str] = {}  # Maps a command to the text that follows its name. It is empty for the default directory.
# The program and a command, unless `--data` is among the words that follow. An installed program is called `board`, which after
# a determiner is only the noun.
_HINT = re.compile(rf"(?<![\w./-])(?<!\bthe )(?<!\bthis )(?<!\ba ){re.escape(PROGRAM)} ([a-z-]+)(?![\w-]|(?: [\w-]+)* --data )")


def data_option(data: Path) -> str:
    """Return the option, with a leading space, that a command needs for this directory. The default directory needs none."""
    return "" if data == default_data().expanduser().resolve() else f" --data {shlex.quote(str(data))}"


@contextmanager
def naming(data: Path, commands: Collection[str]) -> Iterator[None]:
    """During the block, hints of these commands name the directory `data`. So does a CliError that leaves the block."""
    _options.update(dict.fromkeys(commands, data_option(data)))
    try:
        yield
    except CliError as error:
        raise CliError(with_data(str(error))) from error
    finally:
        _options.clear()


def with_data(text: str) -> str:
    return _HINT.sub(lambda hint: hint[0] + _options.get(hint[1], ""), text)
