"""A throwaway checkout for the tests of `new-service`, with its own `.venv` that takes the libraries from the real one."""

import shutil
import site
import subprocess
import sys
import sysconfig
import venv
from pathlib import Path

from board_cli.services import ROOT, SERVICES

COMPOSE_FILES = ("docker-compose.yml", "docker-compose.scale.yml", "docker-compose.dev.yml")
COPIED = ("cli/src", "cli/service_template", "deploy", *COMPOSE_FILES, "pyproject.toml")


class OwnCheckout:
    """It has a copy of the command line and of the files that list the services, and links to the built-in services."""

    def __init__(self, root: Path) -> None:
        self.root, self.python = root, str(root / ".venv/bin/python")
        (root / "services").mkdir(parents=True)
        for name in COPIED:
            if (ROOT / name).is_dir():
                shutil.copytree(ROOT / name, root / name, ignore=shutil.ignore_patterns("*.egg-info"))
            else:
                shutil.copy(ROOT / name, root / name)
        for service in SERVICES.values():
            if service.is_built_in:
                (root / "services" / service.name).symlink_to(service.directory)
        venv.create(root / ".venv", symlinks=True)
        # The board looks for its programs beside its Python.
        for program in Path(sys.executable).parent.iterdir():
            if not (link := root / ".venv/bin" / program.name).exists():
                link.symlink_to(program)
        self._path_file = Path(sysconfig.get_path("purelib", "venv", {"base": root / ".venv"}), "copy.pth")

    def command(self, *arguments: str) -> list[str]:
        """Return the command line of `./board ARGUMENTS`. Like the launcher, this puts the new services on Python's path."""
        sources = [self.root / "cli/src", *(path for path in self.root.glob("services/*/src") if not path.parent.is_symlink())]
        libraries = [f"import site; site.addsitedir({directory!r})" for directory in site.getsitepackages()]
        self._path_file.write_text("\n".join([*map(str, sources), *libraries]))
        return [self.python, "-P", "-m", "board_cli", *arguments]

    def must(self, *arguments: str) -> str:
        """Run `./board ARGUMENTS` without any variable, and return its output."""
        done = subprocess.run(
            self.command(*arguments), env={}, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=120, check=False
        )
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def apply(self, diff: str) -> None:
        """Apply a listing of the guide: a comment with the file's path, and then lines that begin with a space, - or +."""
        header, *lines = diff.splitlines()
        path = self.root / header.removeprefix("# ")
        before, after = ("".join(f"{line[1:]}\n" for line in lines if line[0] != other) for other in "+-")
        assert path.read_text("utf-8").count(before) == 1, diff
        path.write_text(path.read_text("utf-8").replace(before, after), "utf-8")
