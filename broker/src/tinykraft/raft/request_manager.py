"""The requests of a replica to its peers, and their retries: one request of a kind per peer at a time, with a pause after each.

Source: ``RequestManager``.
"""

from tinykraft.raft.messages import BeginEpoch, EndEpoch, Fetch, Request, Vote

# The pause doubles with every request without a response, at most this many times.
DOUBLINGS_MAX = 10
Kind = type[Vote] | type[BeginEpoch] | type[EndEpoch] | type[Fetch]


class RequestManager:
    """The questions of one role in one epoch. Times are monotonic milliseconds."""

    def __init__(self) -> None:
        self._open: dict[tuple[int, type], Request] = {}
        self._not_before: dict[int, int] = {}
        self._failures: dict[int, int] = {}
        # The next peer to ask for the leader.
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
        """The question is over; False when nobody waits for what became of it."""
        if self._open.get((peer, type(request))) is not request:
            return False
        del self._open[peer, type(request)]
        self._failures[peer] = 0 if answered else min(self._failures.get(peer, 0) + 1, DOUBLINGS_MAX)
        return True

    def pause(self, peer: int, until_ms: int) -> None:
        """Ask this peer nothing more until then."""
        self._not_before[peer] = until_ms

    def not_before(self, peer: int) -> int:
        return self._not_before.get(peer, 0)

    def back_off(self, peer: int, now: int, first_ms: int, longest_ms: int) -> None:
        """No answer: pause, and longer each time."""
        self.pause(peer, now + min(first_ms << self._failures.get(peer, 0), longest_ms))
