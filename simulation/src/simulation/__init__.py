"""Deterministic simulation of tinykraft clusters in one thread, with a virtual clock and simulated disks and network."""

from tinykraft_wire.aliases import install

from simulation._aliases import ALIASES

install(ALIASES)  # Keeps the former import paths of renamed modules and names working.
