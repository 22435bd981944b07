"""`tinykraft producer-perf-test`: send generated records, with the options and the output of kafka-producer-perf-test.sh.

It waits for each batch before it fills the next, so it shows how long writes take, not the most that a cluster can accept.
Records that could not be delivered are reported on standard error; the exit status is then 1.
"""

import argparse
import random
import string
import sys
import time
from collections import Counter
from uuid import uuid4

from tinykraft.cli.client.sender import Sender
from tinykraft.cli.client.transaction import Transactions
from tinykraft.cli.commands.console.console_producer import KNOWN, sender_settings
from tinykraft.cli.failures import Failure, UsageError
from tinykraft.cli.options import Parser, at_least, client_settings, connect, make_parser, number, run

NAME = "producer-perf-test"
# The defaults of the Java producer, which retries until delivery.timeout.ms, and of Kafka's script.
RETRIES, LINGER_MS, TRANSACTION_TIMEOUT_MS, TRANSACTION_DURATION_MS = 2**31 - 1, 5, 60_000, 3000
RECORD_BYTES_MAX = 100 << 20  # The default of a broker's socket.request.max.bytes.
PERCENTILES = (50, 95, 99, 99.9)


def main(argv: list[str]) -> int:
    return run(_parser(), argv, _run)


def _parser() -> Parser:
    parser = make_parser(NAME, __doc__)
    parser.add_argument("--topic", required=True)
    parser.add_argument("--num-records", type=at_least(1), required=True, metavar="N")
    parser.add_argument("--throughput", type=float, required=True, metavar="N", help="records per second; -1 for no limit")
    payload = parser.add_mutually_exclusive_group(required=True)
    payload.add_argument("--record-size", type=at_least(1), metavar="BYTES", help="each value is this many letters")
    payload.add_argument("--payload-monotonic", action="store_true", help="the values are 0, 1, 2 and so on")
    parser.add_argument(
        "--command-property", action="extend", nargs="+", default=[], metavar="KEY=VALUE", help="producer properties"
    )
    parser.add_argument("--transactional-id", metavar="ID", help="write in transactions")
    parser.add_argument(
        "--transaction-duration-ms", type=at_least(1), metavar="MS", help=f"between commits (default: {TRANSACTION_DURATION_MS})"
    )
    parser.add_argument("--reporting-interval", type=at_least(1), default=5000, metavar="MS", help="default: 5000")
    parser.refuse("--producer-props", why="use --command-property")
    parser.refuse("--producer.config", why="use --command-config")
    parser.refuse("--payload-file", "--payload-delimiter", "--warmup-records")
    parser.refuse("--print-metrics", value=False)
    return parser


class _Statistics:
    """The records that were delivered since this object was created."""

    def __init__(self) -> None:
        self.began = time.monotonic()
        self.latencies = Counter[int]()  # The number of records by whole milliseconds.
        self.bytes = 0

    def line(self, *, is_total: bool) -> str:
        count, seconds = self.latencies.total(), max(time.monotonic() - self.began, 0.001)
        mean = sum(latency * records for latency, records in self.latencies.items()) / max(count, 1)
        rate_digits, digits = (6, 2) if is_total else (1, 1)
        parts = [
            f"{count} records sent, {count / seconds:.{rate_digits}f} records/sec ({self.bytes / seconds / 2**20:.2f} MB/sec)",
            f"{mean:.{digits}f} ms avg latency, {max(self.latencies, default=0):.{digits}f} ms max latency",
            *(f"{self._percentile(percent)} ms {percent}th" for percent in PERCENTILES if is_total),
        ]
        return ", ".join(parts) + "."

    def _percentile(self, percent: float) -> int:
        rank = int(self.latencies.total() * percent / 100)
        for latency, records in sorted(self.latencies.items()):
            rank -= records
            if rank < 0:
                return latency
        return 0


