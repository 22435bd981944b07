"""Tests of the address that a controller reports to the quorum when its listener is bound to all interfaces.

`SHIPPED` holds the default settings, in which node 1 listens on all interfaces, with the controller on port 9093. `known_as` is
the host that the quorum has recorded for this node. 777 is the port that was bound, which is used if the settings say 0.
"""

import pytest
from tinykraft.config.broker import BrokerConfig, Endpoint
from tinykraft.config.sources import SHIPPED
from tinykraft.raft.endpoints import own_endpoints

# The settings of a node that joins a dynamic quorum: they list no voters, and so no address of its own.
JOINING = {"controller.quorum.voters": "", "controller.quorum.bootstrap.servers": "a:1,b:2"}


@pytest.mark.parametrize(
    ("settings", "known_as", "address"),
    [
        ({"advertised.listeners": "CONTROLLER://told:1"}, "known", ("told", 1)),
        ({"controller.quorum.voters": "1@mapped:19093"}, "known", ("mapped", 19093)),
        ({"listeners": "PLAINTEXT://:0,CONTROLLER://:0"}, "", ("localhost", 777)),
        (JOINING, "known", ("known", 9093)),
        (JOINING | {"advertised.listeners": "PLAINTEXT://broker:1"}, "localhost", ("broker", 9093)),
    ],
)
def test_wildcard_listener_reports_a_host_that_peers_can_reach(
    settings: dict[str, str], known_as: str, address: tuple[str, int]
) -> None:
    assert own_endpoints(BrokerConfig(SHIPPED | settings), {"CONTROLLER": 777}, known_as) == (Endpoint("CONTROLLER", *address),)
