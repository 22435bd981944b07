"""`./board bench since COMMIT`: compares the cost of a Produce and a Fetch on a plaintext listener with an earlier commit.

The bound is on the number of function calls, which does not depend on the machine's load. CPU time is measured too, alternating
between both brokers. With --single-records it compares the latency of single records on three brokers instead.
"""

import argparse
import os
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass
from pathlib import Path

from peers.earlier import ROOT, SOURCES, unpack
from rich.console import Console
from tinykraft.cli.client.wire import Connection
from tinykraft.cli.failures import check
from tinykraft.testing.ports import free_ports
from tinykraft.testing.settings import HOST, STRICT_REQUESTS, test_settings
from tinykraft.testing.topics import replace_topic
from tinykraft_wire.protocol.messages.fetch import FetchPartition, FetchRequest, FetchResponse, FetchTopic
from tinykraft_wire.protocol.messages.produce import PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData
from tinykraft_wire.record.builder import build_batch
from tinykraft_wire.record.records import Record

from bench.broker.measurements import single_records
from bench.harness.brokers import FSYNC, EarlierCluster, OurCluster
from bench.harness.usage import cpu_seconds
from bench.report.table import MISSED, ratios, spread

TOPIC = "bench"
# The last version of both APIs that identifies topics by name instead of by id.
VERSION = 12
REQUESTS, TURNS = 500, 21
LATENCY_TURNS, LATENCY_SECONDS = 7, 3.0
LOSS_PERCENT_MAX = 3.0
TIMEOUT_SECONDS = 60.0
# Runs `tinykraft start`. SIGUSR1 starts cProfile, and the next SIGUSR1 prints the number of function calls.
COUNTING_BROKER = """
import cProfile, signal, sys
from tinykraft.cli import main

profiles = []

def switch(*_):
    if profiles:
        profiles[0].disable()
        print(sum(entry.callcount for entry in profiles.pop().getstats()), flush=True)
    else:
        profiles.append(cProfile.Profile())
        print("counting", flush=True)
        profiles[0].enable()

assert main.__file__.startswith(sys.argv[1]), f"this is the code of {main.__file__}"
signal.signal(signal.SIGUSR1, switch)
main.main(["start", *sys.argv[2:]])
"""
console = Console(highlight=False, markup=False)
SendRequest = Callable[[Connection], None]


