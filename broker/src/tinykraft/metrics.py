"""Metrics of a node: how often something happened, how long it took, and the text in which Prometheus reads that.

A metric belongs to the object that it describes, and is read there when somebody asks; nothing is pushed anywhere. Counters are
plain integers. Leaves out: which metrics there are, and their names (`node.metrics_page`).
"""

import math
from bisect import bisect_left
from collections.abc import Mapping
from itertools import accumulate
from operator import add

# Those of Kafka's histograms.
QUANTILES = ("0.50", "0.75", "0.95", "0.98", "0.99", "0.999")
# Values below 16 have a bucket each, then each power of two has 8: a quantile is at most an eighth too large. Enough for 2^34:
# half a year in milliseconds, 16 GiB in bytes.
BUCKETS = 256
CONTENT_TYPE = "text/plain; version=0.0.4; charset=utf-8"


class Summary:
    """Whole numbers, not negative: how many, their sum, and their quantiles since the last call of `turn` but one.

    One thread observes; another may read.
    """

    __slots__ = ("_buckets_before", "_forgotten", "buckets", "sum")

    def __init__(self) -> None:
        self.sum = 0
        self.buckets, self._buckets_before = [0] * BUCKETS, [0] * BUCKETS
        # How many are in no bucket any more.
        self._forgotten = 0

    def observe(self, value: int) -> None:
        self.sum += value
        self.buckets[_bucket(value)] += 1

    def rotate(self) -> None:
        """Begin a new period, and forget the one before the last."""
        self._forgotten += sum(self._buckets_before)
        self._buckets_before, self.buckets = self.buckets, [0] * BUCKETS

    @property
    def count(self) -> int:
        return self._forgotten + sum(self._buckets_before) + sum(self.buckets)

    def quantiles(self) -> dict[str, float]:
        """By `QUANTILES`, the largest value of the bucket that it lies in; NaN when nothing was observed lately."""
        buckets = list(map(add, self.buckets, self._buckets_before))
        seen = list(accumulate(buckets))
        if not seen[-1]:
            return dict.fromkeys(QUANTILES, math.nan)
        return {quantile: _largest(bisect_left(seen, math.ceil(float(quantile) * seen[-1]))) for quantile in QUANTILES}


def _bucket(value: int) -> int:
    shift = value.bit_length() - 4
    return value if shift <= 0 else shift * 8 + (value >> shift)


def _largest(bucket: int) -> int:
    """The largest value in it."""
    shift = max(bucket // 8 - 1, 0)
    return ((bucket - shift * 8 + 1) << shift) - 1


class ApiMetrics:
    """Requests of one kind: milliseconds until they ran, milliseconds until they were answered, and all their bytes."""

    __slots__ = ("bytes", "queued_ms", "total_ms")

    def __init__(self) -> None:
        self.queued_ms, self.total_ms, self.bytes = Summary(), Summary(), 0

    def observe(self, queued_ms: int, total_ms: int, size: int) -> None:
        """A request is answered. Every one comes here, and most take less than a millisecond, so those call nothing else."""
        self.bytes += size
        if total_ms:
            self.total_ms.observe(total_ms)
            self.queued_ms.observe(queued_ms)
        else:
            self.total_ms.buckets[0] += 1
            self.queued_ms.buckets[0] += 1


class RequestMetrics(dict[str, ApiMetrics]):
    """By API. Bound: there are as many as this node serves."""

    def __missing__(self, api: str) -> ApiMetrics:
        self[api] = made = ApiMetrics()
        return made


class Page:
    """Text in the format of Prometheus, one metric after the other.

    Samples are one number, or numbers by the value of `label`. Those are names of APIs, listeners, nodes and topics: nothing in
    them has to be escaped.
    """

    def __init__(self) -> None:
        self._lines: list[str] = []

    def counter(self, name: str, meaning: str, samples: float | Mapping[str, float], label: str = "") -> None:
        self._add("counter", name, meaning, samples, label)

    def gauge(self, name: str, meaning: str, samples: float | Mapping[str, float], label: str = "") -> None:
        self._add("gauge", name, meaning, samples, label)

    def gauge_by_partition(self, name: str, meaning: str, samples: Mapping[tuple[str, int], float]) -> None:
        """By topic and partition. Without any it is a plain 0, so that a dashboard finds the name."""
        self._begin("gauge", name, meaning)
        for (topic, index), number in samples.items():
            self._sample(name, f'topic="{topic}",partition="{index}"', number)
        if not samples:
            self._sample(name, "", 0)

    def summary(self, name: str, meaning: str, summaries: Summary | Mapping[str, Summary], label: str = "") -> None:
        self._begin("summary", name, meaning)
        for value, summary in ({"": summaries} if isinstance(summaries, Summary) else summaries).items():
            own = f'{label}="{value}"' if label else ""
            for quantile, found in summary.quantiles().items():
                self._sample(name, ",".join(filter(None, (own, f'quantile="{quantile}"'))), found)
            self._sample(f"{name}_sum", own, summary.sum)
            self._sample(f"{name}_count", own, summary.count)

    def _add(self, kind: str, name: str, meaning: str, samples: float | Mapping[str, float], label: str) -> None:
        self._begin(kind, name, meaning)
        if isinstance(samples, Mapping):
            for value, number in samples.items():
                self._sample(name, f'{label}="{value}"', number)
        else:
            self._sample(name, "", samples)

    def _begin(self, kind: str, name: str, meaning: str) -> None:
        self._lines += (f"# HELP {name} {meaning}", f"# TYPE {name} {kind}")

    def _sample(self, name: str, labels: str, number: float) -> None:
        shown = "NaN" if math.isnan(number) else repr(number)
        self._lines.append(f"{name}{{{labels}}} {shown}" if labels else f"{name} {shown}")

    def text(self) -> str:
        return "\n".join((*self._lines, ""))
