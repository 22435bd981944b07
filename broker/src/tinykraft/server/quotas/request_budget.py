"""Limits the memory that large requests take across all connections (`queued.max.request.bytes`).

A request that does not fit waits in a FIFO queue, and its connection is not read meanwhile; none is rejected. Requests reserve
memory in steps as their bytes arrive, so incomplete requests could hold the whole budget and deadlock. Therefore one request at a
time may exceed the limit: it can always finish, and the memory that it releases admits the next one. Requests that are already in
memory when they have to wait are counted too, even beyond the limit; connections then read less. So the total is bounded by the
limit, plus one request, plus one read for each connection.
"""

from collections.abc import Callable


class Budget:
    """Limits the memory that large requests take, over all connections."""

    def __init__(self, limit_bytes: int) -> None:
        self.limit_bytes = limit_bytes
        self.used_bytes = 0
        self._waiting: dict[Share, int] = {}  # the FIFO queue, with the bytes that each request waits for
        self._over_limit: Share | None = None  # the one request that may exceed the limit

    @property
    def is_contended(self) -> bool:
        """Whether a request is waiting for memory."""
        return bool(self._waiting)

    @property
    def is_full(self) -> bool:
        """Whether connections should read only small parts of large requests."""
        return bool(self._waiting) or self.used_bytes >= self.limit_bytes

    def take(self, share: "Share", count: int) -> bool:
        """Reserve `count` bytes, or queue the request and return False."""
        may_pass = not self._waiting or share is self._over_limit
        if may_pass and self._admit(share, count):
            return True
        self._waiting[share] = count
        return False

    def give_back(self, share: "Share", count: int) -> None:
        """Release the bytes of a finished or abandoned request, and admit waiting requests."""
        self._waiting.pop(share, None)
        self.used_bytes -= count
        if share is self._over_limit or self.used_bytes <= self.limit_bytes:
            self._over_limit = None
        while self._waiting:
            first = next(iter(self._waiting))
            if not self._admit(first, self._waiting[first]):
                return
            first.granted(self._waiting.pop(first))

    def _admit(self, share: "Share", count: int) -> bool:
        if self.used_bytes + count > self.limit_bytes and share is not self._over_limit:
            if self._over_limit is not None:
                return False
            self._over_limit = share
        self.used_bytes += count
        return True


class Share:
    """The part of the budget that one request holds. `on_room` is called when memory that it waited for is granted."""

    __slots__ = ("_budget", "_on_room", "held_bytes", "is_waiting")

    def __init__(self, budget: Budget, on_room: Callable[[], None]) -> None:
        self._budget = budget
        self._on_room = on_room
        self.held_bytes = 0
        self.is_waiting = False

    def grow(self, size: int) -> bool:
        """Enlarge the reservation to `size` bytes. Returns False if the request has to wait."""
        more = size - self.held_bytes
        self.is_waiting = not self._budget.take(self, more)
        if not self.is_waiting:
            self.held_bytes = size
        return not self.is_waiting

    def hold(self, size: int) -> None:
        """Count bytes that are already in memory, even beyond the limit."""
        self._budget.used_bytes += size
        self.held_bytes += size

    def granted(self, more: int) -> None:
        self.held_bytes += more
        self.is_waiting = False
        self._on_room()

    def give_back(self) -> None:
        """Release everything. Call it once."""
        self._budget.give_back(self, self.held_bytes)
        self.held_bytes = 0
