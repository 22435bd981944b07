"""Tests that libs/wire/compile_walk.py and `tinykraft.log.walk_loader` agree, and fall back to the source when they must.

They run in a small checkout whose loop is one line. test_packages.py compiles the real loop into a wheel.
"""

import runpy
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from wheels import ROOT, run, skip_without_compiler

SCRIPT = "libs/wire/compile_walk.py"
LOG = "broker/src/tinykraft/log"
script = runpy.run_path(str(ROOT / SCRIPT))


def compile_loop(checkout: Path, **variables: str) -> subprocess.CompletedProcess[str]:
    variables.setdefault("TINYKRAFT_COMPILED", "")
    return run(checkout, sys.executable, SCRIPT, "--into", "broker/src", CFLAGS="-O0", **variables)


def load(checkout: Path, switch: str = "") -> str:
    """Return the loop's value, the suffix of its file, and the form that a broker would log."""
    program = "from tinykraft.log.walk_loader import *; print(record_walk.VALUE, record_walk.__file__[-3:], FORM)"
    done = run(checkout / "broker/src", sys.executable, "-BS", "-c", program, TINYKRAFT_COMPILED=switch)
    assert done.stderr == ""
    return done.stdout.strip()


@pytest.fixture(scope="module")
def compiled(tmp_path_factory: pytest.TempPathFactory) -> Path:
    skip_without_compiler()
    checkout = tmp_path_factory.mktemp("compiling") / "내 check out"
    for name in (SCRIPT, f"{LOG}/walk_loader.py"):
        (checkout / name).parent.mkdir(parents=True)
        shutil.copyfile(ROOT / name, checkout / name)
    (checkout / LOG / "record_walk.py").write_text("VALUE = 1\n")
    (checkout / LOG / "record_walk.pxd").write_text("# No types.\n")
    assert compile_loop(checkout).stderr == ""
    return checkout


@pytest.fixture
def checkout(compiled: Path, tmp_path: Path) -> Path:
    return shutil.copytree(compiled, tmp_path / compiled.name)


def test_compiled_form_runs_unless_it_is_switched_off(checkout: Path) -> None:
    assert load(checkout) == "1 .so compiled"
    assert load(checkout, switch="0") == "1 .py interpreted, because TINYKRAFT_COMPILED is 0"


def test_other_line_ends_need_no_compilation(checkout: Path) -> None:
    (checkout / LOG / "record_walk.py").write_bytes(b"VALUE = 1\r\n")
    assert compile_loop(checkout, CC="false").stderr == ""
    assert load(checkout) == "1 .so compiled"


def test_edit_runs_at_once_and_its_compilation_replaces_the_old_one(checkout: Path) -> None:
    (checkout / LOG / "record_walk.py").write_text("VALUE = 2\n")
    assert load(checkout).startswith("2 .py interpreted")
    compile_loop(checkout)
    assert load(checkout) == "2 .so compiled"
    assert len(list(checkout.rglob("*.so"))) == 1


def test_edit_of_the_types_outdates_the_compiled_form(checkout: Path) -> None:
    (checkout / LOG / "record_walk.pxd").write_text("# Other types.\n")
    assert load(checkout).startswith("1 .py interpreted")


def test_extension_that_does_not_load_is_reported_and_not_used(checkout: Path) -> None:
    (extension,) = checkout.rglob("*.so")
    extension.write_bytes(b"for another machine")
    assert load(checkout).startswith("1 .py interpreted, because its compiled form does not load: ")


@pytest.mark.parametrize(
    ("variables", "status", "message"),
    [
        ({"CC": "false"}, 0, "is not compiled: false -O2"),
        ({"CC": "'"}, 0, "CC is not a valid command line"),
        ({"CC": "", "PATH": "/nowhere"}, 0, "is not compiled"),
        ({"CC": "", "PATH": "/nowhere", "TINYKRAFT_COMPILED": "1"}, 1, "cannot be compiled"),
        ({"TINYKRAFT_COMPILED": "yes"}, 1, "TINYKRAFT_COMPILED=yes is not allowed"),
    ],
)
def test_failure_is_explained_and_fatal_only_on_request(
    checkout: Path, variables: dict[str, str], status: int, message: str
) -> None:
    (checkout / LOG / "record_walk.py").write_text("VALUE = 2\n")
    done = compile_loop(checkout, **variables)
    assert done.returncode == status
    assert message in done.stderr


@pytest.mark.parametrize("answer", ["exit 2", "echo /removed/CommandLineTools"])
def test_mac_without_developer_tools_has_no_compiler(answer: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for name, text in {"xcode-select": answer, "cc": ': >"$0.dialog"'}.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{text}\n")
        (tmp_path / name).chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setattr(sys, "platform", "darwin")
    with pytest.raises(script["CompileError"], match="xcode-select --install"):
        script["compile_source"](ROOT / LOG / "record_walk.py")
    assert not (tmp_path / "cc.dialog").exists()
