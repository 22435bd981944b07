"""Tracks the addresses of the Raft quorum's controller listeners: this node's, the voters', the leader's, the bootstrap servers'.

Static voters are configured in `controller.quorum.voters`. Dynamic voters are recorded, with addresses, in the metadata log.
"""

from collections.abc import Callable, Mapping

from tinykraft.config.broker import BrokerConfig, Endpoint
from tinykraft.config.sources import ANY_HOST
from tinykraft.raft.voter_set import Address, VoterSet

# The node id of a bootstrap server is unknown. As in Kafka, they are numbered from here downwards.
FIRST_BOOTSTRAP_ID = -2


def own_endpoints(config: BrokerConfig, ports: Mapping[str, int], known_as: str = "") -> tuple[Endpoint, ...]:
    """Return this node's controller listeners as others reach them. `ports` has the bound ones, for listeners with port 0.

    A listener on a wildcard address (`ANY_HOST`) gets the first usable host of: this node's entry in `controller.quorum.voters`;
    `known_as`, the host that the quorum has recorded for it; the bootstrap servers, if they name only this node; the host that it
    advertises to other brokers; the name of the machine.
    """
    advertised, first = config.advertised, config.quorum_listener_name
    static = [voter for voter in config.voters if voter.node_id == config.node_id]
    if static and first in advertised and advertised[first].host in ANY_HOST and advertised[first].port:
        advertised[first] = Endpoint(first, static[0].host, static[0].port)
    # Kafka's tools record localhost for want of a better name, so that name gives way to any other.
    hosts = [*(voter.host for voter in static), known_as if known_as != "localhost" else ""]
    if not config.voters and not config.joins_quorum:
        hosts += [host for host, _ in config.quorum_bootstrap_servers]
    if config.is_broker and config.inter_broker_listener_name in advertised:
        hosts.append(advertised[config.inter_broker_listener_name].host)
    host = next((candidate for candidate in hosts if candidate not in ANY_HOST), config.host_name)
    return tuple(
        Endpoint(
            listener.name, host if listener.host in ANY_HOST else listener.host, listener.port or ports.get(listener.name, 0)
        )
        for listener in (advertised[name] for name in config.controller_listener_names if name in advertised)
    )


def moved_addresses(config: BrokerConfig, voters: VoterSet, listener_name: str) -> dict[Address | None, Address]:
    """Return the new address for each recorded one, if `controller.quorum.voters` puts every recorded voter somewhere else.

    Only a leader can record new addresses, so a quorum that was moved or copied as a whole could not elect one without this. In
    any other case the setting is left over from when the quorum was static, and is ignored, as in Kafka.
    """
    configured = {voter.node_id: (voter.host, voter.port) for voter in config.voters}
    if configured.keys() != voters.voters.keys():
        return {}
    if (own := voters.voters.get(config.node_id)) is not None and config.advertised.get(listener_name) in own.endpoints:
        return {}  # This node is where the log says, so it is the setting that is out of date.
    moved = {voter.address(listener_name): configured[node_id] for node_id, voter in voters.voters.items()}
    return moved if moved.keys().isdisjoint(configured.values()) else {}


class AddressBook:
    """Keeps `addresses` up to date, in place. `on_change` gets the id of each node whose address is new, different or gone."""

    def __init__(self, config: BrokerConfig, voters: VoterSet, listener_name: str, on_change: Callable[[int], None]) -> None:
        # A static voter knows the whole quorum, and must not follow a leader that some other node names.
        servers = [] if config.node_id in voters.ids and not voters.is_dynamic else config.quorum_bootstrap_servers
        self.bootstrap = {FIRST_BOOTSTRAP_ID - number: address for number, address in enumerate(servers)}
        self._moved = moved_addresses(config, voters, listener_name)
        self._voters = voters
        self._listener_name = listener_name
        self._on_change = on_change
        self._own: dict[int, Address] = {}
        self._leader: dict[int, Address] = {}
        self.addresses = self._combined()

    def set_voters(self, voters: VoterSet) -> None:
        self._voters = voters
        self._update()

    def set_own(self, node_id: int, address: Address) -> None:
        self._own = {node_id: address}
        self._update()

    def set_leader(self, leader_id: int, address: Address | None) -> None:
        """Note the leader's address from a message. The leader need not be among the voters that this node knows."""
        if address is not None and address[0] and self._leader.get(leader_id) != address:
            self._leader = {leader_id: address}
            self._update()

    def _combined(self) -> dict[int, Address]:
        listed = {
            voter.node_id: address
            for voter in self._voters.voters.values()
            if (address := voter.address(self._listener_name)) and address[0]
        }
        listed = {node_id: self._moved.get(address, address) for node_id, address in listed.items()}
        current = self._leader | self._own
        # The right side of `|` wins. Recorded addresses can be stale, so `current` overrides them; configured ones always apply.
        return self.bootstrap | (listed | current if self._voters.is_dynamic else current | listed)

    def _update(self) -> None:
        before, after = dict(self.addresses), self._combined()
        self.addresses.clear()
        self.addresses.update(after)
        for node_id in before | after:
            if before.get(node_id) != after.get(node_id):
                self._on_change(node_id)
