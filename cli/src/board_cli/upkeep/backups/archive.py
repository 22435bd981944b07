"""The archive of a backup: a ZIP file, which can be written into a pipe, and is not valid before its last byte.

    databases/SERVICE.jsonl    the rows of each database (`servicekit.upkeep.dumps`)
    keys/…, uploads/…          files
    manifest.json              the format, the time, the size and SHA-256 of every other member, and the uploads that are missing

A release must increase FORMAT if it writes anything that an earlier one would misread or leave out.
"""

import hashlib
import json
import lzma
import re
import struct
import zipfile
import zlib
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from typing import IO, Any, cast

from board_cli.errors import CliError

FORMAT = 1
MANIFEST = "manifest.json"
DATABASES, KEYS, UPLOADS = "databases", "keys", "uploads"
CHUNK_BYTES = 1 << 16
MANIFEST_BYTES_MAX = 256 << 20  # Enough for more than a million uploads.
COMPRESSION_LEVEL = 3  # A third of the time of zlib's default, for a tenth more bytes.
_MEMBER = re.compile(rf"{DATABASES}/[^/]+\.jsonl|{KEYS}/[^/]+|{UPLOADS}(/[^/]+)+")
# What `zipfile` raises for a corrupt archive. NotImplementedError is a RuntimeError.
_DAMAGE = (zipfile.BadZipFile, zlib.error, lzma.LZMAError, struct.error, EOFError, RuntimeError, OSError, ValueError)


class Damaged(CliError):
    """An archive does not hold what it should. `why` is the finding, without the advice for a restore."""

    def __init__(self, shown_name: str, why: str) -> None:
        super().__init__(f"{shown_name} is damaged: {why}. Nothing was changed; copy the file again, or use another backup")
        self.why = why


def database_member(service: str) -> str:
    return f"{DATABASES}/{service}.jsonl"


class _Stream:
    """The file object that `zipfile` writes to. It cannot seek, so a file and a pipe get the same bytes."""

    def __init__(self, write: Callable[[bytes], object]) -> None:
        self._write = write
        self.is_abandoned = False

    def write(self, data: bytes) -> int:
        if not self.is_abandoned:
            self._write(data)
        return len(data)

    def flush(self) -> None:
        """Do nothing, because the owner of the file flushes it."""


def write(output: Callable[[bytes], object], members: Iterable[tuple[str, Iterable[bytes]]], missing: Iterable[str] = ()) -> None:
    """Write a ZIP archive of these names and contents to `output`. After an exception the output is not a valid archive.

    `missing` names the files that the archive should have and lacks. It is read after the last member.
    """
    stream, files = _Stream(output), {}
    manifest: dict[str, Any] = {"format": FORMAT, "created": datetime.now(UTC).isoformat(timespec="seconds")}
    with zipfile.ZipFile(cast("IO[bytes]", stream), "w", zipfile.ZIP_DEFLATED, compresslevel=COMPRESSION_LEVEL) as archive:
        try:
            for name, chunks in members:
                digest, size = hashlib.sha256(), 0
                with archive.open(name, "w", force_zip64=True) as member:
                    for chunk in chunks:
                        digest.update(chunk)
                        size += member.write(chunk)
                files[name] = {"bytes": size, "sha256": digest.hexdigest()}
            if lacking := sorted(missing):
                manifest["missing"] = lacking
            archive.writestr(MANIFEST, json.dumps(manifest | {"files": files}, indent=1, ensure_ascii=False))
        except BaseException:
            stream.is_abandoned = True  # Otherwise closing writes the central directory, and the archive looks complete.
            raise


class Archive:
    """Reads a backup. Opening validates manifest and names, `check` the content. Raises CliError if it is damaged or too new."""

    def __init__(self, file: IO[bytes], shown_name: str) -> None:
        self._name = shown_name
        file.seek(0)
        beginning = file.read(2)
        if beginning != b"PK":  # The first bytes of every ZIP file.
            what = "a backup of the board" if beginning else "a backup of the board: it is empty"
            raise CliError(f"{shown_name} is not {what}; name a file that the command backup has written")
        with self._reading("its end is missing or changed"):
            self._zip = zipfile.ZipFile(file)
        manifest = self._manifest()
        try:
            self.created = str(manifest["created"])
            self.missing = [str(name) for name in manifest.get("missing", ())]
            self.sizes = {name: int(file["bytes"]) for name, file in manifest["files"].items()}
            self._digests = {name: str(file["sha256"]) for name, file in manifest["files"].items()}
        except (LookupError, TypeError, ValueError, AttributeError) as error:
            raise self._damaged(f"its {MANIFEST} is incomplete") from error
        self._check_names()

    def _manifest(self) -> dict[str, Any]:
        manifest = None
        if MANIFEST in self._zip.namelist():
            with self._reading(f"{MANIFEST} cannot be read"), self._zip.open(MANIFEST) as member:
                manifest = json.loads(member.read(min(self._zip.getinfo(MANIFEST).file_size, MANIFEST_BYTES_MAX)))
        if not isinstance(manifest, dict) or type(manifest.get("format")) is not int or manifest["format"] < 1:
            raise CliError(
                f"{self._name} is not a backup of the board, or is damaged: it has no {MANIFEST} with a format; "
                "name a file that the command backup has written"
            )
        if manifest["format"] > FORMAT:
            raise CliError(
                f"{self._name} has format {manifest['format']}, and this release reads formats up to {FORMAT}; "
                "install the release that has written it, or a later one"
            )
        return manifest

    def _check_names(self) -> None:
        infos = [info for info in self._zip.infolist() if info.filename != MANIFEST and not info.is_dir()]
        found = {info.filename: info.file_size for info in infos}
        for name in sorted(found.keys() | self.sizes.keys()):
            if not _MEMBER.fullmatch(name) or {".", ".."} & set(name.split("/")):
                raise self._damaged(f"it has {name!r}, which is outside of {DATABASES}/, {KEYS}/ and {UPLOADS}/")
            if found.get(name) != self.sizes.get(name):
                raise self._damaged(f"{name} is {'not what its manifest says' if name in found else 'missing'}")
        if not self.services:
            raise self._damaged("it has no database")

    @property
    def services(self) -> list[str]:
        return [name.removesuffix(".jsonl") for name in self.below(DATABASES)]

    def below(self, directory: str) -> list[str]:
        """Return the names of the members in this directory, relative to it."""
        return [name.removeprefix(f"{directory}/") for name in self.sizes if name.startswith(f"{directory}/")]

    def chunks(self, name: str) -> Iterator[bytes]:
        """Yield the content of a member. Raises CliError at its end if the checksum differs from that in the manifest."""
        digest = hashlib.sha256()
        with self._reading(f"{name} cannot be read"), self._zip.open(name) as member:
            while chunk := member.read(CHUNK_BYTES):
                digest.update(chunk)
                yield chunk
        if digest.hexdigest() != self._digests[name]:
            raise self._damaged(f"{name} has another checksum than its manifest says")

    def check(self, advance: Callable[[int], None]) -> None:
        """Verify the checksum of every member, and call `advance` with the size of each chunk."""
        for name in self.sizes:
            for chunk in self.chunks(name):
                advance(len(chunk))

    @contextmanager
    def _reading(self, otherwise: str) -> Iterator[None]:
        try:
            yield
        except _DAMAGE as error:
            raise self._damaged(otherwise) from error

    def _damaged(self, why: str) -> CliError:
        return Damaged(self._name, why)
