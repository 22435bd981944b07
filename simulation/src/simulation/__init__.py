"""Deterministic simulation of tinykraft clusters in one thread, with a virtual clock and simulated disks and network."""
