"""The commands' output, based on rich: lines are never cut, and write errors are ignored.

The supervisor may write to a closed terminal or into `| head`, and neither may prevent it from stopping its children.
"""

import contextlib
import os

from rich.console import Console
from rich.progress import Progress, ProgressColumn
from rich.table import Table

from board_cli.hints import with_data

WIDTH_MIN = 180


class Terminal(Console):
    def __init__(self, *, stderr: bool = False) -> None:
        super().__init__(stderr=stderr, highlight=False)
        # Tables keep all their columns; a narrow window wraps them by itself.
        self.width = max(self.width, WIDTH_MIN)

    def say(self, text: str) -> None:
        """Print one line without markup or wrapping. A command that it suggests gets the user's `--data`."""
        with contextlib.suppress(OSError):
            self.print(with_data(text), markup=False, soft_wrap=True)

    def show(self, table: Table) -> None:
        with contextlib.suppress(OSError):
            self.print(table)

    def progress(self, *columns: ProgressColumn) -> Progress:
        """Return a progress bar that disappears at the end, and is shown only on a terminal."""
        return Progress(*columns, console=self, transient=True, disable=not self.is_terminal)

    def on_broken_pipe(self) -> None:
        """Discard all further output."""
        nowhere = os.open(os.devnull, os.O_WRONLY)
        os.dup2(nowhere, self.file.fileno())
        os.close(nowhere)


def plain_table(*columns: str) -> Table:
    """Return a table without borders, like those of Kafka's tools."""
    return Table(*columns, box=None, pad_edge=False, header_style="bold")
