"""A token bucket that limits how many bytes of records a watch downloads, since hosted clusters charge for traffic."""

import time

BYTES_PER_SECOND = 1000
BURST_BYTES = 64_000


class Budget:
    """The bytes that may be fetched now.

    A broker always returns one whole batch, whatever the size limit of the request. So the balance can become negative, and
    later fetches wait until the debt is repaid.
    """

    def __init__(self) -> None:
        self._balance = float(BURST_BYTES)
        self._refilled_at = time.monotonic()

    def available(self) -> int:
        """Return the number of bytes that are left, which is zero during a debt."""
        now = time.monotonic()
        self._balance = min(BURST_BYTES, self._balance + (now - self._refilled_at) * BYTES_PER_SECOND)
        self._refilled_at = now
        return max(0, int(self._balance))

    def spend(self, size: int) -> None:
        self._balance -= size
