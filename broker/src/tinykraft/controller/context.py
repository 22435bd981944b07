"""The input of every decision of the controller, besides the request."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import NamedTuple
from uuid import UUID

from tinykraft_wire.protocol.acls import CLUSTER_NAME

from tinykraft.authorizer.port import Authorizer, Permission
from tinykraft.clock.randomness import Randomness
from tinykraft.config import BrokerConfig
from tinykraft.controller.sessions import BrokerSessions
from tinykraft.metadata.image import BROKER_RESOURCE, MetadataImage
from tinykraft.principal import Caller

# What one request may ask for, so that its records fit into one batch (Kafka: MAX_RECORDS_PER_USER_OP).
RECORDS_PER_REQUEST_MAX = 10_000


class Wait(NamedTuple):
    """An unclean election that waits for reports (`recovery`).

    `usual`: whom Apache Kafka would elect. `for_absent`: whether it waits for brokers that are down as well.
    """

    leader_epoch: int
    since_ms: int
    usual: int
    for_absent: bool


@dataclass(frozen=True, slots=True)
class DecisionContext:
    """The state after all appended records, the offset of the next one, and the live brokers at `now_ms` (monotonic)."""

    image: MetadataImage
    next_offset: int
    config: BrokerConfig
    randomness: Randomness
    sessions: BrokerSessions
    cluster_id: str
    now_ms: int
    # By topic id and index; soft state, like the sessions.
    waits: dict[tuple[UUID, int], Wait] = field(default_factory=dict)
    authorizer: Authorizer = field(default_factory=Authorizer)
    # None when this node asks for itself.
    caller: Caller | None = None

    def allows(self, permission: Permission, name: str = CLUSTER_NAME, *, quiet: bool = False) -> bool:
        """As `Authorizer.allows`, for whoever has sent the request."""
        return self.caller is None or self.authorizer.allows(self.caller, permission, name, quiet=quiet)

    @property
    def dynamic(self) -> Mapping[str, str]:
        """Broker settings changed at run time for all brokers."""
        return self.image.config(BROKER_RESOURCE, "")

    @property
    def voter_ids(self) -> list[int]:
        """The nodes of the metadata quorum."""
        return [voter.node_id for voter in self.config.voters] or [self.config.node_id]

    @property
    def usable_brokers(self) -> list[int]:
        """Ids of registered brokers that may hold new replicas."""
        return sorted(b.broker_id for b in self.image.brokers.values() if not b.in_controlled_shutdown)
