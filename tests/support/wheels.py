"""Builds our wheels and installs them into fresh virtual environments, to test the packages as users get them."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
TIMEOUT_S = 300
NOT_SOURCES = shutil.ignore_patterns("*.egg-info", "build", "__pycache__", ".*_cache", "tests")


def run(directory: Path, *command: str | Path, **more: str) -> subprocess.CompletedProcess[str]:
    """Run a program without this checkout's environment variables, and with the additional ones in `more`."""
    return subprocess.run(
        command, cwd=directory, env=foreign_environment() | more, capture_output=True, text=True, timeout=TIMEOUT_S, check=False
    )


def foreign_environment() -> dict[str, str]:
    """Return the environment without the variables that configure Python, pytest or this project."""
    ours = ("PYTHON", "PYTEST", "DJANGO", "BOARD", "KAFKA", "VALKEY")
    return {name: value for name, value in os.environ.items() if not name.startswith(ours)}


def must(directory: Path, *command: str | Path) -> str:
    done = run(directory, *command)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout + done.stderr


def copy_sources(directory: Path) -> Path:
    """A checkout with what builds read, so that none writes into the real one."""
    checkout = directory / "checkout"
    for name in ("broker", "cli", "libs", "playground", "services", "simulation"):
        shutil.copytree(ROOT / name, checkout / name, symlinks=True, ignore=NOT_SOURCES)
    for name in ("LICENSE", "README.md", "pyproject.toml", "setup.py"):
        shutil.copy(ROOT / name, checkout)
    return checkout


def build(directory: Path, *members: str) -> list[Path]:
    """Build source distributions from a temporary checkout, then wheels from those, and return the wheels."""
    checkout = copy_sources(directory)
    for member in members:
        output = must(checkout, sys.executable, "-m", "build", "--no-isolation", "--outdir", directory / "dist", member)
        # The output lists every file, and one template has that word in its name.
        assert "warning" not in output.replace("_warnings.html", "").lower(), output
    shutil.rmtree(checkout)
    wheels = sorted((directory / "dist").glob("*.whl"))
    assert len(wheels) == len(members)
    return wheels


def pip(python: Path) -> tuple[str | Path, ...]:
    """The command that manages this interpreter's environment, which saves the seconds for a pip of its own."""
    return sys.executable, "-m", "pip", "--python", python


def install(directory: Path, *packages: str | Path) -> Path:
    """The interpreter of a new environment that has these packages. Python compiles only the modules that are used."""
    must(directory, sys.executable, "-m", "venv", "--without-pip", "venv")
    python = directory / "venv/bin/python"
    must(directory, *pip(python), "install", "-q", "--no-compile", "-c", ROOT / "constraints.txt", *packages)
    return python


def install_into(target: Path, *packages: str) -> Path:
    """Pinned wheels that only a few tests need, in a directory for their PYTHONPATH, so that other runs need not install them."""
    options = ("-q", "--no-compile", "--only-binary=:all:", "-c", ROOT / "constraints.txt", "--target", target)
    must(target.parent, sys.executable, "-m", "pip", "install", *options, *packages)
    return target
