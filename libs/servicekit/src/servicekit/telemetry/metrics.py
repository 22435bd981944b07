"""The functions for recording metrics. They do nothing while metrics are off, and do not import Prometheus's library."""

from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING, NamedTuple, Protocol, TypeAlias

if TYPE_CHECKING:
    from prometheus_client import Metric


class Sample(NamedTuple):
    """The current value of one of `servicekit.telemetry.registry.SAMPLED`."""

    name: str
    labels: dict[str, str]
    value: float


# A function that is called at each scrape. It may also return whole metrics, which a library has defined.
Source: TypeAlias = Callable[[], Iterable["Sample | Metric"]]


class Recorder(Protocol):
    def count(self, name: str, labels: tuple[str, ...], amount: int) -> None: ...

    def observe(self, name: str, labels: tuple[str, ...], seconds: float) -> None: ...


# `servicekit.telemetry.process` sets this while metrics are served.
recorder: Recorder | None = None


def count(name: str, *labels: str, amount: int = 1) -> None:
    """Increase one of `servicekit.telemetry.registry.COUNTERS`. A label must have few possible values."""
    if recorder is not None:
        recorder.count(name, labels, amount)


def observe(name: str, *labels: str, seconds: float) -> None:
    """Add a duration to one of `servicekit.telemetry.registry.HISTOGRAMS`."""
    if recorder is not None:
        recorder.observe(name, labels, seconds)