class _TimedSender:
    """Measures the time from each record's `append` to its acknowledgement, and prints a line for each reporting interval."""

    def __init__(self, sender: Sender, interval_s: float) -> None:
        self._sender, self._interval_s = sender, interval_s
        self.total, self._window = _Statistics(), _Statistics()
        self.waiting: list[float] = []  # When each record of the open batch was appended.
        self.waiting_bytes = 0

    def append(self, value: bytes) -> None:
        if not self._sender.has_room(len(value)):
            self.flush()
        self.waiting.append(time.monotonic())
        self.waiting_bytes += len(value)
        self._sender.append(None, value)

    def flush(self) -> None:
        failed_before = self._sender.failed
        self._sender.flush()
        now = time.monotonic()
        if self._sender.failed == failed_before:  # Records without a key form one batch, so all of them arrive or none.
            for statistics in (self.total, self._window):
                statistics.latencies.update(int((now - appended) * 1000) for appended in self.waiting)
                statistics.bytes += self.waiting_bytes
        self.waiting, self.waiting_bytes = [], 0
        if now - self._window.began >= self._interval_s:
            print(self._window.line(is_total=False), flush=True)
            self._window = _Statistics()


def _run(options: argparse.Namespace) -> int:
    if not (options.throughput == -1 or options.throughput >= 0.001):
        raise UsageError(f"--throughput {options.throughput:g} is neither -1 nor at least 0.001")
    if (options.record_size or 0) > RECORD_BYTES_MAX:
        raise UsageError(f"--record-size {options.record_size} is too large, at most {RECORD_BYTES_MAX} is allowed")
    known = {*KNOWN, "transactional.id", "transaction.timeout.ms"}
    settings = {"retries": str(RETRIES)} | client_settings(options.command_config, options.command_property, known)
    config = sender_settings(settings)
    transactional_id = options.transactional_id or settings.get("transactional.id")
    if options.transaction_duration_ms and not transactional_id:
        transactional_id = f"performance-producer-{uuid4()}"
    if transactional_id and not config.idempotent:
        raise UsageError("transactions need acks=all and enable.idempotence=true")
    timeout_ms = number(settings, "transaction.timeout.ms", TRANSACTION_TIMEOUT_MS, 1)
    linger_s = number(settings, "linger.ms", LINGER_MS, 0) / 1000
    with connect(options, NAME, settings) as cluster:
        transactions = Transactions(cluster, transactional_id, timeout_ms) if transactional_id else None
        sender = Sender(
            cluster, options.topic, config, lambda text: print(f"tinykraft {NAME}: {text}", file=sys.stderr), transactions
        )
        print(_send(options, sender, transactions, linger_s).line(is_total=True))
    return 1 if sender.failed else 0


def _send(options: argparse.Namespace, sender: Sender, transactions: Transactions | None, linger_s: float) -> _Statistics:
    """Send all records at the given rate. Raises Failure after it has aborted a transaction that lacks a record."""
    letters = "".join(random.choices(string.ascii_uppercase, k=options.record_size or 0)).encode()
    duration_s = (options.transaction_duration_ms or TRANSACTION_DURATION_MS) / 1000
    timed = _TimedSender(sender, options.reporting_interval / 1000)
    began = committed = time.monotonic()
    for index in range(options.num_records):
        due = began + index / options.throughput  # With -1, every record is overdue.
        if timed.waiting and max(due, time.monotonic()) - timed.waiting[0] >= linger_s:
            timed.flush()
        if (early_s := due - time.monotonic()) > 0:
            time.sleep(early_s)
        timed.append(letters or b"%d" % index)
        is_last = index == options.num_records - 1
        if transactions and (is_last or sender.failed or time.monotonic() - committed >= duration_s):
            timed.flush()
            transactions.end(commit=not sender.failed)
            if sender.failed:
                raise Failure("the transaction was aborted, because some of its records were not delivered")
            committed = time.monotonic()
    timed.flush()
    return timed.total
