"""Tests of the reused JVM in peers/java.py: a program's output and exit status equal those in a new JVM, whatever ran before.

To save start-up time, `run_program` and `tool` run Java programs in one long-lived ("warm") JVM. java/Habits.java does one thing
that could disturb such a JVM (a "habit"), selected by its first argument.
"""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest
from peers.apache_kafka import TOOLS, tool
from peers.java import PROGRAM_FLAGS, compiled, jars, java, run_program

from .conftest import Target

pytestmark = [pytest.mark.soak, pytest.mark.usefixtures("kafka_jars"), pytest.mark.timeout(300)]
SOURCE = Path(__file__).with_name("java") / "Habits.java"
TIMEOUT_SECONDS = 120
INPUT = "하나\ntwo"  # Korean "one", to test the encoding.
TIMES = re.compile(r"^\[[^]]+\]", re.MULTILINE)  # The timestamp at the start of a log line.
Done = subprocess.CompletedProcess[str]


def in_new_jvm(main: str, *arguments: str, stdin: str = "") -> Done:
    """Run a program in a new JVM."""
    command = java([*PROGRAM_FLAGS, main, *arguments], classpath=[compiled(SOURCE), *jars()])
    return subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=TIMEOUT_SECONDS, check=False)


def in_warm_jvm(habit: str) -> Done:
    return run_program("Habits", habit, classes=[compiled(SOURCE)], stdin=INPUT, timeout_seconds=TIMEOUT_SECONDS)


def seen(done: Done) -> tuple[int, str, str]:
    """Return the exit status and both outputs, with timestamps masked."""
    return done.returncode, TIMES.sub("[time]", done.stdout), TIMES.sub("[time]", done.stderr)


@pytest.mark.parametrize(
    ("habit", "status"),
    [
        ("keeps-state", 0),
        ("reads", 0),
        ("exits", 3),
        ("fails", 1),
        ("exits-by-itself", 5),
        ("exits-elsewhere", 6),
        ("has-hooks", 0),
        ("outlives-main", 0),
        ("leaves-a-daemon", 0),
        ("closes-its-output", 7),
    ],
)
def test_program_behaves_as_in_a_new_jvm(habit: str, status: int) -> None:
    expected = seen(in_new_jvm("Habits", habit, stdin=INPUT))
    assert expected[0] == status
    assert expected[1] + expected[2]
    assert [seen(in_warm_jvm(habit)) for _ in range(2)] == [expected] * 2


@pytest.mark.parametrize(
    ("name", "arguments"),
    [
        ("topics", ("--describe", "--topic", "absent")),
        ("consumer-groups", ("--describe", "--group", "absent")),
        ("configs", ("--describe", "--all", "--entity-type", "brokers", "--entity-name", "1")),
        ("console-producer", ("--no-such-option",)),
    ],
    ids=["topics", "consumer-groups", "configs", "console-producer"],
)
def test_tool_behaves_as_in_a_new_jvm(ours: Target, name: str, arguments: tuple[str, ...]) -> None:
    arguments = ("--bootstrap-server", ours.bootstrap_servers, *arguments)
    assert seen(tool(name, *arguments)) == seen(in_new_jvm(TOOLS[name], *arguments))


def test_hanging_program_times_out_and_the_next_one_runs(tmp_path: Path) -> None:
    with pytest.raises(subprocess.TimeoutExpired):
        run_program("Habits", "hangs", str(tmp_path / "held"), classes=[compiled(SOURCE)], timeout_seconds=1)
    assert in_warm_jvm("reads").stdout == "읽음 하나\n읽음 two\n"  # "읽음" means "read".


def test_jvm_exits_when_the_test_process_is_killed(tmp_path: Path) -> None:
    """The test process is killed while a program holds a pipe open, so end-of-file on the pipe shows that the JVM has exited."""
    held = tmp_path / "held"
    os.mkfifo(held)
    arguments = f"'Habits', 'hangs', {str(held)!r}, classes=[{str(compiled(SOURCE))!r}], timeout_seconds={TIMEOUT_SECONDS}"
    code = f"from peers.java import run_program; run_program({arguments})"
    tests = subprocess.Popen([sys.executable, "-c", code], cwd=Path(__file__).parents[1])
    try:
        with held.open("rb") as pipe:
            assert pipe.read(1)
            tests.kill()
            assert pipe.read() == b""
    finally:
        tests.kill()
        tests.wait()
