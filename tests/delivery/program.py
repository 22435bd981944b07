"""Drives one of the programs in `programs/`, which read a command from each line of their standard input."""

import subprocess
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

PROGRAMS = Path(__file__).with_name("programs")


class Program:
    def __init__(self, process: "subprocess.Popen[str]") -> None:
        self._process = process

    def tell(self, *words: object) -> None:
        print(*words, file=self._process.stdin, flush=True)

    def ask(self, *words: object) -> list[str]:
        """Send a command, and return the lines of its answer, which the program ends with the line `done`."""
        self.tell(*words)
        lines = []
        for line in self._process.stdout:
            if line == "done\n":
                return lines
            lines.append(line.rstrip("\n"))
        raise AssertionError(f"the program has ended with status {self._process.wait()} after {lines[-10:]}")


@contextmanager
def running(command: Sequence[str | Path]) -> Iterator[Program]:
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        try:
            yield Program(process)
        finally:
            process.kill()
