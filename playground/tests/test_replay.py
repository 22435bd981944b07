"""A run from its seed is that of `./board simulate`, and a planted bug shows where the page says that it does."""

import subprocess
import sys

import pytest
from playground.replay import SHOWN_IN, UnknownRun, replay
from simulation.scenario import run

PLANT_AND_RUN = """
import sys
from playground.replay import SHOWN_IN, replay
kind, seed = SHOWN_IN[sys.argv[1]]
found = replay(kind, seed, sys.argv[1], lambda now_ms: None)
print(found["broken"], found["lines"][-1].split()[0], len(found["frames"]))
"""
LAST_MS = {
    "acknowledged-at-the-log-end-offset": 200,
    "followers-cut-to-their-high-watermark": 5_000,
    "elections-take-whoever-is-alive": 10_000,
}


@pytest.mark.full
def test_it_is_the_same_run() -> None:
    passed: list[int] = []
    found = replay("process", 3, None, passed.append)
    assert found["digest"] == run(3, "process").digest
    assert found["broken"] is None
    times = [frame["at_ms"] for frame in found["frames"]]
    assert times == sorted(times)
    assert len(passed) > 10


@pytest.mark.parametrize("bug", SHOWN_IN)
@pytest.mark.full
def test_a_planted_bug_shows_soon(bug: str) -> None:
    """In a process of its own: the bug stays in it."""
    done = subprocess.run([sys.executable, "-c", PLANT_AND_RUN, bug], capture_output=True, text=True, timeout=200, check=True)
    broken, at_s, frames = done.stdout.strip().rsplit(maxsplit=2)
    assert broken != "None"
    assert "xxx" not in broken, "values are shown without their filler"
    assert float(at_s) * 1000 < LAST_MS[bug]
    assert int(frames) > 5


@pytest.mark.parametrize(
    ("kind", "bug", "said"), [("earthquake", None, "there is no kind"), ("cluster", "rust", "there is no bug")]
)
def test_what_there_is_not_is_named(kind: str, bug: str | None, said: str) -> None:
    with pytest.raises(UnknownRun, match=said):
        replay(kind, 1, bug, lambda now_ms: None)
