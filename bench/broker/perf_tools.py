"""Runs Kafka's own kafka-producer-perf-test and kafka-consumer-perf-test against either broker, and parses their output.

Each runs in a separate JVM with the flags of its script. They count a MB as 1,048,576 bytes; the figures here are in 1,000,000.
"""

import re
import subprocess

from peers.apache_kafka import SHIPPED_FLAGS
from peers.java import java

from bench.broker.measurements import TIMEOUT_SECONDS, create_topic, delete_topic
from bench.harness.brokers import Broker
from bench.report.table import Figures

RECORD_BYTES = 1000
MEBIBYTE = 1.048576
HEAP = "-Xmx512M"
# This makes the tools print decimal points in every locale.
LANGUAGE = "-Duser.language=en"
PRODUCED = re.compile(r"^(?P<records>\d+) records sent, .*\((?P<speed>[\d.]+) MB/sec\).* (?P<p99>\d+) ms 99th", re.MULTILINE)


def perf_tools(broker: Broker, topic: str, total_bytes: int) -> Figures:
    create_topic(broker, topic)
    count = total_bytes // RECORD_BYTES
    common = ["--bootstrap-server", broker.bootstrap_servers, "--topic", topic, "--num-records", str(count)]
    settings = [word for setting in ("acks=all", "linger.ms=5", "batch.size=131072") for word in ("--command-property", setting)]
    produced = _run("ProducerPerformance", *common, "--record-size", str(RECORD_BYTES), "--throughput", "-1", *settings)
    figures = parse_produced(produced, count)
    # By default it gives up after 10 s, in which the first group may not have formed.
    timeout = ["--timeout", str(int(TIMEOUT_SECONDS / 2 * 1000))]
    figures |= parse_consumed(_run("ConsumerPerformance", *common, *timeout), count)
    delete_topic(broker, topic)
    return figures


def _run(tool: str, *arguments: str) -> str:
    """Run a tool; returns its output. Raises RuntimeError with the end of the output when it fails."""
    command = java([HEAP, LANGUAGE, *SHIPPED_FLAGS, f"org.apache.kafka.tools.{tool}", *arguments])
    done = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT_SECONDS, check=False)
    if done.returncode:
        raise RuntimeError(f"{tool} failed: {(done.stdout + done.stderr).strip()[-200:]}")
    return done.stdout


def parse_produced(output: str, expected: int) -> Figures:
    """Parse the summary line of the producer tool. Raises RuntimeError if it is missing or has the wrong record count."""
    lines = list(PRODUCED.finditer(output))
    if not lines or int(lines[-1]["records"]) != expected:
        raise RuntimeError(f"kafka-producer-perf-test did not report {expected} records: {output.strip()[-200:]}")
    return {
        "kafka-producer-perf-test 1 kB, MB/s": float(lines[-1]["speed"]) * MEBIBYTE,
        "kafka-producer-perf-test 1 kB, acknowledged p99, ms": float(lines[-1]["p99"]),
    }


def parse_consumed(output: str, expected: int) -> Figures:
    """Parse the consumer tool's header line and value line. Raises RuntimeError if it read fewer records than expected."""
    lines = [line.split(", ") for line in output.splitlines() if ", " in line]
    values = dict(zip(*lines[-2:], strict=False)) if len(lines) > 1 else {}
    if int(values.get("data.consumed.in.nMsg", 0)) < expected:
        raise RuntimeError(f"kafka-consumer-perf-test did not report {expected} records: {output.strip()[-200:]}")
    # This column excludes the time of the group's first rebalance.
    return {"kafka-consumer-perf-test 1 kB, MB/s": float(values["fetch.MB.sec"]) * MEBIBYTE}
