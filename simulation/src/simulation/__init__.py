"""Whole clusters in one thread, on a virtual clock, with simulated disks and wires: the same history from the same seed."""

from tinykraft_wire.aliases import install

from simulation._aliases import ALIASES

install(ALIASES)
