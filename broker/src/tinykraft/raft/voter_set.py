"""Defines the set of voters, the nodes that elect the leader of the metadata quorum, as Kafka's ``VoterSet`` does (KIP-853).

A static set comes from `controller.quorum.voters`, and knows a voter by its node id. A dynamic set comes from the metadata log
(`kraft.version=1`), and knows a voter by its node id and the id of its log directory. A node that has lost its disk, and with it
its votes and the records that it acknowledged, is therefore no longer that voter.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from uuid import UUID

from tinykraft_wire.protocol.types import uuid_to_base64

from tinykraft.config.broker import Endpoint

NO_DIRECTORY = UUID(int=0)  # The directory id of a static voter, which matches any directory.
# The levels of `kraft.version`.
STATIC, DYNAMIC = 0, 1
Address = tuple[str, int]


@dataclass(frozen=True, slots=True)
class Voter:
    """A voter, its controller listeners, and the lowest and highest `kraft.version` that it supports."""

    node_id: int
    directory_id: UUID = NO_DIRECTORY
    endpoints: tuple[Endpoint, ...] = ()
    levels: tuple[int, int] = (STATIC, DYNAMIC)

    def __str__(self) -> str:
        return f"node {self.node_id} with directory id {uuid_to_base64(self.directory_id)}"

    def address(self, listener_name: str) -> Address | None:
        return next(((endpoint.host, endpoint.port) for endpoint in self.endpoints if endpoint.name == listener_name), None)

    def moved_to(self, listener_name: str, address: Address) -> "Voter":
        endpoints = (
            Endpoint(endpoint.name, *address) if endpoint.name == listener_name else endpoint for endpoint in self.endpoints
        )
        return replace(self, endpoints=tuple(endpoints))

    def is_same(self, other: "Voter") -> bool:
        """Compare without regard to the order of the endpoints, which Apache Kafka does not keep."""
        return (str(self), set(self.endpoints), self.levels) == (str(other), set(other.endpoints), other.levels)


@dataclass(frozen=True, slots=True)
class VoterSet:
    """The voters by node id. It is empty on a node that has yet to learn them from the leader."""

    voters: Mapping[int, Voter]
    is_dynamic: bool

    @classmethod
    def of(cls, voters: Iterable[Voter], *, is_dynamic: bool = True) -> "VoterSet":
        return cls({voter.node_id: voter for voter in voters}, is_dynamic)

    @classmethod
    def static(cls, addresses: Mapping[int, Address], listener_name: str) -> "VoterSet":
        voters = (Voter(node_id, endpoints=(Endpoint(listener_name, *address),)) for node_id, address in addresses.items())
        return cls.of(voters, is_dynamic=False)

    def __str__(self) -> str:
        return ", ".join(map(str, self.voters.values()))

    @property
    def ids(self) -> tuple[int, ...]:
        return tuple(self.voters)

    @property
    def level(self) -> int:
        """The quorum's `kraft.version`."""
        return DYNAMIC if self.is_dynamic else STATIC

    def has(self, node_id: int, directory_id: UUID) -> bool:
        return node_id in self.voters and self.voters[node_id].directory_id in (NO_DIRECTORY, directory_id)

    def with_voter(self, voter: Voter) -> "VoterSet":
        """Return a set in which `voter` is added, or replaces the one with its node id."""
        return VoterSet.of([*self.voters.values(), voter])

    def without(self, node_id: int) -> "VoterSet":
        return VoterSet.of(voter for voter in self.voters.values() if voter.node_id != node_id)
