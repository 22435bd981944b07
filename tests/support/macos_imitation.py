"""Puts the imitation of macOS (`like_macos`) into a virtual environment, because the launcher removes PYTHONPATH."""

import shutil
import site
import sys
import venv
from pathlib import Path

import pytest

DIRECTORY = Path(__file__).parent / "like_macos"
JOURNAL = "like-macos.log"
needs_linux = pytest.mark.skipif(sys.platform != "linux", reason="only Linux imitates macOS")


def imitate_in(environment: Path) -> None:
    """Make every Python process of this virtual environment load the imitation."""
    packages = _packages(environment)
    shutil.copy(DIRECTORY / "sitecustomize.py", packages / "like_macos.py")  # Debian's own sitecustomize would hide ours.
    (packages / "zz-like-macos.pth").write_text("import like_macos\n")  # The files are read in the order of their names.
    (environment / JOURNAL).touch()


def borrow_environment(environment: Path) -> None:
    """Create a virtual environment with the libraries and programs of this one, which the launcher takes for installed."""
    venv.create(environment, symlinks=True)
    lines = [f"import site; site.addsitedir({directory!r})\n" for directory in site.getsitepackages()]
    (_packages(environment) / "borrowed.pth").write_text("".join(lines))
    for stamp in Path(sys.prefix).glob(".board-installed*"):
        shutil.copy(stamp, environment)
    for program in Path(sys.prefix, "bin").iterdir():
        if (copy := environment / "bin" / program.name).exists() or not program.is_file():
            continue
        if (content := program.read_bytes()).startswith(b"#!"):  # A script names its interpreter.
            copy.write_bytes(content.replace(f"{sys.prefix}/bin/".encode(), f"{environment}/bin/".encode()))
            copy.chmod(0o755)
        else:
            copy.symlink_to(program)


def noted(environment: Path, event: str) -> list[tuple[int, str]]:
    """Return the process id and the detail of each event of this kind that the imitation has recorded."""
    lines = [line.split(" ", 2) for line in (environment / JOURNAL).read_text().splitlines()]
    return [(int(pid), detail) for pid, kind, detail in lines if kind == event]


def _packages(environment: Path) -> Path:
    (packages,) = environment.glob("lib/python*/site-packages")
    return packages
