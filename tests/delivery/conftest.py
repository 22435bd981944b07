"""Makes Apache Kafka's jars available to the tests of this suite."""

from peers.fixtures import jars  # noqa: F401 - the fixture kafka_jars
