"""Test helper that builds a group coordinator on an in-memory `__consumer_offsets`."""

from tinykraft.clock.randomness import Randomness
from tinykraft.clock.simulated import SimulatedClock
from tinykraft.clock.slices import Slices
from tinykraft.config import BrokerConfig
from tinykraft.config.sources import SHIPPED
from tinykraft.group.manager import Coordinator, GroupManager

from ..coordinator.memory_log import MemoryLog


def loaded_coordinator(log: MemoryLog, clock: SimulatedClock | None = None, config: BrokerConfig | None = None) -> Coordinator:
    """Return the coordinator of partition 0. The log must be short enough to load in one step."""
    clock = clock or SimulatedClock()
    manager = GroupManager(clock, Slices(clock), Randomness(1), config or BrokerConfig(SHIPPED), log)
    manager.runtime.on_elected(0, 0)
    return manager.runtime.machine_at(0)
