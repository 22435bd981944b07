"""Tests `Table`, which reads a compacted topic into a dictionary, on a broker that is restored from an old copy."""

import shutil

import pytest
from tinykraft.testing import BrokerProcess
from tinykraft_celery.cluster import Cluster
from tinykraft_celery.kafka.producer import Outgoing, Producer
from tinykraft_celery.kafka.reader import Table
from tinykraft_celery.options import Options
from tinykraft_celery.topics import bindings_topic


@pytest.mark.full
def test_table_equals_a_log_that_went_back_and_has_grown_again(tmp_path):
    with BrokerProcess() as broker:
        options = Options((("127.0.0.1", broker.port),), "tests")
        cluster, topic = Cluster(options), bindings_topic(options)
        table = Table(cluster, topic, lambda record: record.value)

        def write(*keys):
            writing = Cluster(options)
            Producer(writing).send(topic, [Outgoing(key, b"") for key in keys])
            writing.close()

        def read():
            table.read()
            while not table.at_end:
                table.read()
            return list(table.rows)

        write(b"first")
        broker.stop()
        shutil.copytree(broker.data, tmp_path / "old")
        broker.start()
        write(b"lost")
        assert cluster.persist(read) == [b"first", b"lost"]
        broker.stop()
        shutil.rmtree(broker.data)
        shutil.copytree(tmp_path / "old", broker.data)
        broker.start()
        write(b"new", b"newer")
        assert cluster.persist(read) == [b"first", b"new", b"newer"]
        cluster.close()
