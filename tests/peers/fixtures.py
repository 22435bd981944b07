"""Shared pytest fixture for Apache Kafka's jars, imported by the conftest.py of each suite that needs them."""

import pytest

from peers.java import PeerMissing, libs


@pytest.fixture(scope="session", name="kafka_jars")
def jars() -> str:
    """Return the directory of Kafka's jars, or skip the test if they are unavailable."""
    try:
        return str(libs())
    except PeerMissing as missing:
        pytest.skip(f"Apache Kafka: {missing}")
