"""`./board bench image`: the time from Testcontainers' `start()` of the broker's image to the first acknowledged record.

It includes creating the container and the topic. The library looks for the ready line only once a second, unless
TC_POOLING_INTERVAL gives another number of seconds.
"""

import argparse
import time
from unittest import mock

from broker_image import LocalKafkaContainer, build
from confluent_kafka import Producer
from testcontainers.core.config import testcontainers_config

from bench.harness.requirements import require_docker
from bench.report import board_table
from bench.report.table import MISSED, Figures

TITLE = "The broker's image"
DEFAULT, KRAFT, POLLING = (f"start to first acknowledged record{how}, s" for how in ("", " with_kraft()", " with fast polling"))
BOUNDS = {DEFAULT: 2.0, KRAFT: 2.0}
FAST_POLLING_SECONDS = 0.05
ROUNDS = 5
DELIVERY_TIMEOUT_SECONDS = 30


def seconds_to_first_record(container: LocalKafkaContainer) -> float:
    began = time.monotonic()
    with container:
        errors: list[object] = []
        producer = Producer({"bootstrap.servers": container.get_bootstrap_server()})
        producer.produce("first", b"record", on_delivery=lambda error, _: errors.append(error))
        producer.flush(DELIVERY_TIMEOUT_SECONDS)
        seconds = time.monotonic() - began
        producer.close()
    assert errors == [None], errors
    return seconds


def measure() -> list[Figures]:
    """Build the image, and start it in each way. Raises NotRun without a Docker engine."""
    require_docker()
    build()
    found = []
    for _ in range(ROUNDS):
        found.append({DEFAULT: seconds_to_first_record(LocalKafkaContainer())})
        found.append({KRAFT: seconds_to_first_record(LocalKafkaContainer().with_kraft())})
        with mock.patch.object(testcontainers_config, "sleep_time", FAST_POLLING_SECONDS):
            found.append({POLLING: seconds_to_first_record(LocalKafkaContainer())})
    return found


def main(argv: list[str]) -> int:
    argparse.ArgumentParser(prog="./board bench image", description=__doc__).parse_args(argv)
    rows = board_table.rows(measure(), BOUNDS)
    board_table.report(TITLE, rows, write=False)
    return int(any(row[-1] == MISSED for row in rows))
