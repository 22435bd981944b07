"""Builds our wheels and installs them into fresh virtual environments, to test the packages as users get them."""

import os
import runpy
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
TIMEOUT_S = 300
PURE = {"TINYKRAFT_COMPILED": "0"}
AS_ON_WINDOWS = ("-c", "core.symlinks=false", "-c", "core.autocrlf=true")
SOURCES = (
    *("broker", "cli", "libs", "playground", "services", "simulation"),
    *(".gitattributes", "LICENSE", "README.md", "pdm_build.py", "pyproject.toml", "setup.py"),
)


def run(directory: Path, *command: str | Path, **more: str) -> subprocess.CompletedProcess[str]:
    """Run a program without this checkout's environment variables, and with the additional ones in `more`."""
    return subprocess.run(
        command, cwd=directory, env=foreign_environment() | more, capture_output=True, text=True, timeout=TIMEOUT_S, check=False
    )


def foreign_environment() -> dict[str, str]:
    """Return the environment without the variables that configure Python, pytest or this project."""
    ours = ("PYTHON", "PYTEST", "DJANGO", "BOARD", "KAFKA", "VALKEY")
    return {name: value for name, value in os.environ.items() if not name.startswith(ours)}


def must(directory: Path, *command: str | Path, **more: str) -> str:
    """Like `run`, but assert success and return the output."""
    done = run(directory, *command, **more)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout + done.stderr


def clone_as_on_windows(directory: Path, *paths: str, mode: int = 0o777) -> Path:
    """Clone these paths of the checkout (all by default), committed or not, with the settings of Git for Windows.

    Every file gets `mode`, because a Windows drive shows all files as executable, or none.
    """
    repository, checkout = directory / "repository.git", directory / "checkout"
    git = ("git", "-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "core.compression=0", "-c", "gc.auto=0")
    must(directory, "git", "init", "-q", "--bare", repository)
    must(ROOT, *git, "--git-dir", repository, "--work-tree", ROOT, "add", "--", *paths or ["."])
    must(ROOT, *git, "--git-dir", repository, "--work-tree", ROOT, "commit", "-q", "--no-gpg-sign", "--no-verify", "-m", "All.")
    must(directory, *git, "clone", "-q", "--shared", *AS_ON_WINDOWS, repository, checkout)
    for name in must(checkout, "git", "ls-files", "-z").split("\0")[:-1]:
        (checkout / name).chmod(mode)
    return checkout


def copy_sources(directory: Path) -> Path:
    """A checkout with what builds read, so that none writes into the real one."""
    return clone_as_on_windows(directory, *SOURCES, ":(exclude,glob)**/tests/**")


def build(directory: Path, *members: str) -> list[Path]:
    """Build source distributions from a temporary checkout, then wheels from those, and return the wheels.

    The wheels are pure, which saves the seconds of a compilation.
    """
    checkout = copy_sources(directory)
    for member in members:
        output = must(checkout, sys.executable, "-m", "build", "--no-isolation", "--outdir", directory / "dist", member, **PURE)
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
    # Unlike `-c`, these variables also reach an isolated build: the first in older versions of pip, the second from 25.3 on.
    pins = dict.fromkeys(("PIP_CONSTRAINT", "PIP_BUILD_CONSTRAINT"), (ROOT / "constraints.txt").as_uri())
    must(directory, *pip(python), "install", "-q", "--no-compile", *packages, **pins, **PURE)
    return python


def install_into(target: Path, *packages: str) -> Path:
    """Pinned wheels that only a few tests need, in a directory for their PYTHONPATH, so that other runs need not install them."""
    options = ("-q", "--no-compile", "--only-binary=:all:", "-c", ROOT / "constraints.txt", "--target", target)
    must(target.parent, sys.executable, "-m", "pip", "install", *options, *packages)
    return target


def skip_without_compiler() -> None:
    """Skip the test on a machine that cannot compile the broker's record loop."""
    script = runpy.run_path(str(ROOT / "libs/wire/compile_walk.py"))
    try:
        script["compiler_command"]()
    except script["CompileError"] as error:
        pytest.skip(str(error))
