"""Every pin of constraints.txt has a wheel for the laptops that people have, so that no installation needs a compiler.

uv is asked, because pip evaluates markers only for the machine on which it runs, and downloads every wheel.
"""

import shutil
from pathlib import Path

import pytest
from wheels import ROOT, install_into, run

OLDEST_MACOS = "13.0"
MACHINES = ("aarch64-apple-darwin", "x86_64-apple-darwin", "aarch64-manylinux_2_28", "x86_64-manylinux_2_28")


@pytest.fixture(scope="module")
def uv(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return install_into(tmp_path_factory.mktemp("uv") / "packages", "uv") / "bin/uv"


@pytest.mark.parametrize("python", ["3.11", "3.12", "3.13", "3.14", "3.15"])
@pytest.mark.parametrize("machine", MACHINES)
def test_the_pins_have_wheels_and_fit_each_other(uv: Path, tmp_path: Path, machine: str, python: str) -> None:
    pins = shutil.copy(ROOT / "constraints.txt", tmp_path / "pins.txt")
    target = f"--python-platform={machine}", f"--python-version={python}", "--only-binary=:all:"
    arguments = "--quiet", "--no-python-downloads", "--cache-dir=cache", pins
    done = run(uv.parent, uv, "pip", "compile", *arguments, *target, MACOSX_DEPLOYMENT_TARGET=OLDEST_MACOS)
    assert done.returncode == 0, done.stderr
    assert "\nconfluent-kafka==" in done.stdout
