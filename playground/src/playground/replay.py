"""Replays a seed of the fault simulation for the browser playground, and records snapshots that the user can step through.

The run is the same, line by line, as `./board simulate --kind KIND --seed SEED`. It ends early if an invariant is violated.
KIND names a family of random fault scenarios (KINDS) or a fixed sequence of faults (SCRIPTS). A planted bug (BUGS) is a defect
that is patched into the broker on purpose, to show that the simulation's checks catch it.
"""

import json
import logging
import re
from collections.abc import Callable
from typing import Any

from simulation.oracle import InvariantBroken
from simulation.planted import BUGS, Planted
from simulation.scenario import KINDS, Scenario
from simulation.scripted import SCRIPTS

from playground.values import Cluster, Values, Watch

# For each planted bug, the KIND and the seed of a run that shows it early. The first bug shows without any fault.
SHOWN_IN = {
    "acknowledged-at-the-log-end-offset": ("cluster", 1),
    "followers-cut-to-their-high-watermark": ("leader-dies-before-followers-know-the-high-watermark", 0),
    "elections-take-whoever-is-alive": ("leader-dies-while-a-follower-lags", 0),
}
PROGRESS_EVERY_MS = 1000
FRAME_MS = 50  # The longest interval between two snapshots.
# Matches a record's value in a violation message, b'text|padding', and captures the text.
VALUE = re.compile(r"b'([^'|]*)[^']*'")
WIRES = " wires: "  # Marks the trace lines of the network, which are not shown.


class UnknownRun(Exception):
    """Raised for an unknown kind or bug, or an invalid seed. The message says what is allowed."""


def replay(kind: str, seed: int, bug: str | None, tell: Callable[[int], Any]) -> Values:
    """Run a seed, and return its snapshots and trace. `tell` gets the progress in simulated ms. Raises UnknownRun."""
    if kind not in KINDS and kind not in SCRIPTS:
        raise UnknownRun(f"there is no kind {kind!r}; there are {', '.join(KINDS)}")
    if bug is not None and bug not in BUGS:
        raise UnknownRun(f"there is no bug {bug!r} to plant; there are {', '.join(BUGS)}")
    if bug is not None:
        BUGS[bug](Planted())  # `Planted` monkeypatches the broker's classes, and never undoes that.
    logging.getLogger("tinykraft").setLevel(logging.CRITICAL)
    scenario = SCRIPTS[kind](seed) if kind in SCRIPTS else Scenario(seed, kind)
    simulation = scenario.simulation
    simulation.trace.keep_all()
    cluster = Cluster(simulation, scenario.hosts, scenario.oracle, list(scenario.groups))
    watch = Watch(simulation, cluster, changes_max=None, at_least_every_ms=FRAME_MS)

    def progress() -> None:
        tell(simulation.clock.now_ms)
        simulation.later(PROGRESS_EVERY_MS, progress)

    progress()
    violation = None
    try:
        scenario.run()
    except InvariantBroken as error:
        violation = VALUE.sub(r"\1", str(error).partition("\n")[0])  # The message's first line, without the values' padding.
    return {
        "kind": kind,
        "seed": seed,
        "bug": bug,
        "broken": violation,
        "digest": simulation.trace.digest,  # A hash of the trace, which is equal for equal runs.
        "frames": [*watch.changes, cluster.snapshot()],
        "lines": [line for line in simulation.trace.lines if WIRES not in line],
    }


def replay_json(kind: str, seed: str, bug: str | None, tell: Callable[[int], Any]) -> str:
    """Call `replay` with the arguments of the page's worker, and return the result as JSON."""
    if not seed.isdecimal():
        raise UnknownRun(f"{seed!r} is no seed; a whole number from 0 is")
    return json.dumps(replay(kind, int(seed), bug, tell), ensure_ascii=False)
