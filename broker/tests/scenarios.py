"""Scenario files: the runner of data-driven tests, which are text files of commands and their expected output (trace).

    # What happens and why it matters.
    append 5 timestamp=10s
    crash
    ----
    append: 0..4
    log 0..5

A block is commands, `----`, the expected lines, and a blank line; lines that begin with `#` are comments. The test that
runs a file passes a stage: an object with one method per command, `do_append(command)` for `append` (`-` becomes `_`), which
returns its output (a string, several lines, or None). A KafkaError is a line of the trace, too, and so is each line that the
broker logs. One stage lives for one file.
With `--rewrite` the files are updated with the actual output; review the diff before you commit it.
The format is etcd-io/raft's (``datadriven``).
"""

import contextlib
import difflib
import logging
import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path

from tinykraft_wire.protocol.errors import KafkaError

SEPARATOR = "----"
_DURATION = re.compile(r"(\d+)(ms|s|m|h|d)")
# What a coordinator appends to a client id to make a member id.
_RANDOM_SUFFIX = re.compile(r"-[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")
_UNIT_MS = {"ms": 1, "s": 1000, "m": 60_000, "h": 3_600_000, "d": 86_400_000}
Trace = str | Iterable[str] | None


class ScenarioError(Exception):
    """A file that cannot be read as a scenario; the message names file and line."""


@dataclass(frozen=True)
class Command:
    """One line: `name word … key=value …`."""

    name: str
    words: tuple[str, ...] = ()
    options: Mapping[str, str] = field(default_factory=dict)

    def word(self, number: int, default: str = "") -> str:
        """Return the positional word at index `number`, or `default` if there is none."""
        return self.words[number] if number < len(self.words) else default

    def number(self, place: int | str, default: int = 0) -> int:
        """A whole number: the word at a place, or the option of that name."""
        text = self.word(place) if isinstance(place, int) else self.options.get(place, "")
        return int(text) if text else default

    def milliseconds(self, place: int | str, default: int = 0) -> int:
        """A time such as `10s`, `5ms` or `2h30m`."""
        text = self.word(place) if isinstance(place, int) else self.options.get(place, "")
        return milliseconds(text) if text else default

    def flag(self, name: str) -> bool:
        """Return True if `name` is one of the positional words."""
        return name in self.words


@dataclass
class Block:
    """Commands and their expected output. `head` holds the lines of the file before the separator."""

    line: int
    head: list[str] = field(default_factory=list)
    commands: list[Command] = field(default_factory=list)
    expected: list[str] = field(default_factory=list)
    has_expectation: bool = False


def milliseconds(text: str) -> int:
    """Parse a duration such as `2h30m`; raises ValueError if it is malformed."""
    parts = _DURATION.findall(text)
    if not parts or "".join(number + unit for number, unit in parts) != text:
        raise ValueError(f"{text!r} is no duration such as 10s, 5ms or 2h30m")
    return sum(int(number) * _UNIT_MS[unit] for number, unit in parts)


def parse_command(text: str) -> Command:
    name, *rest = text.split()
    words = tuple(part for part in rest if "=" not in part)
    return Command(name, words, dict(part.split("=", 1) for part in rest if "=" in part))


def parse(text: str) -> list[Block]:
    """The blocks of a file; the last one may be comments alone."""
    blocks: list[Block] = []
    block = Block(1)
    for number, line in enumerate(text.splitlines(), 1):
        if block.has_expectation:
            if line.strip():
                block.expected.append(line)
            else:
                blocks.append(block)
                block = Block(number + 1)
        elif line == SEPARATOR:
            block.has_expectation = True
        elif block.commands and not line.strip():
            blocks.append(block)
            block = Block(number + 1)
        else:
            block.head.append(line)
            if line.strip() and not line.startswith("#"):
                block.commands.append(parse_command(line))
    if block.head or block.has_expectation:
        blocks.append(block)
    return blocks


def play(blocks: Iterable[Block], stage: object) -> str:
    """Run all commands on a stage, and return the text of the file with the actual output."""
    lines: list[str] = []
    for block in blocks:
        lines += block.head
        if not block.commands and not block.has_expectation:
            continue
        trace: list[str] = []
        for command in block.commands:
            with logged_lines() as logged:
                trace += perform(command, stage) + logged
        lines += [SEPARATOR, *trace, ""]
    while lines and not lines[-1].strip():
        lines.pop()
    return "\n".join([*lines, ""])


@contextlib.contextmanager
def logged_lines() -> Iterator[list[str]]:
    """Capture what the broker logs at INFO level. Traces include the log because operators rely on it."""
    logger, handler, lines = logging.getLogger("tinykraft"), logging.Handler(), list[str]()
    handler.emit = lambda record: lines.append(f"{record.levelname} {_RANDOM_SUFFIX.sub('', record.getMessage())}")
    level = logger.level
    logger.setLevel(logging.INFO)
    logger.addHandler(handler)
    try:
        yield lines
    finally:
        logger.removeHandler(handler)
        logger.setLevel(level)


def perform(command: Command, stage: object) -> list[str]:
    """Run one command and return its output lines."""
    method = getattr(stage, "do_" + command.name.replace("-", "_"), None)
    if method is None:
        known = sorted(name.removeprefix("do_").replace("_", "-") for name in dir(stage) if name.startswith("do_"))
        raise ScenarioError(f"{command.name} is no command; there are {', '.join(known)}")
    try:
        output: Trace = method(command)
    except KafkaError as error:
        return [f"{command.name}: {error.code.name}" + (f": {error.message}" if error.message else "")]
    if output is None:
        return []
    found = output.splitlines() if isinstance(output, str) else list(output)
    if blank := [line for line in found if not line.strip()]:
        raise ScenarioError(f"{command.name} left {len(blank)} blank lines; a blank line ends a block")
    return found


def run_scenario(path: Path, stage: object, *, rewrite: bool = False) -> None:
    """Run a scenario file; raises AssertionError with a diff if the output differs. With `rewrite`, update the file instead."""
    text = path.read_text(encoding="utf-8")
    played = play(parse(text), stage)
    if rewrite:
        path.write_text(played, encoding="utf-8")
        return
    if played != text:
        difference = "\n".join(
            difflib.unified_diff(text.splitlines(), played.splitlines(), "expected", "happened", n=5, lineterm="")
        )
        raise AssertionError(f"{path.name} leaves another trace (if that is right: pytest --rewrite):\n{difference}")


def scenario_files(test_file: str) -> list[Path]:
    """The scenarios in `testdata/` beside a test module."""
    found = sorted((Path(test_file).parent / "testdata").glob("*.txt"))
    assert found, f"there are no scenarios beside {test_file}"
    return found
