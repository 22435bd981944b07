"""Tests the build cache of the browser playground's bytecode archives (`parts.py`), with a fake in place of Node.js."""

import importlib
from pathlib import Path

import pytest

PLAYGROUND = Path(__file__).resolve().parents[1]


def test_interrupted_build_is_not_cached_and_a_complete_one_is(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.syspath_prepend(str(PLAYGROUND))
    parts = importlib.import_module("parts")
    monkeypatch.setattr(parts, "BUILD", tmp_path)

    def pack(contents: bytes, *, is_interrupted: bool) -> None:
        """Replace Node.js with a fake that writes `contents` to the archives, and may then be interrupted."""

        def run(command: list[str], directory: Path, timeout_seconds: float, show: object) -> str:
            for name in parts.ARCHIVES:
                (Path(command[-1]) / name).write_bytes(contents)
            if is_interrupted:
                raise KeyboardInterrupt
            return ""

        monkeypatch.setattr(parts, "_run", run)

    pack(b"half", is_interrupted=True)
    with pytest.raises(KeyboardInterrupt):
        parts._archives(tmp_path)
    pack(b"whole", is_interrupted=False)
    for _ in range(2):  # The second call uses the cache.
        made = parts._archives(tmp_path)
        assert [(made / name).read_bytes() for name in parts.ARCHIVES] == [b"whole", b"whole"]
        pack(b"not again", is_interrupted=False)
