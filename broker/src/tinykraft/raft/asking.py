"""Aliases for programs that import them from here. The code is in `core` and `questions`."""

from tinykraft.raft.core import RaftCore
from tinykraft.raft.questions import DOUBLINGS_MAX, Kind, Questions

__all__ = ["DOUBLINGS_MAX", "Kind", "Questions", "needs_persistence", "request", "wishes"]

wishes = RaftCore._wishes
request = RaftCore._request
needs_persistence = RaftCore._needs_persistence
