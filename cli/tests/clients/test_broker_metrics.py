"""What is out of order in the brokers is said in one line each."""

import pytest
import requests
from board_cli.clients import broker_metrics
from board_cli.clients.broker_metrics import Finding, find_problems, judge, read

WELL = """\
# HELP kafka_server_replicamanager_underreplicatedpartitions Help.
# TYPE kafka_server_replicamanager_underreplicatedpartitions gauge
kafka_server_replicamanager_underreplicatedpartitions 0
kafka_controller_kafkacontroller_offlinepartitionscount 0
kafka_log_logflushstats_logflushrateandtimems{lane="partitions",quantile="0.999"} NaN
kafka_log_logflushstats_logflushrateandtimems{lane="quorum",quantile="0.999"} 12
tinykraft_loop_delay_ms{quantile="0.999"} 40
tinykraft_follower_lag_ms{follower="3"} 100
"""


def test_nothing_is_said_when_all_is_well() -> None:
    assert judge({"broker-1": read(WELL), "broker-2": read(WELL)}) == []


@pytest.mark.parametrize(
    ("healthy", "ill", "said"),
    [
        ("partitions 0", "partitions 2", Finding("broker-1 leads 2 partitions that lack an in-sync replica", is_fault=True)),
        ("count 0", "count 5", Finding("5 partitions have no leader", is_fault=True)),
        ("} 40", "} 1471", Finding("broker-1 was held up for about 1 s within the last two minutes", is_fault=False)),
        ("} 12", "} 2000", Finding("broker-1 has a slow disk: an fsync took about 2 s", is_fault=False)),
        ("} 100", "} 12000", Finding("broker 3 is 12 s behind", is_fault=False)),
    ],
)
def test_what_is_out_of_order_is_said(healthy: str, ill: str, said: Finding) -> None:
    text = WELL.replace(healthy, ill)
    assert text != WELL
    assert judge({"broker-1": read(text), "broker-2": read(WELL)}) == [said]


def test_who_is_behind_is_said_once() -> None:
    figures = {name: read(WELL.replace("} 100", f"}} {lag}")) for name, lag in (("broker-1", 7000), ("broker-2", 9000))}
    assert judge(figures) == [Finding("broker 3 is 9 s behind", is_fault=False)]


def test_a_broker_without_an_answer_is_named(monkeypatch: pytest.MonkeyPatch) -> None:
    def probe(url: str, timeout: float) -> requests.Response:
        if url == "hangs":
            raise requests.ReadTimeout
        answer = requests.Response()
        answer.status_code, answer._content = 200, WELL.encode()
        return answer

    monkeypatch.setattr(broker_metrics, "probe", probe)
    found = find_problems({"broker-1": "answers", "broker-2": "hangs"})
    assert found == [Finding("broker-2 does not say how it is (ReadTimeout)", is_fault=True)]
