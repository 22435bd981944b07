"""Tests `run_in_fork`. Each case runs in a new Python, because only a process with one thread may fork."""

import subprocess
import sys

import pytest

pytestmark = [pytest.mark.ci, pytest.mark.skipif(sys.platform != "linux", reason="other systems do not fork")]
PROGRAM = """
import os, sys, time
from board_cli.errors import CliError
from board_cli.running.startup.steps import run_in_fork

def step(say):
    import colorsys
    say("a warning")
    exec(sys.argv[1])

try:
    run_in_fork(step, lambda: exec(sys.argv[2]), print)
except Exception as error:
    print(type(error).__name__, error)
print("colorsys" in sys.modules, open(f"/proc/self/task/{os.getpid()}/children").read())
"""
ENDED = "CliError a step of the start has ended with status {}; the lines above may say why"


@pytest.mark.full
@pytest.mark.parametrize(
    ("step", "check", "lines"),
    [
        ("", "", ["a warning"]),
        ("raise CliError('no topic')", "", ["a warning", "CliError no topic"]),
        ("open('/missing')", "", ["a warning", "FileNotFoundError [Errno 2] No such file or directory: '/missing'"]),
        ("1 / 0", "", [ENDED.format(1)]),
        ("os.kill(os.getpid(), 9)", "", [ENDED.format(-9)]),
        ("time.sleep(600)", "raise InterruptedError('stopped')", ["InterruptedError stopped"]),
    ],
    ids=["success", "refusal", "os-error", "defect", "killed", "cancelled"],
)
def test_step_reports_its_outcome_and_leaves_no_module_or_process(step, check, lines):
    done = subprocess.run([sys.executable, "-c", PROGRAM, step, check], capture_output=True, text=True, timeout=60, check=True)
    assert done.stdout.splitlines() == [*lines, "False "]
    assert ("ZeroDivisionError" in done.stderr) == (step == "1 / 0")
