"""`./board bench console`: measures the start, memory and CPU time of `./board console` on a large cluster without a board."""

import argparse
import threading
import time

import requests
from confluent_kafka import ConsumerGroupTopicPartitions, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from standalone_console import standalone_console
from tinykraft.testing import BrokerProcess

from bench.harness.usage import cpu_seconds, resident_mb
from bench.report import board_table
from bench.report.table import Figures

TITLE = "Console"
GROUPS, PARTITIONS_EACH = 200, 10
TIMEOUT_SECONDS = 120
FIRST_PAGE, MEMORY = "without a board: first page, s", "without a board: memory, MB"
CPU = "without a board: CPU for 200 groups, 2,000 partitions and 1 viewer, %"
BOUNDS = {FIRST_PAGE: 5.0, MEMORY: 150.0, CPU: 20.0}


def measure(seconds: int) -> Figures:
    """Watch the map while every group's topic gets a record each second."""
    names = [f"orders-{number}" for number in range(GROUPS)]
    with BrokerProcess() as broker:
        settings = {"bootstrap.servers": broker.bootstrap_servers}
        _create_topics_and_groups(AdminClient(settings), names)
        producer = Producer(settings | {"log_level": 0})  # It would report the stop of the broker.
        began = time.monotonic()
        with standalone_console(broker.bootstrap_servers) as (origin, pid):
            requests.get(f"{origin}/console", timeout=TIMEOUT_SECONDS).raise_for_status()
            first_page_seconds = time.monotonic() - began
            viewer = threading.Thread(target=requests.get, args=(f"{origin}/live/page?of=/console",), daemon=True)
            viewer.start()
            began, cpu_before = time.monotonic(), cpu_seconds([pid])
            for _ in range(seconds):
                for name in names:
                    producer.produce(name, b"order")
                producer.flush(TIMEOUT_SECONDS)
                time.sleep(1)
            cpu_percent = 100 * (cpu_seconds([pid]) - cpu_before) / (time.monotonic() - began)
            assert viewer.is_alive(), "the viewer was sent away"
            return {FIRST_PAGE: first_page_seconds, MEMORY: resident_mb([pid]), CPU: cpu_percent}


def _create_topics_and_groups(admin: AdminClient, names: list[str]) -> None:
    for created in admin.create_topics([NewTopic(name, PARTITIONS_EACH) for name in names]).values():
        created.result()
    for name in names:
        offsets = [TopicPartition(name, index, 0) for index in range(PARTITIONS_EACH)]
        admin.alter_consumer_group_offsets([ConsumerGroupTopicPartitions(name, offsets)])[name].result()


def arguments(argv: list[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="./board bench console", description=__doc__)
    parser.add_argument("--seconds", type=int, default=45, help="of watching (default %(default)s)")
    parser.add_argument("--no-write", action="store_true", help="do not write the results into bench/RESULTS.md")
    options = parser.parse_args(argv)
    if options.seconds < 1:
        parser.error("--seconds must be 1 or more")
    return options


def main(argv: list[str]) -> int:
    options = arguments(argv)
    rows = board_table.rows([measure(options.seconds)], BOUNDS)
    board_table.report(TITLE, rows, write=not options.no_write, settings=f"{options.seconds} seconds")
    return 0
