"""Finds the warnings, errors and tracebacks among the lines of a log, in the formats of all programs that a board runs."""

import re
from collections.abc import Iterable
from dataclasses import dataclass

# Python's and Java's loggers and PostgreSQL begin a line with the time. Valkey puts its process id and role before that.
_TIME = re.compile(r"\[?\d{4}-\d\d-\d\d[T ][\d:.,+]+(\]| UTC \[\d+\]|:)? |\d+:[CMSX] \d+ \w+ \d{4} [\d:.]+ ")
_PROBLEM = re.compile(
    r"\[?(WARN|WARNING|ERROR|CRITICAL|FATAL|PANIC)\b"
    r"|%[0-4]\|"  # librdkafka writes the levels of syslog, in which 4 is a warning.
    r"|\S.*:\d+: \w*Warning: "  # Python's `warnings`
    r"|(board: )?(warning|error|CommandError): "
    # The supervisor's lines have no level.
    r"|board: .*(died \(|does not start|keeps dying|is frozen;|is not ready:|did not end within|cannot write )"
)
_VALKEY_WARNING = re.compile(r"# (?!\w+ is now ready to exit)")  # Valkey marks its last line like a warning.
_TRACEBACK = re.compile(r"[ +]*(Exception Group )?Traceback \(most recent call last\)|Fatal Python error|Exception ignored")
_OTHER_MESSAGE = re.compile(r"%[5-7]\||(DEBUG|INFO)\b")


@dataclass(frozen=True)
class Problem:
    """One message with the lines that continue it. `text` begins with the level, if there is one, and lacks the time."""

    process: str
    text: str

    @property
    def first_line(self) -> str:
        return self.text.partition("\n")[0]

    @property
    def has_traceback(self) -> bool:
        return any(map(_TRACEBACK.match, self.text.split("\n")))


def find_problems(process: str, lines: Iterable[str]) -> list[Problem]:
    """`lines` are those of `board_cli.running.processes.log_files`, which turns a service's JSON into text."""
    messages: list[list[str]] = []
    is_in_problem = False
    for line in lines:
        time = _TIME.match(line)
        text = line[time.end() :] if time else line
        if time and _VALKEY_WARNING.match(text):
            text = f"WARNING {text.removeprefix('# ')}"
        if _PROBLEM.match(text) or (_TRACEBACK.match(text) and not (is_in_problem and _takes_traceback(messages[-1]))):
            messages.append([text])
            is_in_problem = True
        elif time or _OTHER_MESSAGE.match(text):
            is_in_problem = False
        elif is_in_problem:
            messages[-1].append(text)
    return [Problem(process, "\n".join(message)) for message in messages]


def _takes_traceback(message: list[str]) -> bool:
    """Return whether a traceback continues the message: as its first, or after the empty line between chained exceptions."""
    return not any(map(_TRACEBACK.match, message)) or message[-1] == ""
