"""Follows the first section of docs/celery.md in a new virtual environment and a new Django project.

`build` and `install` make a wheel and install it, and `must` runs a program and returns its output. The guide's example sends a
task with a countdown, which prints "Hello, Ada".
"""

import os
import re
import shlex
import signal
import subprocess
from contextlib import ExitStack
from pathlib import Path

import pytest
from waiting import wait_until
from wheels import build, foreign_environment, install, must

GUIDE = (Path(__file__).resolve().parents[3] / "docs/celery.md").read_text("utf-8")


@pytest.mark.soak
@pytest.mark.timeout(900)
def test_a_countdown_runs_once_after_all_workers_were_killed(ours, tmp_path):
    programs = install(tmp_path, "django", *build(tmp_path, "libs/celery")).parent
    must(tmp_path, programs / "django-admin", "startproject", "shop")
    site, log, guide = tmp_path / "shop", tmp_path / "log", GUIDE.replace("localhost:9092", ours.bootstrap_servers)
    # Append each Python block of the guide to the file that its first comment names.
    for path, text in re.findall(r"^```python\n# (?:add to )?(shop/\S+)\n(.*?)^```$", guide, re.DOTALL | re.MULTILINE):
        with (site / path).open("a") as file:
            file.write(text)

    def command(beginning):
        """Return the guide's command that begins with this text, with its program taken from the new environment."""
        (line,) = (line for line in guide.splitlines() if line.startswith(beginning))
        program, *arguments = shlex.split(line)
        return [programs / program, *arguments]

    def start_workers(stack):
        """Start four workers, which are killed with SIGKILL when the stack closes."""
        output = stack.enter_context(log.open("a"))
        ready = log.read_text().count(" ready.")
        for name in ("one", "two", "three", "four"):
            arguments = [name if word == "one" else word for word in command("celery -A shop worker")]
            worker = subprocess.Popen(arguments, cwd=site, env=foreign_environment(), stderr=output, start_new_session=True)
            stack.callback(worker.wait)
            stack.callback(os.killpg, worker.pid, signal.SIGKILL)
        wait_until(lambda: log.read_text().count(" ready.") == ready + 4, "four workers to start")

    status = command("tinykraft-celery tinykraft://")
    with ExitStack() as stack:
        start_workers(stack)
        must(site, *command("python manage.py shell"))
        assert must(site, *status) == "celery: 0 waiting, 0 held, 1 delayed, 0 retried, 0 dead\n"
    with ExitStack() as stack:
        start_workers(stack)
        wait_until(lambda: "Hello, Ada" in log.read_text(), "the task to run")
        wait_until(lambda: "0 waiting, 0 held, 0 delayed" in must(site, *status), "the queue to be empty")
    assert log.read_text().count("Hello, Ada") == 1
