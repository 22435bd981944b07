"""Says which changed files of a checkout concern which service. Imports only the standard library."""

import os
import re
import tomllib
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

# A process reads these once: code, the events' schemas, and translations. In debug mode it reads templates and styles each time.
LOADED_SUFFIXES = (".py", ".json", ".po", ".mo")
# A service that `new-service` wrote declares no dependency, and uses these.
COMMON_LIBRARIES = ("servicekit", "events", "rules")
_NO_OPERATIONS = re.compile(rb"^ +operations = \[\s*\]", re.MULTILINE)


def source_directories(service_directory: Path) -> list[Path]:
    """Return the `src` directory of the service in services/NAME, and then those of the libraries that it uses."""
    libraries = service_directory.parent.parent / "libs"
    members: list[Path] = []
    waiting = [service_directory, *(libraries / name for name in COMMON_LIBRARIES)]
    while waiting:
        member = waiting.pop(0).resolve()
        if member not in members:
            members.append(member)
            waiting += _dependencies(member)
    return [member / "src" for member in members]


def _dependencies(member: Path) -> list[Path]:
    """Return the members of the checkout that this one names by path, such as `../../libs/servicekit[service]`."""
    try:
        manifest = tomllib.loads((member / "pyproject.toml").read_text("utf-8"))
    except FileNotFoundError:
        return []
    table = manifest.get("tool", {}).get("bundle", {})
    names = [*table.get("dependencies", ()), *table.get("for-extras", ())]
    return [member / name.partition("[")[0] for name in names if name.startswith("../")]


def needs_restart(path: Path) -> bool:
    """Return whether a process must restart to see this file's change. Editors' lock and backup files do not count."""
    return _is_loaded(path.name)


def _is_loaded(file_name: str) -> bool:
    return file_name.endswith(LOADED_SUFFIXES) and not file_name.startswith((".", "#"))


def concerns(path: Path, directories: Iterable[Path]) -> bool:
    """Return whether a change of this file restarts the service that has these source directories."""
    return needs_restart(path) and any(path.is_relative_to(directory) for directory in directories)


def is_migration(path: Path) -> bool:
    return path.parent.name == "migrations" and path.suffix == ".py"


def is_ready_migration(path: Path) -> bool:
    """Return whether this is a migration with operations. An empty one would count as applied before its author has filled it."""
    with suppress(OSError):
        return is_migration(path) and not _NO_OPERATIONS.search(path.read_bytes())
    return False


def scan(directories: Iterable[Path], files: Iterable[Path] = ()) -> dict[str, os.stat_result]:
    """Return the status of these files, and of those below these directories that processes read only once.

    The paths are strings, because pathlib is too slow for polling.
    """
    paths = [str(path) for path in files]
    for top in directories:
        for directory, subdirectories, names in os.walk(top):
            if "__pycache__" in subdirectories:
                subdirectories.remove("__pycache__")
            paths += [f"{directory}/{name}" for name in names if _is_loaded(name)]
    statuses = {}
    for path in paths:
        with suppress(OSError):  # An editor may be replacing the file right now.
            statuses[path] = os.stat(path)
    return statuses


def versions(directories: Iterable[Path], files: Iterable[Path] = ()) -> dict[Path, int]:
    """Return the ctime in nanoseconds of each file of a `scan`. Unlike the mtime, it advances when an older copy is moved in."""
    return {Path(path): status.st_ctime_ns for path, status in scan(directories, files).items()}


def change_times(files: Iterable[Path]) -> dict[Path, int]:
    return versions((), files)


def changed_since(directories: Iterable[Path], time_ns: int) -> list[Path]:
    return [path for path, version in versions(directories).items() if version >= time_ns]


def forget_bytecode(path: Path) -> None:
    """Remove a file's .pyc. Python compares only size and whole seconds, so it would miss the second of two quick edits."""
    with suppress(OSError):  # Where nothing can be removed, this process has not written any either.
        for compiled in path.parent.glob("__pycache__/*.pyc"):
            if compiled.name.startswith(f"{path.stem}."):
                compiled.unlink(missing_ok=True)
