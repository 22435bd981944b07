"""Tracks a replica's requests to its peers: at most one of each type per peer is in flight, with a backoff between them.

It corresponds to Kafka's ``RequestManager``.
"""

from tinykraft.raft.messages import BeginEpoch, EndEpoch, Fetch, Request, Vote

# The backoff doubles with each failed request, at most this many times.
DOUBLINGS_MAX = 10
Kind = type[Vote] | type[BeginEpoch] | type[EndEpoch] | type[Fetch]


class RequestManager:
    """The in-flight requests and the backoffs of one role in one epoch. Times are monotonic milliseconds."""

    def __init__(self) -> None:
        self._open: dict[tuple[int, type], Request] = {}  # The in-flight requests, by peer id and request type.
        self._not_before: dict[int, int] = {}  # By peer id: when the peer's backoff ends.
        self._failures: dict[int, int] = {}  # By peer id: the number of consecutive failed requests.
        # Only for the Raft core: the round-robin position among the voters, while this replica looks for the leader.
        self.next_peer = 0

    def clear(self) -> None:
        self._open.clear()
        self._not_before.clear()
        self._failures.clear()

    def put(self, peer: int, request: Request) -> None:
        self._open[peer, type(request)] = request

    def is_open(self, peer: int, kind: type) -> bool:
        return (peer, kind) in self._open

    def close(self, peer: int, request: Request, *, answered: bool) -> bool:
        """Mark a request as finished. Return False if it was no longer tracked, so that its outcome is to be ignored."""
        if self._open.get((peer, type(request))) is not request:
            return False
        del self._open[peer, type(request)]
        self._failures[peer] = 0 if answered else min(self._failures.get(peer, 0) + 1, DOUBLINGS_MAX)
        return True

    def pause(self, peer: int, until_ms: int) -> None:
        self._not_before[peer] = until_ms

    def not_before(self, peer: int) -> int:
        return self._not_before.get(peer, 0)

    def back_off(self, peer: int, now: int, first_ms: int, longest_ms: int) -> None:
        """Pause after a failed request, for `first_ms` doubled for each consecutive failure, and at most for `longest_ms`."""
        self.pause(peer, now + min(first_ms << self._failures.get(peer, 0), longest_ms))
