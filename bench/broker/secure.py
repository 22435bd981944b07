"""Measures the throughput of a broker with TLS, SCRAM and ACLs."""

from bench.broker import measurements as measure
from bench.harness.brokers import SecuredCluster
from bench.report.table import Figures

LARGE_TOPIC = "bench-warm-up"


def warm_up(broker: SecuredCluster, total_bytes: int) -> None:
    """Exercise every measured code path once, because a JVM compiles each one separately."""
    measure.produce(broker, LARGE_TOPIC, 1000, total_bytes)
    measure.consume(broker, LARGE_TOPIC, total_bytes // 2000, 1000)


def throughput(broker: SecuredCluster, number: int, total_bytes: int) -> Figures:
    topic = f"bench-kilobyte-{number}"
    figures = measure.produce(broker, topic, 1000, total_bytes) | measure.consume(broker, topic, total_bytes // 1000, 1000)
    measure.delete_topic(broker, topic)
    return {f"SASL_SSL, {name}": value for name, value in figures.items()}
