"""Tests that the simulation is deterministic: a seed gives the same trace digest in another process with other string hashes.

The trace is the log of all events of a simulated run, and its digest is a hash of that log. `outcome_of(kind, seed)` runs one in
this process.
"""

import os
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest
from simulation.scenario import Scenario

from .seeds import FIXED_SEED, outcome_of

pytestmark = [pytest.mark.full, pytest.mark.usefixtures("as_in_a_worker")]
ROOT = Path(__file__).resolve().parents[2]
TIMEOUT_S = 250


def digest(kind: str, seed: int, hash_seed: str) -> str:
    """Run a seed in a new process, with the replay command that failures print, and return the digest of its trace."""
    # This process has the compiled loop over records wherever there is a compiler, so the two forms are compared as well.
    environment = os.environ | {"PYTHONHASHSEED": hash_seed, "TINYKRAFT_COMPILED": "0"}
    with tempfile.TemporaryDirectory() as data:
        command = [sys.executable, "simulation/simulate.py", "--kind", kind, "--seed", str(seed), "--data", data]
        done = subprocess.run(command, cwd=ROOT, env=environment, capture_output=True, text=True, timeout=TIMEOUT_S, check=False)
    assert done.returncode == 0, done.stdout + done.stderr[-3000:]
    return done.stdout.partition("digest ")[2].split()[0]


def digest_of_the_beginning(kind: str, seed: int) -> str:
    simulation = Scenario(seed, kind).simulation
    simulation.run_until(100)  # Milliseconds of virtual time.
    return simulation.trace.digest


def test_trace_depends_on_the_seed_and_the_kind() -> None:
    """Neither faults nor producers have begun yet, so only the random numbers can make a difference."""
    first = digest_of_the_beginning("process", 1)
    assert first == digest_of_the_beginning("process", 1)
    assert first != digest_of_the_beginning("process", 2)
    assert first != digest_of_the_beginning("pipelined", 1)


@pytest.mark.parametrize(
    "kind",
    [
        "everything",
        "transactions-disk",
        "consumer-groups-disk",
        "share-groups-disk",
        # This kind has the clients of "everything", and the faults of the other three.
        pytest.param("cluster-disk", marks=pytest.mark.soak),
    ],
)
def test_trace_is_the_same_in_another_process_with_another_hash_seed(kind: str) -> None:
    other_hash_seed = "2" if os.environ.get("PYTHONHASHSEED") == "1" else "1"
    found = digest(kind, FIXED_SEED, other_hash_seed)
    assert len(found) == 64
    assert found == outcome_of(kind, FIXED_SEED).digest
