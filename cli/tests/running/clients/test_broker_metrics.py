"""Tests that `board status` finds the brokers' problems in sample Prometheus metrics, and reports each in one line.

`read` parses one broker's metrics page, and `judge` turns the parsed pages into findings. Only a finding with `is_fault` makes
the status unhealthy. The tests change one value of the healthy page by replacing the end of its line.
"""

import pytest
import requests
from board_cli.running.clients import broker_metrics
from board_cli.running.clients.broker_metrics import Finding, find_problems, judge, read

HEALTHY_PAGE = """\
# HELP kafka_server_replicamanager_underreplicatedpartitions Help.
# TYPE kafka_server_replicamanager_underreplicatedpartitions gauge
kafka_server_replicamanager_underreplicatedpartitions 0
kafka_controller_kafkacontroller_offlinepartitionscount 0
kafka_log_logflushstats_logflushrateandtimems{lane="partitions",quantile="0.999"} NaN
kafka_log_logflushstats_logflushrateandtimems{lane="quorum",quantile="0.999"} 12
tinykraft_loop_delay_ms{quantile="0.999"} 40
tinykraft_follower_lag_ms{follower="3"} 100
"""


def test_healthy_metrics_give_no_findings() -> None:
    assert judge({"broker-1": read(HEALTHY_PAGE), "broker-2": read(HEALTHY_PAGE)}) == []


@pytest.mark.parametrize(
    ("healthy", "ill", "expected"),
    [
        ("partitions 0", "partitions 2", Finding("broker-1 leads 2 partitions that lack an in-sync replica", is_fault=True)),
        ("count 0", "count 5", Finding("5 partitions have no leader", is_fault=True)),
        ("} 40", "} 1471", Finding("broker-1 was held up for about 1 s within the last two minutes", is_fault=False)),
        ("} 12", "} 2000", Finding("broker-1 has a slow disk: an fsync took about 2 s", is_fault=False)),
        ("} 100", "} 12000", Finding("broker 3 is 12 s behind", is_fault=False)),
    ],
)
def test_each_bad_metric_gives_its_finding(healthy: str, ill: str, expected: Finding) -> None:
    text = HEALTHY_PAGE.replace(healthy, ill)
    assert text != HEALTHY_PAGE
    assert judge({"broker-1": read(text), "broker-2": read(HEALTHY_PAGE)}) == [expected]


def test_lagging_broker_is_reported_once_with_its_largest_lag() -> None:
    figures = {name: read(HEALTHY_PAGE.replace("} 100", f"}} {lag}")) for name, lag in (("broker-1", 7000), ("broker-2", 9000))}
    assert judge(figures) == [Finding("broker 3 is 9 s behind", is_fault=False)]


def test_unreachable_metrics_endpoint_is_reported_as_a_fault(monkeypatch: pytest.MonkeyPatch) -> None:
    def probe(url: str, timeout: float) -> requests.Response:
        if url == "hangs":
            raise requests.ReadTimeout
        answer = requests.Response()
        answer.status_code, answer._content = 200, HEALTHY_PAGE.encode()
        return answer

    monkeypatch.setattr(broker_metrics, "probe", probe)
    found = find_problems({"broker-1": "answers", "broker-2": "hangs"})
    assert found == [Finding("broker-2 does not say how it is (ReadTimeout)", is_fault=True)]
