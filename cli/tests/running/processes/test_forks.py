"""Tests of the fork servers with real processes: a forked process behaves like a new program, and survives a server failure.

A fork server imports modules once, and the supervisor's processes are forked from it to share that memory. `Forks(layout, check,
print function, modules)` manages the main server. During startup, `prepare` adds a server for the modules that several process
specs name in `shares`. `Child.end_of()` is None while a process runs, and `ends_within` waits and then kills it.
"""

import json
import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import closing
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from board_cli.deployment.layout import Layout
from board_cli.deployment.preloaded import BROKER_MODULES, MODULES
from board_cli.deployment.process_spec import ProcessSpec
from board_cli.running.processes import forks as forks_module
from board_cli.running.processes.child import Child
from board_cli.running.processes.forks import Forks
from board_cli.running.processes.launching import Forked
from board_cli.services import SERVICES
from process_states import is_alive
from waiting import wait_until

# Python does not import colorsys by itself, so it shows that a process was forked. The second name only lengthens the server's
# command line, which a fork overwrites with its own.
PRELOADED = ("colorsys", "not_installed" * 40)
# Prints everything in which a forked process could differ from a new program.
SELF_PORTRAIT = """
import json, os, random, signal, sys
print(json.dumps({
    "name": __name__, "argv": sys.argv, "path": sys.path[0], "cwd": os.getcwd(), "word": os.environ.get("WORD"),
    "home": os.environ.get("HOME"), "stdin": sys.stdin.read(), "parent": os.getppid(), "leads": os.getsid(0) == os.getpid(),
    "files": sorted(os.listdir("/dev/fd")),
    "shown": sys.platform == "linux" and open("/proc/self/cmdline").read().rstrip("\\0"),
    "sigterm": str(signal.getsignal(signal.SIGTERM)), "random": random.random(), "modules": list(sys.modules),
}))
"""
SLEEPER = "import time\nprint('up', flush=True)\ntime.sleep(600)"


class Family:
    """Starts children of this process from one `Forks`. `portrait` runs one to its end, and parses the JSON that it prints."""

    def __init__(self, data: Path) -> None:
        self.layout = Layout(data)
        self.layout.paths.log_directory.mkdir()
        self.output: list[str] = []
        self.forks = Forks(self.layout, lambda: None, self.output.append, (*PRELOADED, "random"))
        self.children: list[Child] = []

    def spec(self, code: str) -> ProcessSpec:
        (self.layout.data / "script.py").write_text(code)
        command = (sys.executable, "script.py", "a b", "한글")
        return ProcessSpec("web", command, self.layout.data, {"WORD": "hello", "PYTHONUTF8": "1"}, 0, 0, forked=True)

    def start(self, spec: ProcessSpec) -> Child:
        self.children.append(child := Child(spec, self.layout.paths.log_directory / f"{len(self.children)}.log", self.forks.fork))
        child.start()
        return child

    def portrait(self, spec: ProcessSpec) -> dict[str, Any]:
        child = self.start(spec)
        wait_until(child.end_of, "its end")
        assert child.end_of() == "exit status 0", child.log_tail()
        found: dict[str, Any] = json.loads(child.log_path.read_text())
        return found

    def close(self) -> None:
        for child in self.children:
            child.ends_within(0)
        self.forks.close()


@pytest.fixture
def family(tmp_path: Path) -> Iterator[Family]:
    with closing(Family(tmp_path)) as made:
        yield made


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux has a fork server")
def test_forked_process_is_like_a_new_program_that_has_imported_the_modules(family: Family) -> None:
    spec = family.spec(SELF_PORTRAIT)
    program, first, second = family.portrait(replace(spec, forked=False)), family.portrait(spec), family.portrait(spec)
    assert ["colorsys" in found.pop("modules") for found in (program, first, second)] == [False, True, True]
    assert len({found.pop("random") for found in (program, first, second)}) == 3
    assert program == first == second
    assert (first["parent"], first["leads"], first["word"], first["home"]) == (os.getpid(), True, "hello", None)


@pytest.mark.ci
@pytest.mark.parametrize(
    ("code", "end", "last_line"),
    [
        ("import atexit, sys\natexit.register(print, 'bye')\nsys.exit(2)", "exit status 2", "bye"),
        ("raise KeyError('what')", "exit status 1", "KeyError: 'what'"),
        ("import os\nprint('last', flush=True)\nos.kill(os.getpid(), 9)", "killed by SIGKILL", "last"),
    ],
)
def test_exit_status_and_last_output_of_a_forked_process_are_reported(
    family: Family, code: str, end: str, last_line: str
) -> None:
    child = family.start(family.spec(code))
    wait_until(child.end_of, "its end")
    assert isinstance(child.process, Forked)
    assert (child.end_of(), child.log_tail().splitlines()[-1].strip()) == (end, last_line)


@pytest.mark.ci
def test_forked_processes_survive_their_server_which_is_then_restarted(family: Family) -> None:
    first, server = family.start(family.spec(SLEEPER)), family.forks.pid
    assert server is not None
    os.kill(server, signal.SIGKILL)
    wait_until(lambda: family.forks.pid is None, "the server's end")
    second = family.start(first.spec)
    assert isinstance(second.process, Forked) and family.forks.pid not in (None, server)
    assert (first.end_of(), family.output) == (None, [])
    first.signal(signal.SIGTERM)
    assert first.ends_within(60) and first.end_of() == "killed by SIGTERM"
    assert not second.ends_within(0.05) and second.end_of() == "killed by SIGKILL"


