"""Checks that byte-rate quotas throttle producers and consumers, and that the most specific quota wins: Kafka's quota_test.

`start_cluster` starts tinykraft brokers. `run_tool` and `kafka_tool` run Kafka's command line tools, and `metric` reads a client
metric from their output.
"""

import time

import pytest
from system.clusters import SystemCluster, kafka_tool, metric
from tinykraft.testing import Security

TOPIC = "numbers"
RATE, UNLIMITED = 100_000, 10**9
SECONDS, RECORD_BYTES = 4, 1000
RECORDS = RATE * SECONDS // RECORD_BYTES
# Options of the configs tool that say whom a quota is for.
USER, CLIENT = "--user=alice", "--client=slow"
ANY_USER, ANY_CLIENT = "--user-defaults", "--client-defaults"


def set_quota(cluster: SystemCluster, rate: int, *entity: str) -> None:
    cluster.run_tool("configs", "--alter", "--add-config", f"producer_byte_rate={rate},consumer_byte_rate={rate}", *entity)


@pytest.mark.parametrize(
    ("limited", "overridden", "unaffected"),
    [
        pytest.param([CLIENT], [ANY_CLIENT], ("alice", "fast"), id="client id"),
        pytest.param([USER], [CLIENT], ("bob", "slow"), id="user"),
        pytest.param([USER, ANY_CLIENT], [ANY_USER], ("bob", "slow"), id="user and any client id"),
    ],
)
def test_the_most_specific_quota_limits_a_client(
    start_cluster, limited: list[str], overridden: list[str], unaffected: tuple[str, str]
) -> None:
    """Alice with the client id "slow" matches the `limited` quota, and the less specific, unlimited `overridden` one.

    She must be throttled, whereas the (user, client id) in `unaffected` must not.
    """
    rights = [f"write topic {TOPIC}", f"read topic {TOPIC}", "read group alice", "read group bob"]
    security = Security("SASL_PLAINTEXT", "PLAIN", users={"alice": rights, "bob": rights})
    # By default the rate is measured over 11 s, and a client may send that much at once.
    cluster = start_cluster(1, {"quota.window.num": "2"}, security=security)
    cluster.add_topic(TOPIC, 1)
    set_quota(cluster, UNLIMITED, *overridden)
    set_quota(cluster, RATE, *limited)

    def run(tool: str, user: str, client_id: str, *options: object) -> tuple[str, float]:
        access = ["--bootstrap-server", cluster.bootstrap_servers, "--command-config", cluster.client(user).properties_file]
        load = ["--topic", TOPIC, "--num-records", RECORDS, "--print-metrics", "--command-property", f"client.id={client_id}"]
        started = time.monotonic()
        return kafka_tool(tool, *access, *load, *options), time.monotonic() - started

    small_fetches = ["--fetch-size", 20_000, "--timeout", 60_000]
    for user, client_id in (("alice", "slow"), unaffected):
        sent, sending = run("producer-perf-test", user, client_id, "--record-size", RECORD_BYTES, "--throughput", -1)
        read, reading = run("consumer-perf-test", user, client_id, "--group", user, *small_fetches)
        assert metric(sent, "record-send-total") == RECORDS <= metric(read, "records-consumed-total")
        throttled = [metric(sent, "produce-throttle-time-max"), metric(read, "fetch-throttle-time-max")]
        if (user, client_id) == unaffected:
            assert throttled == [0, 0]
        else:
            # A loaded machine only makes these longer. The margin is for the burst that the quota's window allows.
            assert min(throttled) > 0
            assert min(sending, reading) > SECONDS / 2
