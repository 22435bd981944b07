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
COMMON_LIBRARIES = ("servicekit", "events")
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
    return path.suffix in LOADED_SUFFIXES and not path.name.startswith((".", "#"))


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


def versions(directories: Iterable[Path]) -> dict[Path, int]:
    """Return the `change_times` of the files below these directories that processes read only once."""
    files: list[Path] = []
    for directory in directories:
        for parent, subdirectories, names in os.walk(directory):
            if "__pycache__" in subdirectories:
                subdirectories.remove("__pycache__")
            files += [Path(parent, name) for name in names]
    return change_times(filter(needs_restart, files))


def change_times(files: Iterable[Path]) -> dict[Path, int]:
    """Return each file's ctime in nanoseconds. Unlike the mtime, it also advances when an older copy is moved into place."""
    times = {}
    for path in files:
        with suppress(OSError):  # An editor may be replacing the file right now.
            times[path] = path.stat().st_ctime_ns
    return times


def changed_since(directories: Iterable[Path], time_ns: int) -> list[Path]:
    return [path for path, version in versions(directories).items() if version >= time_ns]


def forget_bytecode(path: Path) -> None:
    """Remove a file's .pyc. Python compares only size and whole seconds, so it would miss the second of two quick edits."""
    with suppress(OSError):  # Where nothing can be removed, this process has not written any either.
        for compiled in path.parent.glob("__pycache__/*.pyc"):
            if compiled.name.startswith(f"{path.stem}."):
                compiled.unlink(missing_ok=True)
