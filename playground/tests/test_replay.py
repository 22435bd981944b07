"""Tests the browser playground's replay of a simulation seed, and that each demonstrated ("planted") broker bug is detected.

`replay(kind, seed, bug, on_progress)` runs a random fault scenario of that kind. Its result has the `frames` (snapshots), the
trace's `lines` and their hash `digest`, and `broken`, the violated invariant or None. A planted bug is patched into the broker on
purpose, and SHOWN_IN has the kind and the seed of a run that exposes each.
"""

import subprocess
import sys

import pytest
from playground.replay import SHOWN_IN, UnknownRun, replay
from simulation.scenario import run

# Prints the violated invariant, the time of the trace's last line in seconds, and the number of snapshots.
PLANT_AND_RUN = """
import sys
from playground.replay import SHOWN_IN, replay
kind, seed = SHOWN_IN[sys.argv[1]]
found = replay(kind, seed, sys.argv[1], lambda now_ms: None)
print(found["broken"], found["lines"][-1].split()[0], len(found["frames"]))
"""
# The simulated time by which each bug must have been detected.
LAST_MS = {
    "acknowledged-at-the-log-end-offset": 200,
    "followers-cut-to-their-high-watermark": 5_000,
    "elections-take-whoever-is-alive": 10_000,
}


@pytest.mark.full
def test_replay_has_the_same_trace_as_the_simulation_and_ordered_snapshots() -> None:
    passed: list[int] = []
    found = replay("process", 3, None, passed.append)
    assert found["digest"] == run(3, "process").digest
    assert found["broken"] is None
    times = [frame["at_ms"] for frame in found["frames"]]
    assert times == sorted(times)
    assert len(passed) > 10


@pytest.mark.parametrize("bug", SHOWN_IN)
@pytest.mark.full
def test_planted_bug_violates_an_invariant_early_in_its_run(bug: str) -> None:
    """The run needs a process of its own, because planting a bug patches the broker for good."""
    done = subprocess.run([sys.executable, "-c", PLANT_AND_RUN, bug], capture_output=True, text=True, timeout=200, check=True)
    broken, at_s, frames = done.stdout.strip().rsplit(maxsplit=2)
    assert broken != "None"
    assert "xxx" not in broken, "the message must not show the x's with which record values are padded"
    assert float(at_s) * 1000 < LAST_MS[bug]
    assert int(frames) > 5


@pytest.mark.parametrize(
    ("kind", "bug", "message"), [("earthquake", None, "there is no kind"), ("cluster", "rust", "there is no bug")]
)
def test_unknown_kind_or_bug_is_rejected(kind: str, bug: str | None, message: str) -> None:
    with pytest.raises(UnknownRun, match=message):
        replay(kind, 1, bug, lambda now_ms: None)
