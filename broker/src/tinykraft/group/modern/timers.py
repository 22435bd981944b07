"""Tracks per-member deadlines, such as session timeouts. Extending one only sets a field, which keeps heartbeats cheap."""

from collections.abc import Callable
from dataclasses import dataclass

from tinykraft.clock.port import Clock, Timer
from tinykraft.coordinator.journal import Journal


@dataclass(slots=True)
class _Deadline:
    due_ms: int
    timer: Timer
    # When `timer` fires. Extending `due_ms` leaves the timer alone; `_fire` then starts a new one for the remaining time.
    fires_ms: int


class MemberTimers:
    """Calls `on_due(group_id, member_id)` at a member's deadline. `journal` cancels all timers when the coordinator resigns."""

    def __init__(self, journal: Journal, clock: Clock, on_due: Callable[[str, str], None]) -> None:
        self._journal = journal
        self._clock = clock
        self._on_due = on_due
        self._deadlines: dict[tuple[str, str], _Deadline] = {}

    def set(self, group_id: str, member_id: str, delay_ms: int) -> None:
        key, due_ms = (group_id, member_id), self._clock.monotonic_ms() + delay_ms
        known = self._deadlines.get(key)
        if known is not None and known.fires_ms <= due_ms:
            known.due_ms = due_ms
            return
        self.cancel(*key)
        self._deadlines[key] = _Deadline(due_ms, self._journal.after(max(delay_ms, 0), lambda: self._fire(key)), due_ms)

    def is_set(self, group_id: str, member_id: str) -> bool:
        return (group_id, member_id) in self._deadlines

    def cancel(self, group_id: str, member_id: str) -> None:
        known = self._deadlines.pop((group_id, member_id), None)
        if known is not None:
            known.timer.cancel()

    def _fire(self, key: tuple[str, str]) -> None:
        left_ms = self._deadlines.pop(key).due_ms - self._clock.monotonic_ms()
        if left_ms > 0:
            self.set(*key, left_ms)
        else:
            self._on_due(*key)
