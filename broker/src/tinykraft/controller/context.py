"""Defines `DecisionContext`: what the controller's request handlers ("decisions") may read besides the request."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import NamedTuple
from uuid import UUID

from tinykraft_wire.protocol.acls import CLUSTER_NAME
from tinykraft_wire.protocol.types import ZERO_UUID

from tinykraft.authorizer.port import Authorizer, Permission
from tinykraft.clock.randomness import Randomness
from tinykraft.config import BrokerConfig
from tinykraft.controller.sessions import BrokerSessions
from tinykraft.metadata.image import BROKER_RESOURCE, MetadataImage
from tinykraft.principal import Caller
from tinykraft.raft.voter_set import VoterSet

# The most new partitions, or changed ACLs or quotas, in one request. It bounds the batch (Kafka's MAX_RECORDS_PER_USER_OP).
RECORDS_PER_REQUEST_MAX = 10_000


class Wait(NamedTuple):
    """An unclean election that is waiting for the replicas to report their log ends (see `recovery`).

    `usual` is the fallback: the replica that Apache Kafka would elect. With `for_absent`, brokers that are down are awaited too.
    `is_logged` says that the operator was told that it has outlasted its timeout.
    """

    leader_epoch: int
    since_ms: int
    usual: int
    for_absent: bool
    is_logged: bool = False


@dataclass(frozen=True, slots=True)
class DecisionContext:
    """The controller's state at the time of one decision.

    `image` is the cluster's metadata, including records that are appended but not committed yet. `next_offset` is the offset that
    the decision's first record will get. `now_ms` is monotonic time.
    """

    image: MetadataImage
    next_offset: int
    config: BrokerConfig
    randomness: Randomness
    sessions: BrokerSessions
    cluster_id: str
    now_ms: int
    # The pending unclean elections by topic id and partition index. Like the sessions, they exist only in memory.
    waits: dict[tuple[UUID, int], Wait] = field(default_factory=dict)
    authorizer: Authorizer = field(default_factory=Authorizer)
    # The sender of the request; None for this node's own requests, which are always allowed.
    caller: Caller | None = None
    voters: VoterSet | None = None  # The quorum's latest voters; None means those in `config`.

    def allows(self, permission: Permission, name: str = CLUSTER_NAME, *, quiet: bool = False) -> bool:
        """Return whether the sender has the permission on the named resource. With `quiet`, a denial is not logged or counted."""
        return self.caller is None or self.authorizer.allows(self.caller, permission, name, quiet=quiet)

    @property
    def dynamic(self) -> Mapping[str, str]:
        """The cluster-wide dynamic broker settings."""
        return self.image.config(BROKER_RESOURCE, "")

    @property
    def voter_ids(self) -> list[int]:
        if self.voters is not None:
            return list(self.voters.ids)
        return [voter.node_id for voter in self.config.voters] or [self.config.node_id]

    @property
    def has_dynamic_quorum(self) -> bool:
        return self.voters is not None and self.voters.is_dynamic

    @property
    def usable_brokers(self) -> list[int]:
        """The brokers that may get new replicas: those that are neither shutting down nor cordoned by an operator."""
        return sorted(b.broker_id for b in self.image.brokers.values() if not b.in_controlled_shutdown and not b.is_cordoned)

    def default_directory(self, broker_id: int) -> UUID:
        """Return the log directory of a new replica: the broker's only one, or else the id that means "unassigned"."""
        known = self.image.brokers.get(broker_id)
        return known.directories[0] if known is not None and len(known.directories) == 1 else ZERO_UUID
