"""Django's hooks for uploaded files: an upload handler with anonymous temporary files, and a storage that fsyncs."""

import errno
import shutil
import tempfile
from contextlib import suppress
from pathlib import Path
from typing import Any

from django.core.files.storage import FileSystemStorage
from django.core.files.uploadedfile import UploadedFile
from django.core.files.uploadhandler import FileUploadHandler
from django.http.multipartparser import MultiPartParser
from tinykraft_wire.macos import fsync_path

from board_web.forum.pictures import file_names

FREE_BYTES_MIN = 256 << 20  # Uploads leave this much disk space to the brokers and the databases.


class _NameKeepingParser(MultiPartParser):
    """Django's parser cuts a name at a backslash, decodes HTML entities, and drops joiners and wide spaces.

    That protects names that become paths. The board only displays them, so this parser keeps them as they were sent.
    """

    def sanitize_file_name(self, file_name: str) -> str | None:
        # This is how browsers send a quotation mark (HTML, "multipart/form-data encoding algorithm").
        name = file_names.clean(file_name.replace("%22", '"'))
        return None if name in ("", ".", "..") else name


class NamelessUploadHandler(FileUploadHandler):
    """Writes to an unnamed file. Django's handlers use memory, or a named file that a crash would leave behind with GPS data."""

    _is_parsing = False

    def handle_raw_input(self, input_data: Any, META: Any, content_length: int, boundary: Any, encoding: Any = None) -> Any:
        """Parse a multipart form with `_NameKeepingParser`. That calls this method again, and None tells it to go on parsing."""
        if self._is_parsing or boundary is None:
            return None
        self._is_parsing = True
        return _NameKeepingParser(META, input_data, [self], encoding).parse()

    def new_file(self, *args: Any, **options: Any) -> None:
        super().new_file(*args, **options)
        self.file = tempfile.TemporaryFile()  # noqa: SIM115 - Django closes it with the request

    def receive_data_chunk(self, raw_data: bytes, start: int) -> None:
        self.file.write(raw_data)

    def file_complete(self, file_size: int) -> "UploadedFile[Any]":
        self.file.seek(0)
        return UploadedFile(self.file, self.file_name, self.content_type, file_size)

    def upload_interrupted(self) -> None:
        if hasattr(self, "file"):
            self.file.close()


class DurableStorage(FileSystemStorage):
    """Fsyncs before `save` and `delete` return, so that a file is as durable as the row that refers to it."""

    def _save(self, name: str, content: Any) -> str:
        root = Path(self.location)
        root.mkdir(mode=0o700, parents=True, exist_ok=True)
        if shutil.disk_usage(root).free < FREE_BYTES_MIN:
            raise OSError(errno.ENOSPC, f"less than {FREE_BYTES_MIN >> 20} MiB are free", str(root))
        saved: str = super()._save(name, content)  # type: ignore[misc] # documented, and missing in the stubs
        for path in (root / saved, *(root / parent for parent in Path(saved).parents)):
            fsync_path(path)
        return saved

    def delete(self, name: str) -> None:
        super().delete(name)
        with suppress(FileNotFoundError):
            fsync_path(Path(self.path(name)).parent)
