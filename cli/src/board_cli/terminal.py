"""The commands' output, based on rich: lines are never cut, and write errors are ignored.

The supervisor may write to a closed terminal or into `| head`, and neither may prevent it from stopping its children.
Progress is a bar on a terminal. Where no bar is shown, it is an occasional line on standard error, since standard output may be
an archive or a token.
"""

import contextlib
import os
import sys
import threading
import time
from collections.abc import Callable, Iterator
from typing import ClassVar

from rich.console import Console
from rich.progress import Progress, ProgressColumn, Task
from rich.table import Table

from board_cli.hints import with_data
from board_cli.waiting import LINE_SECONDS, Reminder

WIDTH_MIN = 180


class Terminal(Console):
    def __init__(self, *, stderr: bool = False) -> None:
        super().__init__(stderr=stderr, highlight=False)
        # Tables keep all their columns; a narrow window wraps them by itself.
        self.width = max(self.width, WIDTH_MIN)

    def say(self, text: str) -> None:
        """Print one line without markup or wrapping. A command that it suggests gets the user's `--data`."""
        _Lines.said_at = time.monotonic()
        with contextlib.suppress(OSError):
            self.print(with_data(text), markup=False, soft_wrap=True)

    def show(self, table: Table) -> None:
        with contextlib.suppress(OSError):
            self.print(table)

    def progress(self, *columns: ProgressColumn) -> Progress:
        """Return a progress bar that disappears at the end. Without a terminal, it prints its current task now and then."""
        # With `auto_refresh`, `track` would count only while the bar is shown.
        return _Bars(*columns, console=self, transient=True, auto_refresh=self.is_terminal, disable=not self.is_terminal)

    def on_broken_pipe(self) -> None:
        """Discard all further output."""
        nowhere = os.open(os.devnull, os.O_WRONLY)
        os.dup2(nowhere, self.file.fileno())
        os.close(nowhere)


@contextlib.contextmanager
def working(what: str) -> Iterator[None]:
    """During the block, print `what` with the elapsed time whenever the command is silent. Blocks and bars may be nested."""
    with _Lines(lambda: what):
        yield


class _Lines:
    """Runs a thread that prints a line after LINE_SECONDS of silence. Of nested blocks, only the innermost prints."""

    said_at: ClassVar[float] = 0.0
    _nested: ClassVar[list["_Lines"]] = []

    def __init__(self, describe: Callable[[], str]) -> None:
        """`describe` returns the line, or an empty string for none."""
        self._describe, self._reminder = describe, Reminder()
        self._ended = threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)

    def __enter__(self) -> None:
        if not self._nested:
            _Lines.said_at = time.monotonic()
        self._nested.append(self)
        self._thread.start()

    def __exit__(self, *_: object) -> None:
        self._nested.remove(self)
        self._ended.set()
        self._thread.join()

    def _run(self) -> None:
        while not self._ended.wait(LINE_SECONDS / 10):
            if self._nested[-1:] == [self] and time.monotonic() - self.said_at >= LINE_SECONDS and (what := self._describe()):
                _Lines.said_at = time.monotonic()
                with contextlib.suppress(OSError):
                    sys.stderr.write(f"{self._reminder.line(what)}\n")
                    sys.stderr.flush()


class _Bars(Progress):
    """Progress bars that fall back to lines when they are disabled."""

    def start(self) -> None:
        self._lines = contextlib.ExitStack()
        self._lines.enter_context(_Lines(self._describe))
        super().start()

    def stop(self) -> None:
        with self._lines:
            super().stop()

    def _describe(self) -> str:
        if not self.disable:
            return ""
        tasks = self.tasks
        # The last task stands for the work that follows it, such as the commit of rows that are all sent.
        current = [task for task in tasks if not task.finished] or tasks[-1:]
        return ", ".join(map(_describe_task, current)) or "working"


def _describe_task(task: Task) -> str:
    if task.total:
        return f"{task.description}: {task.percentage:.0f}%"
    return f"{task.description}: {task.completed:.0f}" if task.completed else task.description


def plain_table(*columns: str) -> Table:
    """Return a table without borders, like those of Kafka's tools."""
    return Table(*columns, box=None, pad_edge=False, header_style="bold")


def confirms(question: str) -> bool:
    """Ask before a deletion, and return whether the answer is yes. The end of the input counts as no."""
    try:
        answer = input(f"{question} This cannot be undone. [y/N] ")
    except EOFError:
        return False
    return answer.strip().lower() in ("y", "yes")
