"""Runs the timers of classic groups: members' sessions, unused member ids, the join phase and the sync phase.

A classic group rebalances with JoinGroup and SyncGroup. Each callback checks the group before it acts, so one that fires too late
does nothing.
"""

from collections.abc import Callable

from tinykraft.clock.port import Clock, Timer
from tinykraft.coordinator.journal import Journal
from tinykraft.group.classic_group import ClassicGroup, Member

# The session timeout of a new member, which sends no heartbeats until its first JoinGroup is answered (Kafka's constant).
NEW_MEMBER_JOIN_TIMEOUT_MS = 5 * 60_000


class GroupTimers:
    """Calls `on_silent(group, member)` when a session expires. A `journal` cancels all timers when the coordinator resigns."""

    def __init__(self, clock: Clock, on_silent: Callable[[ClassicGroup, Member], None], journal: Journal | None = None) -> None:
        self._clock = clock
        self._on_silent = on_silent
        self._journal = journal

    def after(self, delay_ms: int, callback: Callable[[], None]) -> Timer:
        if self._journal is not None:
            return self._journal.after(delay_ms, callback)
        return self._clock.call_at(self._clock.monotonic_ms() + delay_ms, callback)

    def restart_session(self, group: ClassicGroup, member: Member) -> None:
        timeout = NEW_MEMBER_JOIN_TIMEOUT_MS if member.is_new else member.session_timeout_ms
        self.stop_session(member)
        member.session_timer = self.after(timeout, lambda: self._session_over(group, member))

    def stop_session(self, member: Member) -> None:
        if member.session_timer is not None:
            member.session_timer.cancel()
            member.session_timer = None

    def _session_over(self, group: ClassicGroup, member: Member) -> None:
        member.session_timer = None
        # While the member waits for the coordinator, its session does not time out; the response begins the next session.
        if group.members.get(member.member_id) is member and not member.is_waiting:
            self._on_silent(group, member)

    def set_join(self, group: ClassicGroup, delay_ms: int, callback: Callable[[], None]) -> None:
        self.cancel_join(group)
        group.join_timer = self.after(delay_ms, callback)

    @staticmethod
    def cancel_join(group: ClassicGroup) -> None:
        if group.join_timer is not None:
            group.join_timer.cancel()
            group.join_timer = None

    def set_sync(self, group: ClassicGroup, delay_ms: int, callback: Callable[[], None]) -> None:
        self.cancel_sync(group)
        group.sync_timer = self.after(delay_ms, callback)

    @staticmethod
    def cancel_sync(group: ClassicGroup) -> None:
        if group.sync_timer is not None:
            group.sync_timer.cancel()
            group.sync_timer = None

    def stop_all(self, group: ClassicGroup) -> None:
        self.cancel_join(group)
        self.cancel_sync(group)
        for timer in group.pending_members.values():
            timer.cancel()
        group.pending_members.clear()
        for member in group.members.values():
            self.stop_session(member)
