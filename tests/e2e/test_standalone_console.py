"""Tests `./board console` without a board, against a broker with TLS, SASL and ACLs, as a user who may only read."""

import re

import pytest
import requests
from confluent_kafka import Consumer, Producer, TopicPartition
from prometheus_client.parser import text_string_to_metric_families
from standalone_console import standalone_console
from tinykraft.testing import BrokerThread, Security
from tinykraft_cluster.command_options import CannotConnect, checked_target

RIGHTS = ["read topic article-topic, orders.dlt", "describe topic salaries", "describe group billing"]


@pytest.fixture(scope="module")
def broker():
    with BrokerThread(security=Security(users={"reader": RIGHTS})) as broker:
        producer = Producer(broker.client().confluent_kafka)
        for topic in ("article-topic", "orders.dlt", "salaries"):
            producer.produce(topic, b"a needle", partition=0)
        assert producer.flush(60) == 0
        consumer = Consumer(broker.client().confluent_kafka | {"group.id": "billing"})
        consumer.commit(offsets=[TopicPartition("article-topic", 0, 0)], asynchronous=False)
        consumer.close()
        yield broker


@pytest.fixture(scope="module")
def get(broker):
    properties = str(broker.client("reader").properties_file)
    with standalone_console(broker.bootstrap_servers, "--command-config", properties) as (origin, _):
        yield lambda path, **options: requests.get(origin + path, timeout=60, **options)


def test_every_link_works_and_no_request_writes(broker, get):
    paths = ["/", "/console/history?group=billing"]
    with broker.faults() as faults:
        for path in paths:
            response = get(path)
            assert response.status_code == 200, path
            if "html" in response.headers["Content-Type"]:
                paths.extend(set(re.findall(r'(?:href|src)="(/[^"?#]*)', response.text)) - set(paths))
        apis = {request.api for request in faults.requests() if "reader" in str(request.principal)}
    assert {"/console/groups/billing", "/console/topics/orders.dlt/0/0"} <= set(paths)
    assert "Fetch" in apis
    assert [api for api in apis if not re.search("Describe|^List|^(Offset)?Fetch$|^Sasl|ApiVersions", api)] == []


@pytest.mark.parametrize(
    ("path", "text"),
    [
        ("", "The replicas of all partitions are in sync."),
        ("/topics/article-topic/0?live", "a needle"),
        ("/topics/article-topic/search?text=needle", "/article-topic/0/0"),
        ("/topics/salaries", "lacks DescribeConfigs on the topic"),
        ("/topics/salaries/0", "lacks Read on the topic"),
        ("/topics/salaries/search?text=needle", "lacks Read on the topic"),
        ("/topics/other", "lacks Describe on it"),
        ("/quorum", "lacks Describe on the cluster"),
    ],
)
def test_page_shows_its_content_or_names_the_missing_permission(get, path, text):
    assert text in get(f"/console{path}").text


def test_statuses_are_served_as_json_and_as_metrics(broker, get):
    [group] = get("/v1/console/groups").json()["items"]
    assert (group["group_id"], group["lag"], group["progress"]["status"]) == ("billing", 1, "no_members")
    samples = {
        sample.name: sample for metric in text_string_to_metric_families(get("/metrics").text) for sample in metric.samples
    }
    assert samples["tinykraft_group_status_info"].labels["status"] == "no_members"
    assert samples["tinykraft_group_lag_records"].value == 1
    assert get("/v1/console/groups?seconds=0").status_code == 400


def test_front_page_shows_no_response_cache(get):
    html = get("/console").text
    assert "Recent changes" in html and "Response cache" not in html


def test_open_page_is_updated_in_the_language_of_the_browser(get):
    with get("/live/page?of=/console/groups", stream=True, headers={"Accept-Language": "ko"}) as response:
        assert "컨슈머" in next(response.iter_lines()).decode()


@pytest.mark.parametrize("path", ["/console", "/live/page?of=/console", "/metrics", "/v1/console/groups"])
@pytest.mark.parametrize("headers", [{"Host": "other.example"}, {"Via": "proxy"}, {"Sec-Fetch-Site": "cross-site"}])
def test_other_names_proxies_and_sites_are_refused(get, path, headers):
    assert get(path, headers=headers).status_code == 403


def test_failed_connection_names_the_fix(broker, tmp_path):
    wrong = tmp_path / "client.properties"
    wrong.write_text(broker.client("reader").properties_file.read_text().replace("reader-secret", "wrong"))
    with pytest.raises(CannotConnect, match="check the user, password"):
        checked_target(broker.bootstrap_servers, str(wrong))
    with pytest.raises(CannotConnect, match="pass --command-config"):
        checked_target(broker.bootstrap_servers, None)
