"""`./board bench image`: the time from Testcontainers' `start()` of the broker's image to the first acknowledged record.

It includes creating the container and the topic. The library looks for the ready line only once a second, unless
TC_POOLING_INTERVAL gives another number of seconds.
"""

import argparse
import statistics
import time

from broker_image import LocalKafkaContainer, build
from confluent_kafka import Producer
from rich.console import Console

from bench.report import document

BOUND_SECONDS = 2.0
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


def main(argv: list[str]) -> int:
    argparse.ArgumentParser(prog="./board bench image", description=__doc__).parse_args(argv)
    console = Console(highlight=False, markup=False, soft_wrap=True)
    try:
        build()
    except (AssertionError, FileNotFoundError) as error:
        console.print(f"bench: the image could not be built; it needs a Docker engine: {error}")
        return 1
    console.print(f"{document.circumstances()}; medians of {ROUNDS} starts; bound {BOUND_SECONDS} s")
    medians = []
    for mode, make in {"default mode": LocalKafkaContainer, "with_kraft()": lambda: LocalKafkaContainer().with_kraft()}.items():
        times = [seconds_to_first_record(make()) for _ in range(ROUNDS)]
        medians.append(statistics.median(times))
        console.print(f"{mode}: {medians[-1]:.2f} s ({min(times):.2f} to {max(times):.2f})")
    return int(max(medians) > BOUND_SECONDS)
