"""Stores the files of imported messages as their authors' uploads. A dry run checks them by the same rules instead."""

import hashlib
import io
import os
import zipfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Protocol

from django.core.files.uploadedfile import TemporaryUploadedFile

from board_web.base import picture_sizes
from board_web.club.importing.models import Author
from board_web.forum.pictures import adding, converting, file_names
from board_web.forum.pictures.attaching import upload_add
from board_web.forum.pictures.models import COUNTED_BYTES_MIN
from board_web.forum.pictures.refusals import NotTaken
from board_web.shared.markup.picture_addresses import ID_LENGTH, NO_SIZE, Address

IDEMPOTENCY_KEY = "import"


class FileStore(Protocol):
    def add(self, name: str, data: bytes) -> Address:
        """Return the address at which the board serves the file. Raises NotTaken if it is refused, and OSError."""


@dataclass(frozen=True)
class AuthorFiles:
    """Stores an author's files. The same file is stored only once, also by a repeated import."""

    author: Author

    def add(self, name: str, data: bytes) -> Address:
        try:
            with _upload(data) as upload:
                picture = upload_add(self.author.user, upload, key=IDEMPOTENCY_KEY, name=name)
                if picture.owner_id not in (self.author.pk, self.author.member_id):
                    # The earlier copy went to the wrong member, and a file is served only for its owner's texts.
                    picture = upload_add(self.author.user, upload, key=f"import after {picture.owner_id}", name=name)
        except NotTaken as refusal:
            if refusal.code in ("busy", "not_stored", "logged_out"):  # A later attempt can import the file.
                raise OSError(refusal.problem) from refusal
            raise
        return picture.address


class DryRunFiles:
    """Checks an author's files, and counts them against the quota, but stores nothing."""

    def __init__(self, author: Author | None) -> None:
        """`author` is None for one whom this import would create."""
        self._author = author
        self._used_bytes = adding.used_bytes(author.user) if author else 0
        self._counted_ids: set[str] = set()

    def add(self, name: str, data: bytes) -> Address:
        if self._author is not None:
            with _upload(data) as upload:
                stored = adding.find_stored(self._author.user, upload, name, IDEMPOTENCY_KEY)
            if stored is not None:
                return stored.address
        file_id = hashlib.sha256(data).hexdigest()[:ID_LENGTH]
        extension = file_names.extension_of(name)
        if len(data) > picture_sizes.BYTES_MAX:
            raise NotTaken("too_large")
        with _upload(data) as upload:
            if adding.is_attachment(upload, name):
                self._count(f"{file_id}/{name}", len(data))  # Under another name, an attachment is stored again.
                return Address(file_id, NO_SIZE, extension)
            assert upload.file is not None
            with converting.converted(upload.file, converting.kind_of(upload.file), user_id=0) as picture:
                self._count(file_id, picture.whole.seek(0, os.SEEK_END) + picture.page.seek(0, os.SEEK_END))
                return Address(file_id, picture.size, picture.ending)

    def _count(self, file_id: str, size: int) -> None:
        if file_id in self._counted_ids:
            return
        needed_bytes = self._used_bytes + max(size, COUNTED_BYTES_MIN)
        if needed_bytes > adding.quota_bytes():
            raise NotTaken("over_quota")
        self._used_bytes = needed_bytes
        self._counted_ids.add(file_id)


@contextmanager
def _upload(data: bytes) -> Iterator[TemporaryUploadedFile]:
    with TemporaryUploadedFile("file", None, len(data), None) as upload:
        upload.write(data)
        yield upload


def zipped(files: list[tuple[str, bytes]]) -> bytes:
    """Return a ZIP file of these files. It has no times, so that a repeated import makes the same bytes."""
    result = io.BytesIO()
    with zipfile.ZipFile(result, "w") as archive:
        for number, (name, data) in enumerate(files, start=1):
            inner_name = file_names.clean(name.replace("\\", "_")).lstrip(".") or "file"
            if len(files) > 1:
                inner_name = f"{number} {inner_name}"  # A mail may have several files with the same name.
            archive.writestr(zipfile.ZipInfo(inner_name), data, zipfile.ZIP_DEFLATED)
    return result.getvalue()