def produce(connection: Connection) -> None:
    batch = build_batch([Record(0, time.time_ns() // 1_000_000, None, bytes(100))])  # An old one would be checked.
    data = TopicProduceData(name=TOPIC, partition_data=[PartitionProduceData(index=0, records=batch)])
    response = connection.ask(ProduceRequest(acks=-1, timeout_ms=30_000, topic_data=[data]), ProduceResponse, version_max=VERSION)
    check(response.responses[0].partition_responses[0].error_code, "Produce")


def fetch(connection: Connection) -> None:
    topic = FetchTopic(topic=TOPIC, partitions=[FetchPartition(partition=0, fetch_offset=0, partition_max_bytes=1000)])
    response = connection.ask(FetchRequest(topics=[topic]), FetchResponse, version_max=VERSION)
    check(response.responses[0].partitions[0].error_code, "Fetch")


@dataclass
class ProfiledBroker:
    """A running broker whose cost per request is measured. The requests are minimal, so that fixed costs show most."""

    process: "subprocess.Popen[str]"
    connection: Connection

    def microseconds(self, ask: SendRequest) -> float:
        before = cpu_seconds([self.process.pid])
        for _ in range(REQUESTS):
            ask(self.connection)
        return (cpu_seconds([self.process.pid]) - before) * 1e6 / REQUESTS

    def calls(self, ask: SendRequest) -> float:
        self._switch()
        self.microseconds(ask)
        return int(self._switch()) / REQUESTS

    def _switch(self) -> str:
        assert self.process.stdout is not None
        self.process.send_signal(signal.SIGUSR1)
        return self.process.stdout.readline()


@contextmanager
def broker_of(tree: Path) -> Iterator[ProfiledBroker]:
    (port,) = free_ports(1)
    environment = os.environ | {"PYTHONPATH": os.pathsep.join(str(tree / source) for source in SOURCES)}
    with tempfile.TemporaryDirectory(prefix="board-bench-") as directory, Path(directory, "log").open("w") as log:
        settings = test_settings(Path(directory, "data"), port, {"log.retention.ms": "-1"} | FSYNC)
        del settings[STRICT_REQUESTS]  # Compare the defaults.
        options = [word for name, value in settings.items() for word in ("--override", f"{name}={value}")]
        command = [sys.executable, "-c", COUNTING_BROKER, str(tree), *options]
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=log, env=environment, text=True) as process:
            try:
                assert process.stdout is not None
                if not process.stdout.readline().startswith("ready "):
                    raise RuntimeError(f"the broker of {tree} did not start: {Path(log.name).read_text()[-1000:]}")
                replace_topic(f"{HOST}:{port}", TOPIC, 1, {})
                with closing(Connection(HOST, port, "bench", TIMEOUT_SECONDS)) as connection:
                    yield ProfiledBroker(process, connection)
            finally:
                process.kill()


def compare(old: ProfiledBroker, new: ProfiledBroker, ask: SendRequest) -> bool:
    """Print the calls and the CPU time of one request on both brokers, and return whether the bound is met."""
    turns = [(old.microseconds(ask), new.microseconds(ask)) for _ in range(TURNS)]
    before, after = old.calls(ask), new.calls(ask)
    loss = (after / before - 1) * 100
    verdict = f"must be <= {LOSS_PERCENT_MAX:g} %: {'holds' if loss <= LOSS_PERCENT_MAX else MISSED}"
    console.print(f"{ask.__name__:8} calls   {before:8.1f} {after:8.1f} {loss:+6.1f} %   {verdict}")
    before, after = (statistics.median(side) for side in zip(*turns, strict=True))
    low, middle, high = statistics.quantiles([(later / earlier - 1) * 100 for earlier, later in turns], n=4)
    console.print(f"{ask.__name__:8} CPU, µs {before:8.1f} {after:8.1f} {middle:+6.1f} %   ({low:+.1f} to {high:+.1f})")
    return loss <= LOSS_PERCENT_MAX


def compare_single_records(commit: str) -> None:
    """Print the latencies of single records, alternating between an old and a new cluster that run side by side."""
    with EarlierCluster(commit) as old, OurCluster() as new:
        turns = [
            [single_records(cluster, f"single-{turn}", LATENCY_SECONDS) for cluster in (old, new)]
            for turn in range(LATENCY_TURNS)
        ]
    console.width = max(console.width, 100)
    console.print(f"{'':30}{commit[:8]:>22}{'here':>22}{'ratio':>22}")
    for name in turns[0][0]:
        before, after = ([figures[name] for figures in side] for side in zip(*turns, strict=True))
        console.print(f"{name:30}{spread(before):>22}{spread(after):>22}{spread(ratios(after, before)):>22}")


def main(argv: list[str]) -> int:
    parser = argparse.ArgumentParser(prog="./board bench since", description=__doc__)
    parser.add_argument("commit", help="of this repository")
    parser.add_argument("--single-records", action="store_true", help="compare latencies on three brokers; needs a quiet machine")
    options = parser.parse_args(argv)
    commit = options.commit
    with tempfile.TemporaryDirectory(prefix="board-bench-") as directory:
        try:
            unpack(commit, Path(directory))
        except subprocess.CalledProcessError as error:
            parser.error(f"git has no broker at {commit}: {(error.stderr or b'').decode().strip()}")
        if options.single_records:
            compare_single_records(commit)
            return 0
        with broker_of(Path(directory)) as old, broker_of(ROOT) as new:
            console.print(f"{'for a request':16} {commit[:8]:>8} {'here':>8}")
            holds = [compare(old, new, ask) for ask in (produce, fetch)]
    return 0 if all(holds) else 1
