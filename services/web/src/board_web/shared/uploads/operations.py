"""File operations that work on both a directory and an S3 bucket, through Django's storage API. They raise OSError."""

import hashlib
import secrets
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from django.core.files import File
from django.core.files.base import ContentFile
from django.core.files.storage import FileSystemStorage, Storage, storages
from tinykraft_wire.macos import fsync_path

from board_web.shared.uploads import locations, names


def storage_at(location: str) -> Storage:
    """Return the storage of a value of BOARD_UPLOADS. Raises ImproperlyConfigured if the value is invalid."""
    if locations.is_url(location):
        return storages.create_storage(locations.bucket_settings(location))
    return storages.create_storage({"BACKEND": locations.DIRECTORY_BACKEND, "OPTIONS": {"location": location}})


def listed(storage: Storage, directory: str) -> tuple[list[str], list[str]]:
    """Return the directories and the files in a directory. A missing directory is empty, as in a bucket."""
    try:
        return storage.listdir(directory)
    except FileNotFoundError:
        return [], []


def hidden(storage: Storage, directory: str) -> list[str]:
    """Return the names of the files below a directory that a versioned bucket keeps although they count as deleted."""
    return list(storage.hidden_files(directory)) if hasattr(storage, "hidden_files") else []


def walk(storage: Storage, directories: Iterable[str] = names.PATTERNS) -> Iterator[str]:
    """Yield the names of the board's files below these directories."""
    for directory in directories:
        below, files = listed(storage, directory)
        yield from filter(names.is_ours, (f"{directory}/{file}" for file in sorted(files)))
        # An S3 key with two slashes in a row appears as a directory named ".", which would make the recursion endless.
        yield from walk(storage, (f"{directory}/{name}" for name in sorted(below) if name.isalnum()))


def replace(storage: Storage, name: str, content: "File[Any]") -> None:
    """Store a file under exactly this name. An existing file stays until the new one is complete."""
    if not isinstance(storage, FileSystemStorage) or not storage.exists(name):
        saved_name = storage.save(name, content)  # A bucket overwrites atomically.
    else:
        saved_name = _save_beside(storage, name, content)
    if saved_name != name:
        path = Path(storage.path(saved_name)).replace(storage.path(name))
        fsync_path(path.parent)


def _save_beside(storage: Storage, name: str, content: "File[Any]") -> str:
    """Save under a free name, and return that. Nothing is left after a failure, or retries would fill the disk."""
    free_name = storage.get_available_name(name)
    try:
        return storage.save(free_name, content)
    except OSError:
        storage.delete(free_name)
        raise


def duplicate(storage: Storage, name: str, new_name: str) -> None:
    """Copy a file within a storage, durably enough for the original to be deleted. A missing file is skipped."""
    try:
        original = storage.open(name)
    except FileNotFoundError:
        return
    with original:
        replace(storage, new_name, original)


def probe(storage: Storage) -> None:
    """Write, read and delete a file."""
    with _test_file(storage) as name:
        _digest(storage, name)


def is_same(source: Storage, target: Storage) -> bool:
    """Return whether both storages are the same place under two names, in which case a move would delete the only copies."""
    with _test_file(target) as name:
        return source.exists(name)


@contextmanager
def _test_file(storage: Storage) -> Iterator[str]:
    # The file is named like a data export, so that the periodic cleanup of old exports removes it if a crash leaves it behind.
    name = storage.save(f"exports/{secrets.token_hex(16)}.json", ContentFile(b"{}"))
    try:
        yield name
    finally:
        storage.delete(name)


def copy(source: Storage, target: Storage, name: str) -> None:
    """Copy a file unless the target has the same bytes, and verify the copy. A file that was just deleted is skipped."""
    try:
        original = source.open(name)
    except FileNotFoundError:
        return
    with original:
        digest = _sha256(original)
        if _digest(target, name) != digest:
            replace(target, name, original)
            if _digest(target, name) != digest:
                raise OSError(f"the copy of {name} differs from its original, which was kept")


def _digest(storage: Storage, name: str) -> bytes | None:
    try:
        with storage.open(name) as file:
            return _sha256(file)
    except FileNotFoundError:
        return None


def _sha256(file: "File[bytes]") -> bytes:
    digest = hashlib.sha256()
    for chunk in file.chunks():
        digest.update(chunk)
    return digest.digest()