@pytest.mark.ci
def test_a_server_that_hangs_is_replaced(family: Family, monkeypatch: pytest.MonkeyPatch) -> None:
    spec = family.spec(SELF_PORTRAIT)
    family.portrait(spec)
    assert family.forks.pid is not None
    os.kill(family.forks.pid, signal.SIGSTOP)
    monkeypatch.setattr(forks_module, "FORK_SECONDS", 0.05)
    assert "colorsys" not in family.portrait(spec)["modules"]
    assert "web starts without the fork server, and takes more memory: no answer" in family.output[0]
    assert "colorsys" in family.portrait(spec)["modules"]


@pytest.mark.ci
def test_server_that_fails_at_its_first_fork_is_not_tried_again(family: Family) -> None:
    family.forks = Forks(family.layout, lambda: None, family.output.append, (".relative",))  # Importing this name fails.
    assert [family.portrait(family.spec(SELF_PORTRAIT))["word"] for _ in range(2)] == ["hello", "hello"]
    assert len(family.output) == 1


def test_without_prctl_processes_start_as_new_programs(family: Family, monkeypatch: pytest.MonkeyPatch) -> None:
    """The fork servers need Linux's prctl, which the patched C library lacks."""
    monkeypatch.setattr("ctypes.CDLL", lambda name: object())
    family.forks = Forks(family.layout, lambda: None, family.output.append, PRELOADED)
    spec = replace(family.spec(SELF_PORTRAIT), shares=("sched",))
    family.forks.begin()
    family.forks.prepare([spec, spec])
    assert {"colorsys", "sched"}.isdisjoint(family.portrait(spec)["modules"])
    assert (family.forks.pid, family.output) == (None, [])


@pytest.mark.ci
@pytest.mark.parametrize("forked", [True, False])
def test_shared_modules_are_preloaded_only_during_startup(family: Family, forked: bool) -> None:
    spec = replace(family.spec(SELF_PORTRAIT), shares=("sched",), forked=forked)
    family.forks.prepare([spec, spec])
    found = family.portrait(spec)
    assert "sched" in found["modules"] and ("colorsys" in found["modules"]) == forked
    assert (found["parent"], found["shown"], found["stdin"]) == (os.getpid(), "\0".join(spec.command), "")
    family.forks.close_startup_servers()
    assert "sched" not in family.portrait(spec)["modules"]


@pytest.mark.full
def test_invalid_setting_is_reported_by_the_process_and_not_the_server(family: Family, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("LOG_LEVEL", "loud")
    spec = family.layout.manage_process(SERVICES["popular"], "popular", "check")
    family.forks.prepare([spec, spec])
    child = family.start(spec)
    wait_until(child.end_of, "its end")
    assert child.refused and "LOG_LEVEL='loud' is not allowed" in child.log_tail()


@pytest.mark.ci
def test_server_and_forked_processes_die_with_the_supervisor(family: Family) -> None:
    family.spec(SLEEPER)
    code = """
import sys, time
from pathlib import Path
from board_cli.running.processes.forks import Forks
from board_cli.deployment.layout import Layout
from board_cli.deployment.process_spec import ProcessSpec
forks = Forks(Layout(Path.cwd()), lambda: None, print, ())
copy = forks.fork(ProcessSpec("web", (sys.executable, "script.py"), Path.cwd(), {}, 0, 0, forked=True), open("out", "wb"))
print(forks.pid, copy.pid, flush=True)
time.sleep(600)
"""
    with subprocess.Popen([sys.executable, "-c", code], cwd=family.layout.data, stdout=subprocess.PIPE, text=True) as supervisor:
        assert supervisor.stdout is not None
        pids = [int(word) for word in supervisor.stdout.readline().split()]
        were_alive = [is_alive(pid) for pid in pids]
        supervisor.kill()
    assert were_alive == [True, True]
    wait_until(lambda: not any(map(is_alive, pids)), "their end")


@pytest.mark.full
@pytest.mark.parametrize("modules", [MODULES, BROKER_MODULES], ids=["services", "brokers"])
def test_preloaded_modules_open_no_file_start_no_thread_and_read_no_settings(modules: tuple[str, ...]) -> None:
    code = """
import importlib, os, sys
files, variables = os.listdir("/proc/self/fd"), []
sys.addaudithook(lambda event, _: event == "socket.connect" and sys.exit("a connection"))
getitem = type(os.environ).__getitem__
type(os.environ).__getitem__ = lambda self, name: variables.append(name) or getitem(self, name)
for name in sys.argv[1:]:
    module, _, function = name.partition(":")
    getattr(importlib.import_module(module), function or "__dir__")()
assert not [name for name in variables if name.startswith(("BOARD_", "KAFKA_", "VALKEY_", "DATABASE_", "TOKEN_"))], variables
assert os.listdir("/proc/self/fd") == files, "an open file"
assert len(os.listdir("/proc/self/task")) == 1, "a thread"
assert "django.conf" not in sys.modules or not sys.modules["django.conf"].settings.configured, "settings"
assert "celery._state" not in sys.modules or sys.modules["celery._state"].default_app is None, "an application of Celery"
assert not {"servicekit.settings", *PACKAGES} & sys.modules.keys(), "settings or code of a service"
"""
    code = f"PACKAGES = {[service.package for service in SERVICES.values()]}{code}"
    done = subprocess.run([sys.executable, "-c", code, *modules], env={}, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
