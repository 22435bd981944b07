"""uv, pip and pre-commit work in a new clone as CONTRIBUTING.md says, with the pinned versions and beside `./board`."""

import json
import re
import sys
import textwrap
from pathlib import Path

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name
from wheels import PURE, clone_as_on_windows, install_into, must, run

pytestmark = pytest.mark.timeout(1800)

SCORING_TESTS = "services/popular/tests/test_scoring.py"


@pytest.fixture(scope="module")
def uv(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return install_into(tmp_path_factory.mktemp("uv") / "packages", "uv") / "bin/uv"


@pytest.fixture
def checkout(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    for name, value in {**PURE, "UV_PYTHON": sys.executable, "PRE_COMMIT_HOME": str(tmp_path / "hooks")}.items():
        monkeypatch.setenv(name, value)
    for name in ("UV_PROJECT_ENVIRONMENT", "VIRTUAL_ENV"):
        monkeypatch.delenv(name, raising=False)
    clone = clone_as_on_windows(tmp_path).rename(tmp_path / "a clone")
    must(clone, "git", "config", "core.fileMode", "false")
    return clone


def off_their_pins(checkout: Path) -> set[str]:
    """Return the packages in .venv that constraints.txt does not pin to their installed version."""
    lines = (checkout / "constraints.txt").read_text("utf-8").splitlines()
    requirements = [Requirement(line) for line in lines if not line.startswith("#")]
    pins = {f"{canonicalize_name(pin.name)}{pin.specifier}" for pin in requirements if not pin.marker or pin.marker.evaluate()}
    listing = run(checkout, ".venv/bin/python", "-m", "pip", "list", "--format=json", "--exclude-editable").stdout
    return {f"{canonicalize_name(package['name'])}=={package['version']}" for package in json.loads(listing)} - pins


def edit(file: Path, pattern: str, replacement: str) -> None:
    text, count = re.subn(pattern, replacement, file.read_text("utf-8"), flags=re.MULTILINE)
    assert count == 1
    file.write_text(text, "utf-8")


def test_the_first_change_with_uv(checkout: Path, uv: Path) -> None:
    must(checkout, uv, "sync")
    assert off_their_pins(checkout) == set()
    assert must(checkout, "git", "status", "--porcelain") == ""

    guide = (checkout / "CONTRIBUTING.md").read_text("utf-8")
    new_test = textwrap.dedent(re.search(r"```python\n(.*?) *```", guide, re.DOTALL)[1])
    edit(checkout / SCORING_TESTS, r"\Z", f"\n\n{new_test}")
    assert " 1 failed" in run(checkout, uv, "run", "pytest", "services/popular", "-k", "million").stdout
    new_line = re.search(r"add the line `(.*?)`", guide)[1]
    edit(checkout / "services/popular/src/popular/scoring.py", r"^(?=    return likes)", f"    {new_line}\n")
    must(checkout, uv, "run", "pytest", "services/popular")
    must(checkout, uv, "run", "board", "check", "popular")

    (checkout / "untidy.py").write_text('"""A header."""\n\nimport os\n\nx=1\n')
    must(checkout, "git", "add", "untidy.py")
    assert run(checkout, uv, "run", "pre-commit", "run", "--files", "untidy.py").returncode == 1
    assert (checkout / "untidy.py").read_text() == '"""A header."""\n\nx = 1\n'


def test_uv_and_the_launcher_take_turns_and_follow_the_checkout(checkout: Path, uv: Path) -> None:
    must(checkout, "./board", "broker", "--version")
    assert off_their_pins(checkout) == set()
    must(checkout, uv, "run", "board", "--help")
    must(checkout, uv, "sync")
    must(checkout, ".venv/bin/board", "--help")

    must(checkout, "./board", "new-service", "word-count")
    edit(checkout / "broker/src/tinykraft/__init__.py", r"^__version__ = .*", '__version__ = "99.0.0"')
    assert "99.0.0" in must(checkout, "./board", "broker", "--version")
    assert "99.0.0" in must(checkout, uv, "run", "tinykraft", "--version")
    must(checkout, uv, "run", "pytest", "services/word-count", "--tier=quick")

    edit(checkout / "constraints.txt", r"^six==.*", "six==1.16.0")
    must(checkout, uv, "run", "python", "--version")
    assert off_their_pins(checkout) == set()


def test_pip_installs_the_dependency_group(checkout: Path) -> None:
    must(checkout, sys.executable, "-m", "venv", ".venv")
    for command in re.findall(r"^pip install .*", (checkout / "CONTRIBUTING.md").read_text("utf-8"), re.MULTILINE):
        must(checkout, ".venv/bin/python", "-m", *command.split(), "--no-compile")
    assert off_their_pins(checkout) == set()
    must(checkout, ".venv/bin/pytest", SCORING_TESTS)
    must(checkout, "./board", "broker", "--version")
    assert must(checkout, "git", "status", "--porcelain") == ""
