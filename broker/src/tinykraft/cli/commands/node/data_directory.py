"""Provides the log directory of a node whose settings name none: a private one among the user's data.

Releases up to 1.4.0 used `FORMER`, which everybody can read and which many systems empty at a boot. Its data is moved, but only
if it belongs to this user, because anybody can create a directory in /tmp. An interrupted move leaves a whole copy in one place.
"""

import errno
import os
import shutil
import stat
import sys
from collections.abc import Callable, Mapping
from pathlib import Path

from tinykraft.config import ConfigError
from tinykraft.log.properties import MetaProperties
from tinykraft.storage.port import PRIVATE_MODE
from tinykraft.storage.real import RealLock, RealStorage

FORMER = Path("/tmp/board-broker-logs")  # noqa: S108 - its owner is checked
LOCK = ".lock"
ADVICE = "name a directory for the data, as in --override log.dirs=DIRECTORY"


def names_a_directory(settings: Mapping[str, str]) -> bool:
    is_controller_only = settings.get("process.roles", "").strip(", ") == "controller"
    if is_controller_only and settings.get("metadata.log.dir"):
        return True
    return "log.dir" in settings or bool(settings.get("log.dirs", "").strip(", "))


def default_directory() -> Path:
    """Return `tinykraft` in the platform's directory for a user's data. Raises ConfigError if the user has no home."""
    # The XDG Base Directory Specification says that a relative path is ignored.
    chosen = Path(os.environ.get("LOCALAPPDATA" if sys.platform == "win32" else "XDG_DATA_HOME", ""))
    if chosen.is_absolute():
        return chosen / "tinykraft"
    home = Path(os.path.expanduser("~"))
    if not home.is_absolute():
        raise ConfigError(f"this user has no home directory: {ADVICE}")
    within_home = {"win32": "AppData/Local", "darwin": "Library/Application Support"}.get(sys.platform, ".local/share")
    return home / within_home / "tinykraft"


def prepare(directory: Path, warn: Callable[[str], None]) -> None:
    """Make the default directory exist and be private, with the data of `FORMER`. Raises ConfigError if that fails."""
    try:
        _take_over_former(directory, warn)
        directory.parent.mkdir(PRIVATE_MODE, parents=True, exist_ok=True)
        if not directory.exists():
            return  # The node creates it, as it does any log directory.
        if sys.platform != "win32" and directory.stat().st_uid != os.geteuid():
            raise ConfigError(f"{directory} belongs to another user: {ADVICE}")
        directory.chmod(PRIVATE_MODE)
    except OSError as error:
        raise ConfigError(f"cannot keep the data in {directory} ({error}): {ADVICE}") from error


def _take_over_former(directory: Path, warn: Callable[[str], None]) -> None:
    try:
        # A link is not followed, because another user could point it at any directory of this one.
        former = FORMER.lstat()
    except OSError:
        return
    is_in_use = os.path.exists(directory / MetaProperties.FILE)
    if sys.platform != "win32" and former.st_uid != os.geteuid():
        if not is_in_use:
            warn(f"{FORMER}, where earlier releases kept their data, belongs to another user and is not used")
        return
    # On Windows, `stat` does not tell the owner.
    is_own_directory = sys.platform != "win32" and stat.S_ISDIR(former.st_mode)
    if is_own_directory:
        FORMER.chmod(PRIVATE_MODE)
    if not os.path.exists(FORMER / MetaProperties.FILE):
        return
    if is_in_use:
        warn(f"{FORMER} has data of an earlier release, but {directory} is used; delete the former, or name it in log.dirs")
    elif is_own_directory:
        _move_former(directory)
        warn(f"moved the data from {FORMER} to {directory}")
    else:
        raise ConfigError(f"{FORMER} has data of an earlier release: move that to {directory} if it is yours, or {ADVICE}")


def _move_former(directory: Path) -> None:
    try:
        lock = RealLock(str(FORMER / LOCK))
    except BlockingIOError as error:
        raise ConfigError(f"{FORMER} is used by another process: stop it, so that its data can move, or {ADVICE}") from error
    storage = RealStorage(lambda callback: None)
    try:
        directory.parent.mkdir(PRIVATE_MODE, parents=True, exist_ok=True)
        try:
            FORMER.rename(directory)
        except OSError as error:
            if error.errno != errno.EXDEV:
                raise
            _copy_former(directory, storage)
            shutil.rmtree(FORMER, ignore_errors=True)  # What stays is private, and the next start names it.
        storage.fsync_directory(str(directory.parent))
    except OSError as error:
        raise ConfigError(
            f"cannot move the data from {FORMER} to {directory} ({error}): move it yourself, and {ADVICE}"
        ) from error
    finally:
        storage.close()
        lock.release()


def _copy_former(directory: Path, storage: RealStorage) -> None:
    """Copy to another file system. The copy gets its name only when all of it is on the disk."""
    partial = directory.with_name(f"{directory.name}.partial")
    storage.remove_tree(str(partial))
    partial.mkdir(PRIVATE_MODE)
    try:
        # Closing any descriptor of the lock file would release this process's lock.
        shutil.copytree(FORMER, partial, ignore=shutil.ignore_patterns(LOCK), dirs_exist_ok=True)
        storage.fsync_all([str(path) for path in (partial, *partial.rglob("*"))])
        partial.rename(directory)
        storage.fsync_directory(str(directory.parent))
    except shutil.Error as error:
        _, _, reason = error.args[0][0]  # It lists the source, the target and the reason for every file that has failed.
        raise OSError(reason) from error
    finally:
        storage.remove_tree(str(partial))
