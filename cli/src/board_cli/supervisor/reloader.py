"""The file watcher of `./board up --reload`: it applies new migrations, and has the changed services restarted.

It is a child of the supervisor, which must have no threads, and writes to the supervisor's output. Its arguments are the data
directory, and the time since which saved files count, which is from before the board's processes have started.
"""

import ast
import sys
import tomllib
import traceback
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any

import watchfiles

from board_cli import hints, manifests
from board_cli.deployment.layout import Layout
from board_cli.errors import CliError
from board_cli.installation import PROGRAM
from board_cli.running.clients import supervisor
from board_cli.running.processes import sources
from board_cli.running.startup import stores
from board_cli.running.startup.steps import Say
from board_cli.services import DIRECTORY, ROOT, SERVICES, BadManifest, Service
from board_cli.terminal import Terminal

QUIET_MS = 100  # A burst of saves ends after this pause.
TIMEOUT_MS = 1000
MANIFESTS = "*/pyproject.toml"


class Reloader:
    """Compares the files with their last known versions. Events alone would miss the files of a moved directory."""

    def __init__(self, layout: Layout, services: Iterable[Service], say: Say, since_ns: int) -> None:
        self._layout = layout
        self._say = say
        self._directories = {service: sources.source_directories(service.directory) for service in services}
        self.watched = {directory for directories in self._directories.values() for directory in directories}
        self._versions = {path: version for path, version in self._scan().items() if version < since_ns}
        self._unmigrated: set[Service] = set()
        self._manifests_at_start = {path: _without_routes(path) for path in DIRECTORY.glob(MANIFESTS)}

    def _scan(self) -> dict[Path, int]:
        return sources.versions(self.watched) | sources.change_times(DIRECTORY.glob(MANIFESTS))

    def reload(self) -> None:
        """Act on the files that were added, changed or removed since the last call."""
        versions = self._scan()
        changed = sorted({path for path, _ in versions.items() ^ self._versions.items()})
        self._versions = versions
        for path in changed:
            sources.forget_bytecode(path)
            self._check(path)
        rerouted = self._rerouted_services([path for path in changed if path.match(MANIFESTS)])
        concerned = []
        for service, directories in self._directories.items():
            files = [path for path in changed if sources.concerns(path, directories)]
            if files or service.name in rerouted:
                concerned.append(service.name)
                self._migrate(service, files)
        if not concerned:
            return
        what = _shown(changed[0]) if len(changed) == 1 else f"{len(changed)} files"
        self._say(f"{what} changed; reloading {', '.join(concerned)}")
        names = [spec.name for spec in self._layout.processes() if spec.name.split()[0] in concerned]
        supervisor.request(self._layout, supervisor.Action.RELOAD, names)

    def _rerouted_services(self, changed_manifests: list[Path]) -> set[str]:
        """Return the services that must restart to see new `routes`, and say what else these manifests need."""
        if not changed_manifests:
            return set()
        try:
            manifests.check()
        except BadManifest as error:
            self._say(str(error))
            return set()
        names = set()
        for path in changed_manifests:
            if _without_routes(path) == self._manifests_at_start.get(path):
                self._say(f"if you have changed routes, run {PROGRAM} compose, which writes them into the Caddyfile")
                names |= {path.parent.name, "web"}  # Web forwards the routes, and the service answers CORS requests for them.
            else:
                self._say(f"{_shown(path)} changed; that takes effect when you stop the board and start it again")
        return names

    def _check(self, path: Path) -> None:
        """Report what a restart would not show, such as a syntax error in a module that is imported only later."""
        if path.suffix != ".py":
            return
        try:
            ast.parse(path.read_bytes(), path)
        except OSError:
            return  # The file was removed.
        except (SyntaxError, ValueError) as error:
            self._say(f"{_shown(path)} is not valid Python:\n{''.join(traceback.format_exception_only(error)).rstrip()}")

    def _migrate(self, service: Service, files: list[Path]) -> None:
        """Apply the service's new migrations. After a failure, each save of its code tries again."""
        if not service.database:
            return
        if any(path.name == "models.py" and path.is_relative_to(service.directory) for path in files):
            self._say(f"if you have changed a field, run {PROGRAM} makemigrations {service.name}")
        if any(map(sources.is_ready_migration, files)):
            self._unmigrated.add(service)
        if service not in self._unmigrated:
            return
        self._say(f"migrating {service.name}")
        try:
            stores.migrate(self._layout, service, check=lambda: None)
        except CliError as error:
            self._say(f"{error}\nmend it and save, or run {PROGRAM} manage {service.name} migrate")
        else:
            self._unmigrated.remove(service)


def _without_routes(manifest: Path) -> dict[str, Any]:
    """Return the settings of a pyproject.toml that only a new start of the board applies; none if it is unreadable."""
    try:
        tables = tomllib.loads(manifest.read_text("utf-8"))
    except (OSError, ValueError):
        return {}
    tables.get("tool", {}).get("board", {}).pop("routes", None)
    return tables


def _shown(path: Path) -> str:
    return str(path).removeprefix(f"{ROOT}/")


def _saves(directories: list[Path], *, force_polling: bool | None = None) -> Iterator[None]:
    """Yield once when the watch is in place, and then after each burst of changes."""
    bursts = watchfiles.watch(
        *directories,
        # The default filter ignores a whole checkout that lies below a directory such as `.tox`.
        watch_filter=lambda _, path: "__pycache__" not in path,
        step=QUIET_MS,
        rust_timeout=TIMEOUT_MS,
        yield_on_timeout=True,
        force_polling=force_polling,
        ignore_permission_denied=True,
    )
    for number, changes in enumerate(bursts):
        if changes or number == 0:
            yield


def _watch(reloader: Reloader, say: Say) -> None:
    directories = [path for path in (DIRECTORY, *reloader.watched) if path.is_dir() and DIRECTORY not in path.parents]
    try:
        for _ in _saves(directories):
            reloader.reload()
    except (OSError, RuntimeError) as error:  # An IDE may have used up the system's file watches.
        say(f"polling for saved files, because they cannot be watched: {error}")
        for _ in _saves(directories, force_polling=True):
            reloader.reload()


def main() -> None:
    data = Path(sys.argv[1])
    terminal = Terminal()

    def say(text: str) -> None:
        terminal.say(f"board: {text}")

    with hints.naming(data, ["manage", "status"]):
        try:
            _watch(Reloader(supervisor.require_ready(data), SERVICES.values(), say, since_ns=int(sys.argv[2])), say)
        except CliError as error:
            sys.exit(f"board: reloading has failed: {error}")


if __name__ == "__main__":
    main()
