"""A run from its seed, with every fault and every client, as it looked at each moment: to go back and forth in.

It is the run of `./board simulate --kind KIND --seed SEED`, line by line. It ends when something that was promised does not hold.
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

# Runs that show what a planted bug does, soon and plainly: kind or script, and seed. The first needs no fault.
SHOWN_IN = {
    "acknowledged-at-the-log-end-offset": ("cluster", 1),
    "followers-cut-to-their-high-watermark": ("leader-dies-before-followers-know-the-high-watermark", 0),
    "elections-take-whoever-is-alive": ("leader-dies-while-a-follower-lags", 0),
}
TOLD_EVERY_MS = 1000
# The map of a moment is at most so old.
FRAME_MS = 50
# Values as the invariants show them: bytes, with a filler behind the number.
VALUE = re.compile(r"b'([^'|]*)[^']*'")
# Lines of the wires say what was sent, not what it was.
WIRES = " wires: "


class UnknownRun(Exception):
    """There is no such run; the message says what there is."""


def replay(kind: str, seed: int, bug: str | None, tell: Callable[[int], Any]) -> Values:
    """The whole run. `tell` hears how far it is, in simulated milliseconds. Raises UnknownRun if the arguments name no run."""
    if kind not in KINDS and kind not in SCRIPTS:
        raise UnknownRun(f"there is no kind {kind!r}; there are {', '.join(KINDS)}")
    if bug is not None and bug not in BUGS:
        raise UnknownRun(f"there is no bug {bug!r} to plant; there are {', '.join(BUGS)}")
    if bug is not None:
        BUGS[bug](Planted())
    logging.getLogger("tinykraft").setLevel(logging.CRITICAL)
    scenario = SCRIPTS[kind](seed) if kind in SCRIPTS else Scenario(seed, kind)
    simulation = scenario.simulation
    simulation.trace.keep_all()
    cluster = Cluster(simulation, scenario.hosts, scenario.oracle, list(scenario.groups))
    watch = Watch(simulation, cluster, changes_max=None, at_least_every_ms=FRAME_MS)

    def progress() -> None:
        tell(simulation.clock.now_ms)
        simulation.later(TOLD_EVERY_MS, progress)

    progress()
    broken = None
    try:
        scenario.run()
    except InvariantBroken as error:
        broken = VALUE.sub(r"\1", str(error).partition("\n")[0])
    return {
        "kind": kind,
        "seed": seed,
        "bug": bug,
        "broken": broken,
        "digest": simulation.trace.digest,
        "frames": [*watch.changes, cluster.snapshot()],
        "lines": [line for line in simulation.trace.lines if WIRES not in line],
    }


def replay_json(kind: str, seed: str, bug: str | None, tell: Callable[[int], Any]) -> str:
    """For the page's worker."""
    if not seed.isdecimal():
        raise UnknownRun(f"{seed!r} is no seed; a whole number from 0 is")
    return json.dumps(replay(kind, int(seed), bug, tell), ensure_ascii=False)
