"""Measures how many 1 kB records per second a share group of Java consumers acquires and acknowledges (ShareRates.java).

kafka-share-consumer-perf-test is not used, because its time is mostly the five seconds until a member's second heartbeat.
"""

import subprocess
from pathlib import Path
from typing import NamedTuple

from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, ResourceType
from peers.apache_kafka import SHIPPED_FLAGS
from peers.java import compiled, jars, java

from bench.broker.measurements import TIMEOUT_SECONDS, delete_topic, produce
from bench.broker.perf_tools import HEAP, RECORD_BYTES
from bench.harness.brokers import Broker, client_settings
from bench.harness.jit import cpu_seconds_without_jit
from bench.report.table import Figures

JAVA_SOURCE = Path(__file__).with_name("ShareRates.java")
ONE, FOUR = "share group of 1 consumer, records/s", "share group of 4 consumers, records/s"


class Group(NamedTuple):
    """A share group's size and the name of its result. `figure` is None for the group that only warms up client and broker."""

    figure: str | None
    consumers: int


GROUPS = (Group(None, 4), Group(ONE, 1), Group(FOUR, 4))


def throughput(broker: Broker, topic: str, total_bytes: int) -> Figures:
    """Each group reads the whole topic, with the client's defaults."""
    produce(broker, topic, RECORD_BYTES, total_bytes)
    count = total_bytes // RECORD_BYTES
    groups = {f"{topic}-{number}": group for number, group in enumerate(GROUPS)}
    earliest = ConfigEntry("share.auto.offset.reset", "earliest", incremental_operation=AlterConfigOpType.SET)
    admin = AdminClient({**client_settings(broker), "log_level": 0})
    for name in groups:
        (done,) = admin.incremental_alter_configs(
            [ConfigResource(ResourceType.GROUP, name, incremental_configs=[earliest])]
        ).values()
        done.result()
    arguments = [broker.bootstrap_servers, topic, *(f"{name}:{group.consumers}:{count}" for name, group in groups.items())]
    command = java([HEAP, *SHIPPED_FLAGS, "ShareRates", *arguments], classpath=[*jars(), compiled(JAVA_SOURCE)])
    cpu = cpu_seconds_without_jit(broker.pids)
    ran = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT_SECONDS, check=False)
    used = cpu_seconds_without_jit(broker.pids) - cpu
    if ran.returncode:
        raise RuntimeError(f"{broker.name}: {ran.stderr.strip()[:200]}")
    delete_topic(broker, topic)
    rates = [line.split()[1:] for line in ran.stdout.splitlines() if line.startswith("rate ")]
    figures = {figure: float(rate) for name, rate in rates if (figure := groups[name].figure)}
    return figures | {"share groups, CPU-s per million records": used * 1e6 / (count * len(groups))}
