"""The web service in this process."""

import atexit
import os
import shutil
import tempfile
from pathlib import Path

from service_suite import NOBODY, database, postgresql_url, prepare, sqlite_url

__all__ = ["database", "postgresql_url", "sqlite_url"]

_directory = Path(tempfile.mkdtemp(prefix="board-web-secret-"))
atexit.register(shutil.rmtree, _directory, ignore_errors=True)
(_directory / "secret").write_text("a secret of the tests, as long as Django wants it to be: 0123456789", encoding="ascii")
os.environ["DJANGO_SECRET_KEY_FILE"] = str(_directory / "secret")
os.environ["BOARD_UPLOADS"] = str(_directory / "uploads")
# As on the embedded board.
os.environ["BOARD_CONSOLE"] = "everybody"
os.environ["NOTIFICATION_URL"] = f"http://{NOBODY}"
prepare("board_web.settings")
