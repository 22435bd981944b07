"""Aliases for programs that import them from here. The code is in `core`."""

from tinykraft.raft.core import DOUBLINGS_MAX, JITTER_MS, RaftCore

__all__ = ["DOUBLINGS_MAX", "JITTER_MS", "Replica"]

Replica = RaftCore
