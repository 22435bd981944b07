"""Tests that the supervisor compiles the record loop only on request, and leaves nothing of the compiler behind."""

import os
from contextlib import closing
from pathlib import Path

import pytest
from board_cli.running.startup import loop_compiler
from board_cli.running.startup.loop_compiler import LoopCompiler

# Like the real script, it starts another program. That one writes its temporary directory into a pipe, and keeps the pipe open.
SCRIPT = """import subprocess
subprocess.run(["sh", "-c", 'exec >"$PIPE"; echo "$TMPDIR"; exec sleep 3600'])
"""


@pytest.fixture(autouse=True)
def files(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(loop_compiler, "REQUEST", tmp_path / "request")
    monkeypatch.setattr(loop_compiler, "SCRIPT", tmp_path / "script.py")


def test_nothing_is_compiled_without_a_request(monkeypatch: pytest.MonkeyPatch) -> None:
    started = []
    monkeypatch.setattr("subprocess.Popen", lambda command, **_: started.append(command))
    with closing(LoopCompiler()) as compiler:
        compiler.start_if_requested()
    assert started == []


@pytest.mark.ci
def test_stop_ends_the_compiler_and_removes_its_files(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    os.mkfifo(tmp_path / "pipe")
    monkeypatch.setenv("PIPE", str(tmp_path / "pipe"))
    monkeypatch.setattr(loop_compiler, "NICENESS", 0)  # Other tests keep the cores busy.
    loop_compiler.SCRIPT.write_text(SCRIPT)
    loop_compiler.REQUEST.touch()
    with closing(LoopCompiler()) as compiler:
        compiler.start_if_requested()
        with (tmp_path / "pipe").open() as pipe:
            temporary = Path(pipe.readline().strip())
            compiler.tick()
            assert temporary.is_dir() and not loop_compiler.REQUEST.exists()
            compiler.close()
            assert pipe.read() == ""  # This returns only when the program has ended.
    assert not temporary.exists()
