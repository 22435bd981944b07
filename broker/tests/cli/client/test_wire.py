"""Tests the commands' blocking `Connection`: responses, pipelining, and the error for each way in which a broker can fail.

`ask` sends a request and waits for the response; `begin` and `wait` are its two halves. The fixture `bootstrap` is the address of
a real broker. `listening(handler)` runs a fake TCP server that passes each connection to the handler and then closes it, and
`free_address()` is an address where nothing listens.
"""

import socket

import pytest
from tinykraft.cli.client.wire import Connection
from tinykraft.cli.failures import Unavailable
from tinykraft_wire.protocol.errors import KafkaError
from tinykraft_wire.protocol.messages.describe_cluster import DescribeClusterRequest, DescribeClusterResponse
from tinykraft_wire.protocol.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from tinykraft_wire.protocol.messages.metadata import MetadataRequest, MetadataResponse

from ..fake_broker import free_address, listening

ALL = MetadataRequest(topics=None)


def connect(address: str, timeout_s: float = 30.0) -> Connection:
    host, _, port = address.rpartition(":")
    return Connection(host, int(port), "tests", timeout_s)


def silent(connection: socket.socket) -> None:
    """Read requests and never respond."""
    while connection.recv(1024):
        pass


def test_request_gets_its_response(bootstrap: str) -> None:
    connection = connect(bootstrap)
    response = connection.ask(ALL, MetadataResponse)
    assert [f"{broker.host}:{broker.port}" for broker in response.brokers] == [bootstrap]
    assert connection.usable
    connection.close()


def test_requests_are_begun_together_and_waited_for_in_any_order(bootstrap: str) -> None:
    connection = connect(bootstrap)
    metadata, cluster = connection.begin(ALL), connection.begin(DescribeClusterRequest())
    assert connection.wait(cluster, DescribeClusterResponse).cluster_id == connection.wait(metadata, MetadataResponse).cluster_id
    connection.close()


def test_refused_connection_raises_unavailable() -> None:
    address = free_address()
    with pytest.raises(Unavailable, match=rf"no broker responds at {address} \(Connection refused\)"):
        connect(address)


def test_silent_broker_times_out_and_the_connection_becomes_unusable() -> None:
    with listening(silent) as address:
        connection = connect(address, 0.2)
        with pytest.raises(Unavailable, match=f"the broker at {address} does not respond: no response in time"):
            connection.ask(ALL, MetadataResponse)
        assert not connection.usable
        with pytest.raises(Unavailable, match="no response in time"):
            connection.ask(ALL, MetadataResponse)
        connection.close()


def test_closed_connection_raises_unavailable() -> None:
    with listening(lambda connection: None) as address:
        connection = connect(address)
        with pytest.raises(
            Unavailable, match=r"does not respond: (the broker closed the connection|Connection reset|Broken pipe)"
        ):
            connection.ask(ALL, MetadataResponse)
        connection.close()


def test_server_with_another_protocol_raises_unavailable() -> None:
    with listening(lambda connection: connection.sendall(b"HTTP/1.1 400 Bad Request\r\n\r\n")) as address:
        connection = connect(address)
        with pytest.raises(Unavailable, match=r"does not follow Kafka's protocol|Connection reset"):
            connection.ask(ALL, MetadataResponse)
        connection.close()


def test_request_that_the_negotiated_version_cannot_encode_raises_and_keeps_the_connection(bootstrap: str) -> None:
    connection = connect(bootstrap)
    with pytest.raises(KafkaError, match="coordinator_keys"):
        # The field `coordinator_keys` exists only from version 4.
        connection.ask(FindCoordinatorRequest(coordinator_keys=["g"]), FindCoordinatorResponse, version_max=3)
    assert connection.ask(ALL, MetadataResponse).brokers
    connection.close()
