"""Tests that no live broker is fenced after a network partition that separated all nodes has healed.

During the partition, which lasts `apart_ms`, open connections either hang or are reset.
"""

from itertools import permutations

import pytest
from repeats import soak_after

from .machines import IDS, Machines


def fenced(machines: Machines) -> set[int]:
    """Return the fenced brokers according to the active controller, including uncommitted decisions."""
    images = [machine.broker.controller._image for machine in machines.up if machine.broker.controller.active]
    return {node_id for image in images for node_id, known in image.brokers.items() if known.fenced}


@pytest.mark.full
@pytest.mark.parametrize("connections", ["hang", "end"])
# All but the first two durations run only in the soak tier.
@pytest.mark.parametrize("apart_ms", soak_after(2, [1200, 5300, 4000, 6600, 8000]))
def test_nobody_is_fenced_after_all_were_cut_off(machines: Machines, apart_ms: int, connections: str) -> None:
    for node_id, other in permutations(IDS, 2):
        machines.wires.part(machines[node_id].host, machines[other].host)
        if connections == "end":
            machines.wires.cut_connections(machines[node_id].host, machines[other].host)
    machines.run(apart_ms)
    machines.wires.heal()
    # Check every 10 ms for ten seconds, to catch even a brief fencing.
    for _ in range(1000):
        machines.run(10)
        assert fenced(machines) == set()
    assert machines.controller in IDS
