"""Tests that a simulated cluster's metrics show a dead broker, a leader change, a blocked event loop and a slow disk.

A `Monitor` samples one broker every `SAMPLE_MS` and serves its Prometheus page; old samples leave the quantiles within two
`PERIOD_MS`. `ScrapedMetrics` parses the page into a dict from `name{label=value}` to the value.
"""

import math

import pytest
from tinykraft.node.monitor import PERIOD_MS, SAMPLE_MS, Monitor
from tinykraft_wire.protocol.errors import ErrorCode

from ..scraped_metrics import ScrapedMetrics
from .machines import IDS, Machines

PORT = 9404


class Monitors:
    """Three brokers with their monitors."""

    def __init__(self) -> None:
        self.machines = Machines()
        self.machines.start()
        self.by_id = {node_id: Monitor(self.machines[node_id].broker, (self.machines[node_id].host, PORT)) for node_id in IDS}
        for monitor in self.by_id.values():
            monitor.start()

    def metrics(self, node_id: int) -> ScrapedMetrics:
        self.machines.run(1000)  # Wait until the cached metrics page has expired.
        return ScrapedMetrics(self.by_id[node_id].listener.text())

    def all(self, name: str) -> list[float]:
        """Return this metric's value on each running broker."""
        return [self.metrics(machine.node_id)[name] for machine in self.machines.up]


@pytest.fixture
def monitors() -> Monitors:
    return Monitors()


@pytest.mark.ci
def test_metrics_of_a_healthy_cluster_match_its_state(monitors: Monitors) -> None:
    monitors.machines.create()
    assert monitors.machines.produce() is ErrorCode.NONE
    assert sum(monitors.all("kafka_controller_kafkacontroller_activecontrollercount")) == 1
    assert sum(monitors.all("kafka_server_brokertopicmetrics_messagesin_total")) == 1
    assert sum(monitors.all("kafka_server_replicamanager_leadercount")) == 1
    assert monitors.all("kafka_server_replicamanager_partitioncount") == [1, 1, 1]
    assert monitors.all("kafka_server_replicamanager_underreplicatedpartitions") == [0, 0, 0]
    assert monitors.all("kafka_server_replicafetchermanager_maxlag{clientId=Replica}") == [0, 0, 0]
    assert monitors.all("kafka_controller_kafkacontroller_activebrokercount") == [3, 3, 3]
    found = monitors.metrics(monitors.machines.partition().leader)
    assert found["kafka_network_requestmetrics_requests_total{request=Produce}"] == 1
    assert found["tinykraft_request_bytes_total{request=Produce}"] > 50
    assert (
        # Two followers each fetch what was produced.
        found["kafka_server_brokertopicmetrics_bytesin_total"] * 2
        == found["kafka_server_brokertopicmetrics_replicationbytesout_total"]
    )
    assert found["kafka_network_requestmetrics_totaltimems_count{request=FetchFollower}"] > 1
    assert found["tinykraft_connections{listener=PLAINTEXT}"] >= 2
    assert {value for key, value in found.items() if key.startswith("tinykraft_follower_lag_ms")} == {0}
    assert found["process_open_fds"] > 2


def test_metrics_show_a_broker_dying_and_returning(monitors: Monitors) -> None:
    machines = monitors.machines
    machines.create()
    leader = machines.partition().leader
    victim = next(node_id for node_id in IDS if node_id not in (leader, machines.controller))
    machines[victim].kill()
    machines.until(lambda: len(machines.partition().isr) == 2)
    assert machines.produce() is ErrorCode.NONE
    found = monitors.metrics(leader)
    assert found["kafka_server_replicamanager_underreplicatedpartitions"] == 1
    assert found["kafka_server_replicamanager_isrshrinks_total"] == 1
    assert found[f"tinykraft_follower_lag_ms{{follower={victim}}}"] >= 1000
    assert found["kafka_controller_kafkacontroller_fencedbrokercount"] == 1
    machines.start(victim)
    machines.wait_until_in_sync()
    found = monitors.metrics(leader)
    assert found["kafka_server_replicamanager_underreplicatedpartitions"] == 0
    assert found["kafka_server_replicamanager_isrexpands_total"] == 1
    assert found[f"tinykraft_follower_lag_ms{{follower={victim}}}"] == 0


def test_leader_election_is_counted(monitors: Monitors) -> None:
    machines = monitors.machines
    machines.create()
    assert monitors.all("tinykraft_leader_elections_total") == [0, 0, 0]
    machines[machines.partition().leader].kill()
    machines.until(lambda: machines.partition().leader in [machine.node_id for machine in machines.up])
    assert sorted(monitors.all("tinykraft_leader_elections_total")) == [0, 1]


@pytest.mark.full
def test_blocked_event_loop_shows_in_the_loop_delay(monitors: Monitors) -> None:
    machine = monitors.machines[1]
    machine.clock.pause()
    monitors.machines.run(3000)
    machine.clock.resume()
    name = "tinykraft_loop_delay_ms{quantile=0.999}"
    assert 3000 - SAMPLE_MS <= monitors.metrics(1)[name] <= 3000 * 9 / 8  # A quantile may be up to an eighth too high.
    assert monitors.metrics(2)[name] == 0
    monitors.machines.run(2 * PERIOD_MS)
    assert monitors.metrics(1)[name] == 0


@pytest.mark.full
def test_slow_disk_shows_in_the_flush_time(monitors: Monitors) -> None:
    machines = monitors.machines
    name = "kafka_log_logflushstats_logflushrateandtimems{lane=quorum,quantile=0.99}"
    machines[2].storage.fsync_delay_ms = 700
    machines.create()
    assert 700 <= monitors.metrics(2)[name] <= 700 * 9 / 8
    assert monitors.metrics(3)[name] < 100
    machines[2].storage.fsync_delay_ms = 1
    machines.run(2 * PERIOD_MS)
    found = monitors.metrics(2)
    assert math.isnan(found[name]) or found[name] <= 1


def test_a_stopped_monitor_leaves_no_timer(monitors: Monitors) -> None:
    monitor = monitors.by_id[1]
    count = monitors.metrics(1)["tinykraft_loop_delay_ms_count"]
    monitor.stop()
    assert monitors.metrics(1)["tinykraft_loop_delay_ms_count"] == count
