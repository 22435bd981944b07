"""Tracks share sessions: the partitions that each member fetches from this broker, and the epoch of its next request.

A session belongs to the connection that opened it, and is never evicted for another. Its epoch is a sequence number for the
requests of a share group's member. Record locks belong to the member, so they outlive a session that is replaced; `share.manager`
releases them. Source: ``ShareSessionCache``, ``ShareSession``.
"""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.share_acknowledge import FINAL_EPOCH, INITIAL_EPOCH, next_epoch

from tinykraft.share.ports import SharePartitionKey

# The most partitions in one session, and in all together. Clients may name partitions that do not exist.
PARTITIONS_MAX, ALL_PARTITIONS_MAX = 10_000, 500_000
OnClose = dict[Callable[[], None], None]  # the set of callbacks that a connection calls when it closes


@dataclass(slots=True)
class SessionPartition:
    """A partition of a session. `must_report`: the next response lists it even without records. `is_new`: not fetched yet."""

    must_report: bool = True
    is_new: bool = True


@dataclass(eq=False)
class ShareSession:
    group_id: str
    member_id: str
    on_close: OnClose  # of the connection that opened the session
    end: Callable[["ShareSession"], None]  # called when that connection closes
    epoch: int = next_epoch(INITIAL_EPOCH)
    partitions: dict[SharePartitionKey, SessionPartition] = field(default_factory=dict)
    # Set by a waiting fetch. It makes that fetch respond without records, once a newer fetch has come or the session is over.
    supersede: Callable[[], None] | None = None

    def connection_closed(self) -> None:
        self.end(self)

    def serve_last(self, key: SharePartitionKey) -> None:
        """Move a partition that was just served to the end of the round-robin order."""
        self.partitions[key] = self.partitions.pop(key)

    def move_on(self) -> None:
        """Supersede the session's waiting fetch, if there is one."""
        supersede, self.supersede = self.supersede, None
        if supersede is not None:
            supersede()


class ShareSessions:
    """Holds at most `limit` sessions. `on_disconnect` is called with each one whose connection has ended."""

    def __init__(self, limit: int, on_disconnect: Callable[[ShareSession], None]) -> None:
        self._limit, self._on_disconnect = limit, on_disconnect
        self.groups: dict[str, dict[str, ShareSession]] = {}  # by group id and member id
        self.count = self.partition_count = 0

    def __contains__(self, session: ShareSession) -> bool:
        return self.groups.get(session.group_id, {}).get(session.member_id) is session

    def open(self, group_id: str, member_id: str, on_close: OnClose) -> ShareSession:
        """Open a session, replacing the member's previous one. Raises KafkaError if there are too many."""
        if before := self.groups.get(group_id, {}).get(member_id):
            self.remove(before)
        if self.count >= self._limit:
            why = f"this broker has group.share.max.share.sessions={self._limit} already"
            raise KafkaError(ErrorCode.SHARE_SESSION_LIMIT_REACHED, why)
        session = ShareSession(group_id, member_id, on_close, self._on_disconnect)
        self.groups.setdefault(group_id, {})[member_id] = session
        self.count += 1
        on_close[session.connection_closed] = None
        return session

    def resume(self, group_id: str, member_id: str, epoch: int) -> ShareSession:
        """Advance a session's epoch for a request. Raises KafkaError if there is no session, or it expects another epoch."""
        session = self.groups.get(group_id, {}).get(member_id)
        if epoch == INITIAL_EPOCH:
            raise KafkaError(ErrorCode.INVALID_SHARE_SESSION_EPOCH, "only a ShareFetch opens a share session")
        if session is None:
            raise KafkaError(ErrorCode.SHARE_SESSION_NOT_FOUND, "the member has no share session here: open one with epoch 0")
        if epoch not in (FINAL_EPOCH, session.epoch):
            raise KafkaError(ErrorCode.INVALID_SHARE_SESSION_EPOCH, f"the share session expects epoch {session.epoch}")
        session.epoch = next_epoch(session.epoch)
        return session

    def update(
        self, session: ShareSession, named: Mapping[SharePartitionKey, object], forgotten: Iterable[SharePartitionKey]
    ) -> None:
        """Add and remove partitions. Raises KafkaError, with nothing changed, if there would be too many."""
        partitions, before = session.partitions, len(session.partitions)
        added = [key for key in named if key not in partitions]
        if before + len(added) > PARTITIONS_MAX:
            raise KafkaError(ErrorCode.INVALID_REQUEST, f"a share session has at most {PARTITIONS_MAX} partitions")
        if self.partition_count + len(added) > ALL_PARTITIONS_MAX:
            why = f"the share sessions of this broker have {ALL_PARTITIONS_MAX} partitions already"
            raise KafkaError(ErrorCode.SHARE_SESSION_LIMIT_REACHED, why)
        for key in added:
            partitions[key] = SessionPartition()
        for key in forgotten:
            partitions.pop(key, None)
        self.partition_count += len(partitions) - before

    def remove(self, session: ShareSession) -> None:
        members = self.groups[session.group_id]
        del members[session.member_id]
        if not members:
            del self.groups[session.group_id]
        self.count -= 1
        self.partition_count -= len(session.partitions)
        session.on_close.pop(session.connection_closed, None)
        session.move_on()
