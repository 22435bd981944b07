"""The entry point of a service's containers in docker-compose.dev.yml: runs manage.py, and restarts it when a file is saved.

This process imports the third-party libraries once, and forks each child, so a restart imports only the checkout's code. It
outlives a child that fails, so the container stays up, and the next save recovers from a syntax error (ADR 0156).
"""

import argparse
import importlib
import os
import runpy
import signal
import sys
import time
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from board_cli.compose.changes import Changes
from board_cli.deployment import preloaded
from board_cli.running.processes import container_parent, fork_server, sources
from board_cli.services import IN_CHECKOUT, ROOT, SERVICES, BadManifest, Service, declared

SERVER = "web"
LONG_RUNNING_COMMANDS = (SERVER, "worker", "jobs")
POLL_SECONDS = 1.0
EXIT_POLL_SECONDS = 0.05
RESTART_GRACE_SECONDS = 3.0  # After this, the old code is killed: it may be in an endless loop, or at a breakpoint.
SHUTDOWN_GRACE_SECONDS = 12.0  # Docker kills the container after 15.
# A child that has failed is also retried without a save, because the cause may be a store that was down.
RETRY_SECONDS_MIN = 2.0
RETRY_SECONDS_MAX = 60.0
STOP_SIGNALS = {signal.SIGTERM, signal.SIGINT}
SIGNALS = {*STOP_SIGNALS, signal.SIGCHLD}


def say(text: str) -> None:
    sys.stderr.write(f"reload: {text}\n")


class Reloader:
    """Keeps one child running. After a migration was saved, a child that deals with it must succeed first."""

    def __init__(self, service: Service, arguments: list[str]) -> None:
        self._service = service
        self._arguments = arguments
        # Web forwards the routes that the manifests declare.
        manifests = [other.directory / "pyproject.toml" for other in SERVICES.values() if service.name in ("web", other.name)]
        self._changes = Changes(sources.source_directories(service.directory), manifests)
        self._child: int | None = None
        self._must_migrate = False
        self._start_at = 0.0
        self._retry_seconds = RETRY_SECONDS_MIN

    def run(self) -> list[str] | None:
        """Return the arguments of manage.py in each forked child, and None in this process when the container stops."""
        signal.pthread_sigmask(signal.SIG_BLOCK, SIGNALS)  # `sigtimedwait` receives them.
        while True:
            if self._child is None and time.monotonic() >= self._start_at:
                self._child = os.fork()
                if self._child == 0:
                    os.setsid()  # Its own children can then be killed with it.
                    signal.pthread_sigmask(signal.SIG_UNBLOCK, SIGNALS)
                    return self._next_arguments()
            received = signal.sigtimedwait(SIGNALS, POLL_SECONDS)
            if received and received.si_signo in STOP_SIGNALS:
                self._stop(SHUTDOWN_GRACE_SECONDS)
                return None
            self._notice_exit()
            if changed := self._changes.take():
                self._restart(changed)

    def _next_arguments(self) -> list[str]:
        if not self._must_migrate:
            return self._arguments
        if self._arguments[0] == SERVER:
            return ["migrate", "--no-input"]
        return ["migrate", "--check"]  # It fails until the server's container has migrated.

    def _restart(self, changed: Sequence[Path]) -> None:
        say(f"{changed[0].relative_to(ROOT)} has changed; restarting")
        self._stop(RESTART_GRACE_SECONDS)
        if self._service.database and any(map(sources.is_ready_migration, changed)):
            self._must_migrate = True
        self._start_at = 0.0
        self._retry_seconds = RETRY_SECONDS_MIN

    def _notice_exit(self) -> None:
        status = self._reap()
        if status is None:
            return
        if status == 0 and self._must_migrate:
            self._must_migrate = False
            return
        if self._must_migrate:
            problem = f"the container {self._service.name} has not applied the migrations"
        else:
            problem = f"the process has exited with status {status}"
        say(f"{problem}; trying again at the next save, or in {self._retry_seconds:.0f} s")
        self._start_at = time.monotonic() + self._retry_seconds
        self._retry_seconds = min(2 * self._retry_seconds, RETRY_SECONDS_MAX)

    def _reap(self) -> int | None:
        """Return the child's exit status if it has just ended."""
        if self._child is None:
            return None
        pid, status = os.waitpid(self._child, os.WNOHANG)
        if pid == 0:
            return None
        with suppress(ProcessLookupError):
            os.killpg(pid, signal.SIGKILL)  # What it has left behind could hold its port.
        self._child = None
        return os.waitstatus_to_exitcode(status)

    def _stop(self, grace_seconds: float) -> None:
        child = self._child
        if child is None:
            return
        os.kill(child, signal.SIGTERM)
        deadline = time.monotonic() + grace_seconds
        while self._reap() is None:
            if time.monotonic() > deadline:
                os.kill(child, signal.SIGKILL)
            time.sleep(EXIT_POLL_SECONDS)


def preload_libraries() -> None:
    """Import the third-party libraries, and make sure that a child imports all of the checkout's packages anew."""
    ours = {path.name for path in ROOT.glob("libs/*/src/*")}
    fork_server.preload([name for name in (*preloaded.MODULES, "psycopg") if name.partition(".")[0] not in ours])
    for name in list(sys.modules):
        if name.partition(".")[0] in ours:
            del sys.modules[name]


def main() -> None:
    try:
        declared()
    except BadManifest as error:
        sys.exit(f"reload: {error}")
    parser = argparse.ArgumentParser()
    parser.add_argument("--drills", action="store_true", help="run below the parent process through which drills interrupt it")
    parser.add_argument("service", choices=SERVICES)
    parser.add_argument("arguments", nargs=argparse.REMAINDER)
    options = parser.parse_args()
    service = SERVICES[options.service]
    # Python would silently fall back to the image's code.
    if not IN_CHECKOUT or not os.access(ROOT / "libs/servicekit/src", os.R_OK):
        sys.exit("reload: the container may not read your checkout; allow it with: chmod -R o+rX cli libs services")
    os.chdir(service.directory)
    arguments = options.arguments
    if arguments and arguments[0] in LONG_RUNNING_COMMANDS:  # `docker compose run NAME shell` runs only once.
        if not options.drills:
            preload_libraries()
        arguments = Reloader(service, arguments).run()
        if arguments is None:
            return
        if options.drills:
            os.execv(sys.executable, [sys.executable, "-IS", container_parent.__file__, sys.executable, "manage.py", *arguments])
    importlib.invalidate_caches()
    sys.argv = ["manage.py", *arguments]
    runpy.run_path("manage.py", run_name="__main__")


if __name__ == "__main__":
    main()
