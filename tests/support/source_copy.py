"""A copy of the source that a test may edit while a board runs it, for the guides that tell their reader to do so."""

import shutil
import site
import subprocess
import sys
import sysconfig
import venv
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path

import requests
from board_cli.services import ROOT
from exercises import Reader
from getting_started import PYTHON
from running_board import COMMAND_TIMEOUT_SECONDS, EmbeddedBoard

COPIED = ("cli", "libs", "services")
# The end of ./board. The rest of it would install every library again.
LAUNCHER = """#!/bin/sh
programs=$(dirname "$0")/.venv/bin
if [ "$1" = broker ]; then
    shift
    exec "$programs/tinykraft" "$@"
fi
exec "$programs/python" -P -m board_cli "$@"
"""


class SourceCopy(EmbeddedBoard):
    """The copy and its board. Its `.venv` imports the copied packages from here, and everything else from the real one."""

    def __init__(self, root: Path) -> None:
        super().__init__(root / "data", brokers=1, environment={"BOARD_DATA": str(root / "data")})
        self.root = root
        self.python = str(root / ".venv/bin/python")
        for name in COPIED:
            shutil.copytree(ROOT / name, root / name, ignore=shutil.ignore_patterns("tests", "*.egg-info", ".*cache"))
        shutil.copy(ROOT / "pyproject.toml", root)
        (root / "board").write_text(LAUNCHER)
        (root / "board").chmod(0o755)
        self._make_environment(root / ".venv")

    def _make_environment(self, directory: Path) -> None:
        venv.create(directory, symlinks=True)
        # The board looks for its programs beside its Python.
        for program in Path(sys.executable).parent.iterdir():
            link = directory / "bin" / program.name
            if not link.exists():
                link.symlink_to(program)
        lines = [str(path) for pattern in ("cli/src", "libs/*/src", "services/*/src") for path in self.root.glob(pattern)]
        lines += [f"import site; site.addsitedir({packages!r})" for packages in site.getsitepackages()]
        Path(sysconfig.get_path("purelib", "venv", {"base": directory}), "copy.pth").write_text("\n".join(lines))

    def changed_files(self, members: Iterable[str] = COPIED) -> list[Path]:
        """Return the files below these directories that are new in the copy, or differ from the checkout's."""
        files = (path for member in members for path in (self.root / member).rglob("*") if path.is_file())
        names = (path.relative_to(self.root) for path in files if path.suffix != ".pyc")
        return [
            name for name in names if not (ROOT / name).exists() or (ROOT / name).read_bytes() != (self.root / name).read_bytes()
        ]

    def command(self, command: str, *arguments: str) -> list[str]:
        return [str(self.root / "board"), command, *arguments]

    def shell(self, command: str) -> str:
        """Run a guide's command against this board, assert that it succeeds, and return its standard output."""
        done = subprocess.run(
            ["sh", "-ec", command.replace("127.0.0.1:9092", self.bootstrap_servers)],
            cwd=self.root,
            env=self.environment,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=COMMAND_TIMEOUT_SECONDS,
            check=False,
        )
        assert done.returncode == 0, f"{command} ended with {done.returncode}:\n{done.stdout}{done.stderr}{self.logs()}"
        return done.stdout

    @contextmanager
    def started(self, up: str) -> Iterator[Reader]:
        """Start the board with a guide's command, in the background and on the test's ports."""
        try:
            self.shell(f"{up} --detach --brokers 1 --port-base {self.layout.port_base}")
            with requests.Session() as browser:
                yield Reader(PYTHON, self.root, self.urls["web"], self.shell, browser)
        finally:
            self.down()
