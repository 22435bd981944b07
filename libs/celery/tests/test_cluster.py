"""Tests which broker the Celery transport's Kafka client (`Cluster`) asks for metadata after a request has timed out."""

import socket

import pytest
from tinykraft.testing import BrokerThread
from tinykraft_celery.cluster import Cluster
from tinykraft_celery.errors import Unavailable
from tinykraft_celery.link import within
from tinykraft_celery.options import Options
from tinykraft_wire.protocol.messages.metadata import MetadataRequest, MetadataResponse


@pytest.mark.ci
def test_broker_that_timed_out_is_not_asked_first_for_metadata() -> None:
    # Like a stopped process, a socket that only listens accepts connections and never responds.
    with socket.create_server(("127.0.0.1", 0)) as hanging, BrokerThread() as broker:
        host, _, port = broker.bootstrap_servers.partition(":")
        cluster = Cluster(Options((hanging.getsockname(), (host, int(port))), "tests"))
        # Send a request to the hanging broker, with a deadline of 0.1 s.
        with within(0.1), pytest.raises(Unavailable):
            cluster.link(hanging.getsockname()).ask(MetadataRequest(topics=[]), MetadataResponse)
        hanging.accept()[0].close()

        assert len(cluster.metadata().brokers) == 1

        cluster.close()
        hanging.setblocking(False)
        with pytest.raises(BlockingIOError):  # The hanging broker got no second connection.
            hanging.accept()
