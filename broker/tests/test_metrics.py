"""Tests of the broker's metric types: counters, approximate quantiles, and the Prometheus text format.

A `Summary` estimates quantiles from buckets, over the current and the previous period; `rotate` starts a new period.
`ScrapedMetrics` parses a page with the official Prometheus client, and gives samples by `name{labels}`.
"""

import math
import random

import pytest
from tinykraft.metrics import QUANTILES, Page, RequestMetrics, Summary

from .scraped_metrics import ScrapedMetrics


def summary(*values: int) -> Summary:
    made = Summary()
    for value in values:
        made.observe(value)
    return made


@pytest.mark.parametrize("value", [0, 1, 15, 16, 17, 100, 1023, 1024, 60_000, 2**31, 2**34 - 1])
def test_a_quantile_is_at_most_an_eighth_too_large(value: int) -> None:
    found = summary(value).quantiles()
    assert list(found) == list(QUANTILES)
    assert {value <= estimate <= value * 9 / 8 for estimate in found.values()} == {True}


def test_value_beyond_the_buckets_counts_in_the_last() -> None:
    made = summary(2**34, 2**60)
    assert (made.count, made.sum, made.quantiles()["0.50"]) == (2, 2**34 + 2**60, 2**34 - 1)


def test_quantiles_of_many_values_are_close_to_the_exact_ones() -> None:
    chance = random.Random(1)
    values = [int(chance.lognormvariate(4, 2)) for _ in range(5000)]
    found = summary(*values).quantiles()
    for quantile, estimate in found.items():
        exact = sorted(values)[math.ceil(float(quantile) * len(values)) - 1]
        assert exact <= estimate <= exact * 9 / 8


def test_quantiles_expire_after_two_rotations_but_count_and_sum_remain() -> None:
    made = summary(100, 100, 100)
    made.rotate()
    made.observe(3)
    assert made.quantiles()["0.50"] == 103  # The upper bound of the bucket that contains 100.
    made.rotate()
    assert made.quantiles()["0.50"] == 3
    made.rotate()
    assert math.isnan(made.quantiles()["0.50"])
    assert (made.count, made.sum) == (4, 303)


def test_requests_are_counted_by_api() -> None:
    requests = RequestMetrics()
    requests["Produce"].observe(2, 5, 100)  # Queued ms, total ms, and bytes.
    requests["Produce"].observe(0, 7, 50)
    requests["Fetch"].observe(0, 500, 10)
    produce = requests["Produce"]
    assert (produce.queued_ms.sum, produce.total_ms.sum, produce.total_ms.count, produce.bytes) == (2, 12, 2, 150)
    assert requests["Fetch"].bytes == 10


def test_metrics_page_is_parsed_by_the_prometheus_client() -> None:
    page = Page()
    # The arguments are the name, the help text, the values by label, and the label's name.
    page.counter("requests_total", "Requests.", {"Produce": 3, "Fetch": 0}, "request")
    page.gauge("lag", "Lag.", 2.5)
    page.gauge("nobody", "Nothing to tell.", {}, "follower")
    page.summary("time", "Time.", {"a": summary(1, 2), "b": Summary()}, "lane")
    page.summary("delay", "Delay.", summary(4))
    found = ScrapedMetrics(page.text())
    assert found.families == {"requests": "counter", "lag": "gauge", "nobody": "gauge", "time": "summary", "delay": "summary"}
    assert found["requests_total{request=Produce}"] == 3
    assert found["requests_total{request=Fetch}"] == 0
    assert found["lag"] == 2.5
    assert (found["time_sum{lane=a}"], found["time_count{lane=a}"], found["time{lane=a,quantile=0.99}"]) == (3, 2, 2)
    assert math.isnan(found["time{lane=b,quantile=0.99}"])
    assert (found["delay_count"], found["delay{quantile=0.50}"]) == (1, 4)
