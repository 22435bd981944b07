"""Temporary directories for the data of test brokers."""

import shutil
import tempfile
from contextlib import suppress

from tinykraft.storage.system_calls import native_path, retry_while_in_use


class TemporaryDirectory(tempfile.TemporaryDirectory[str]):
    def cleanup(self) -> None:
        with suppress(OSError):  # On Windows, the base class cannot name every topic's directory. It reports what is left.
            retry_while_in_use(shutil.rmtree, native_path(self.name))
        super().cleanup()
