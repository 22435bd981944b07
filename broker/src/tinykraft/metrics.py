"""Provides the building blocks of a node's metrics: quantile summaries, request metrics, and Prometheus's text format.

A metric belongs to the object that it describes, and is read there on each scrape; nothing is pushed. Counters are plain
integers. `node.metrics_page` lists and names the metrics.
"""

import math
from bisect import bisect_left
from collections.abc import Mapping
from itertools import accumulate
from operator import add

# These are the quantiles of Kafka's histograms.
QUANTILES = ("0.50", "0.75", "0.95", "0.98", "0.99", "0.999")
# The histogram is log-linear: values below 16 have a bucket each, and each further power of two has 8, so a quantile is at most
# an eighth too large. The last bucket also takes all values from 2^34 on, such as a freeze of half a year in milliseconds.
BUCKETS = 256
CONTENT_TYPE = "text/plain; version=0.0.4; charset=utf-8"


class Summary:
    """A histogram of integers from 0 up, with quantiles over the last two periods. One thread writes; another may read."""

    __slots__ = ("_buckets_before", "_forgotten", "buckets", "sum")

    def __init__(self) -> None:
        self.sum = 0
        self.buckets, self._buckets_before = [0] * BUCKETS, [0] * BUCKETS
        # The number of values in the periods that were dropped.
        self._forgotten = 0

    def observe(self, value: int) -> None:
        self.sum += value
        shift = value.bit_length() - 4  # The top four bits (8 to 15) select one of the 8 buckets of the value's power of two.
        self.buckets[value if shift <= 0 else min(shift * 8 + (value >> shift), BUCKETS - 1)] += 1

    def rotate(self) -> None:
        """Start a new period, and drop the one before the previous."""
        self._forgotten += sum(self._buckets_before)
        self._buckets_before, self.buckets = self.buckets, [0] * BUCKETS

    @property
    def count(self) -> int:
        return self._forgotten + sum(self._buckets_before) + sum(self.buckets)

    def quantiles(self) -> dict[str, float]:
        """Return the upper bound of each quantile's bucket, or NaN if nothing was observed in the last two periods."""
        buckets = list(map(add, self.buckets, self._buckets_before))
        seen = list(accumulate(buckets))
        if not seen[-1]:
            return dict.fromkeys(QUANTILES, math.nan)
        return {quantile: _largest(bisect_left(seen, math.ceil(float(quantile) * seen[-1]))) for quantile in QUANTILES}


def _largest(bucket: int) -> int:
    """Return the largest value that falls into a bucket."""
    shift = max(bucket // 8 - 1, 0)
    return ((bucket - shift * 8 + 1) << shift) - 1


class ApiMetrics:
    """The metrics of one API: queue time and total time in milliseconds, and the bytes of all requests."""

    __slots__ = ("bytes", "queued_ms", "total_ms")

    def __init__(self) -> None:
        self.queued_ms, self.total_ms, self.bytes = Summary(), Summary(), 0

    def observe(self, queued_ms: int, total_ms: int, size: int) -> None:
        """Record an answered request. This is a hot path, and most times are under 1 ms, so those go straight into bucket 0."""
        self.bytes += size
        if total_ms:
            self.total_ms.observe(total_ms)
        else:
            self.total_ms.buckets[0] += 1
        if queued_ms:
            self.queued_ms.observe(queued_ms)
        else:
            self.queued_ms.buckets[0] += 1


class RequestMetrics(dict[str, ApiMetrics]):
    """The metrics by API name. The number of served APIs bounds its size."""

    def __missing__(self, api: str) -> ApiMetrics:
        self[api] = metrics = ApiMetrics()
        return metrics


class Page:
    """Builds a page in Prometheus's text format, one metric after the other.

    `samples` is one number, or numbers by the value of `label`. Label values are not escaped, since they are only the names of
    APIs, listeners, nodes and topics.
    """

    def __init__(self) -> None:
        self._lines: list[str] = []

    def counter(self, name: str, meaning: str, samples: float | Mapping[str, float], label: str = "") -> None:
        self._add("counter", name, meaning, samples, label)

    def gauge(self, name: str, meaning: str, samples: float | Mapping[str, float], label: str = "") -> None:
        self._add("gauge", name, meaning, samples, label)

    def gauge_by_partition(self, name: str, meaning: str, samples: Mapping[tuple[str, int], float]) -> None:
        """Add a gauge by topic and partition. Without samples it is a plain 0, so that a dashboard finds the name."""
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
