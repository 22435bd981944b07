"""Aliases for programs that import them from here. The code is in `core`."""

from tinykraft.raft.core import RaftCore

vote_error = RaftCore._vote_error
may_grant = RaftCore.may_grant
begin_error = RaftCore._begin_error
fetch_error = RaftCore._fetch_error
answer = RaftCore._answer
fetched = RaftCore._fetch_answer
