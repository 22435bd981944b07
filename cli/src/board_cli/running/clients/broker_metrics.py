"""Finds the brokers' problems in their Prometheus metrics, for `board status`. docs/metrics.md explains the metrics."""

import math
import re
from collections.abc import Iterable, Mapping
from typing import NamedTuple

import requests

from board_cli.deployment.loopback import probe

TIMEOUT_SECONDS = 3.0
SAMPLE = re.compile(r"(?P<key>\w+(?:\{.*\})?) (?P<value>\S+)")  # One line of the text format: `name{labels} value`.
UNDER_REPLICATED = "kafka_server_replicamanager_underreplicatedpartitions"
OFFLINE = "kafka_controller_kafkacontroller_offlinepartitionscount"
# LAG_MS_MAX is well below replica.lag.time.max.ms (30 s), so the warning comes before the follower leaves the ISR.
FOLLOWER_LAG_MS = re.compile(r'tinykraft_follower_lag_ms\{follower="(?P<broker>\d+)"\}')
LAG_MS_MAX = 5_000
# The longest delay of the event loop within the last two minutes.
LOOP_DELAY_MS = 'tinykraft_loop_delay_ms{quantile="0.999"}'
LOOP_DELAY_MS_MAX = 1_000
FSYNC_MS = re.compile(r'kafka_log_logflushstats_logflushrateandtimems\{lane="\w+",quantile="0.999"\}')
FSYNC_MS_MAX = 1_000
Metrics = Mapping[str, float]


class Finding(NamedTuple):
    """One problem. `is_fault` is false if a broker is merely slow."""

    text: str
    is_fault: bool


def find_problems(urls: Mapping[str, str]) -> list[Finding]:
    """Fetch the metrics from `urls`, which are keyed by broker name, and return the problems."""
    findings: list[Finding] = []
    metrics: dict[str, Metrics] = {}
    for name, url in urls.items():
        try:
            response = probe(url, TIMEOUT_SECONDS)
            response.raise_for_status()
            metrics[name] = read(response.text)
        except requests.RequestException as error:
            findings.append(Finding(f"{name} does not say how it is ({type(error).__name__})", is_fault=True))
    return [*findings, *judge(metrics)]


def read(text: str) -> Metrics:
    """Parse Prometheus's text format into values by metric name and labels."""
    return {match["key"]: float(match["value"]) for match in map(SAMPLE.fullmatch, text.splitlines()) if match is not None}


def judge(figures: Mapping[str, Metrics]) -> list[Finding]:
    """Return the problems in these metrics, which are keyed by broker name."""
    findings = []
    offline_count = max((metrics.get(OFFLINE, 0) for metrics in figures.values()), default=0)
    if offline_count:
        findings.append(Finding(f"{offline_count:.0f} partitions have no leader", is_fault=True))
    for name, metrics in figures.items():
        under_replicated = metrics.get(UNDER_REPLICATED, 0)
        if under_replicated:
            findings.append(
                Finding(f"{name} leads {under_replicated:.0f} partitions that lack an in-sync replica", is_fault=True)
            )
        delay_ms = metrics.get(LOOP_DELAY_MS, 0)
        if delay_ms > LOOP_DELAY_MS_MAX:
            text = f"{name} was held up for about {delay_ms / 1000:.0f} s within the last two minutes"
            findings.append(Finding(text, is_fault=False))
        fsync_ms = _largest(value for key, value in metrics.items() if FSYNC_MS.fullmatch(key))
        if fsync_ms > FSYNC_MS_MAX:
            findings.append(Finding(f"{name} has a slow disk: an fsync took about {fsync_ms / 1000:.0f} s", is_fault=False))
    return findings + _behind(figures)


def _behind(metrics: Mapping[str, Metrics]) -> list[Finding]:
    """Return one finding for each broker whose replicas lag, with the largest lag that any leader reports."""
    lag_ms: dict[str, float] = {}
    for samples in metrics.values():
        for key, value in samples.items():
            match = FOLLOWER_LAG_MS.fullmatch(key)
            if match is not None and value > LAG_MS_MAX:
                lag_ms[match["broker"]] = max(lag_ms.get(match["broker"], 0), value)
    return [Finding(f"broker {node} is {lag / 1000:.0f} s behind", is_fault=False) for node, lag in sorted(lag_ms.items())]


def _largest(values: Iterable[float]) -> float:
    """Return the maximum, or 0 without values. NaN means that nothing was measured, and is ignored."""
    return max((value for value in values if not math.isnan(value)), default=0)
