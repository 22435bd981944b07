"""Failover test: when a broker hangs or its link drops all packets, events must reach every consumer again within 20 seconds.

`BoardOnHosts` runs the whole application with each process in its own network namespace. Its faults are `hanging` (the broker is
paused) and `silent` (its packets are dropped). `Visitors.write` makes writes as users, and `arrivals` measures how long they take
on each "path", that is, to each consumer, such as a read model or the mail. `PROMISED_SECONDS` is the limit of 20 s.
"""

import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, closing
from dataclasses import dataclass
from itertools import cycle
from pathlib import Path

import pytest
from board_cli.deployment.board_config import KAFKA_CONFIG
from board_cli.services import GROUPS, SERVICES, TOPICS
from hosts.board import BoardOnHosts
from hosts.ledger import PROMISED_SECONDS
from hosts.network import private_network
from hosts.visitors import Visitors
from mail_server import MailServer
from waiting import TIMEOUT_SECONDS, wait_until

pytestmark = pytest.mark.timeout(900)
# The second write comes just before the failed broker's session of 9 s expires. That is the worst case: clients still send to
# that broker, and then wait for their whole timeout.
SECOND_WRITE_SECONDS = 8
CONSUMERS = [f"{service.name} worker" for service in SERVICES.values() if service.group]


@dataclass
class BoardInUse:
    board: BoardOnHosts
    visitors: Visitors

    def settle(self) -> None:
        """Wait until every broker leads its share again, and a write has passed every path."""
        self.board.spread_leaders()
        self.board.wait_until_ready()
        self.visitors.write()
        assert late_paths(self.visitors.arrivals(time.monotonic(), TIMEOUT_SECONDS), TIMEOUT_SECONDS) == []

    def seconds_to_recover(
        self, fault: Callable[[int], AbstractContextManager[None]], broker_id: int, timeout_seconds: float
    ) -> dict[str, float]:
        """Write twice during the fault. Return for each path the seconds from the fault until both writes had arrived."""
        with fault(broker_id):
            began = time.monotonic()
            self.visitors.write()
            time.sleep(max(0, began + SECOND_WRITE_SECONDS - time.monotonic()))
            self.visitors.write()
            seconds = self.visitors.arrivals(began, timeout_seconds, down=broker_id)
            print(f"broker {broker_id} {fault.__name__}: {seconds}")
        return seconds


def late_paths(seconds: dict[str, float], limit: float = PROMISED_SECONDS) -> list[str]:
    return [path for path, taken in seconds.items() if taken > limit]


@pytest.fixture(scope="module")
def in_use(tmp_path_factory: pytest.TempPathFactory) -> Iterator[BoardInUse]:
    with private_network(tmp_path_factory.mktemp("board")) as network, ExitStack() as running:
        mail = MailServer(network.host("mail").address)
        with network.host("mail").entered():
            running.enter_context(mail.up())
        board = running.enter_context(BoardOnHosts(network, mail.environment))
        visitors = Visitors(board, mail)
        running.enter_context(closing(visitors.page))
        yield BoardInUse(board, visitors)


def use_protocol(board: BoardOnHosts, protocol: str, more_variables: dict[str, str] | None = None) -> None:
    """Restart the consumers as an operator would, with this group protocol in their client properties."""
    properties = board.layout.data / "client.properties"
    properties.write_text(f"group.protocol={protocol}\n")
    board.restart(CONSUMERS, {KAFKA_CONFIG: str(properties), **(more_variables or {})})

    def is_used() -> bool:
        groups = board.cluster().groups
        return all(name in groups and (groups[name].type, groups[name].state) == (protocol, "Stable") for name in GROUPS)

    wait_until(is_used, f"all groups use the {protocol} protocol")


@pytest.mark.parametrize("protocol", ["consumer", "classic"])
def test_events_flow_again_within_20_seconds(in_use: BoardInUse, protocol: str) -> None:
    board = in_use.board
    use_protocol(board, protocol)
    in_use.settle()
    # Both runs begin with the active controller, and with a different fault, so the controller meets both faults.
    controller = board.cluster().controller
    victims = sorted(board.layout.broker_ids, key=lambda broker_id: broker_id != controller)
    faults = [board.hanging, board.silent] if protocol == "consumer" else [board.silent, board.hanging]
    results, coordinated = [], set()
    for victim, fault in zip(victims, cycle(faults)):
        cluster = board.cluster()
        assert {partition.topic for partition in cluster.partitions.values() if partition.leader == victim} >= set(TOPICS)
        coordinated |= {name for name, group in cluster.groups.items() if group.coordinator == victim}
        results.append(in_use.seconds_to_recover(fault, victim, TIMEOUT_SECONDS))
        in_use.settle()
    assert coordinated >= set(GROUPS)  # Every group has lost its coordinator once.
    assert [late_paths(seconds) for seconds in results] == [[]] * len(victims), results
    in_use.visitors.check_nothing_came_twice()


def test_a_planted_bug_is_found_when_consumers_keep_the_timeouts_of_librdkafka(in_use: BoardInUse, tmp_path: Path) -> None:
    """Shows that the test above can fail: without the short timeouts that `with_failover` adds, recovery takes too long."""
    planted = "from tinykraft_wire.client import failover\nfailover.with_failover = dict\n"
    (tmp_path / "sitecustomize.py").write_text(planted)
    use_protocol(in_use.board, "consumer", {"PYTHONPATH": str(tmp_path)})
    in_use.settle()
    # A heartbeat has a short timeout of its own, so the group would notice a coordinator that hangs even with this bug.
    coordinator = in_use.board.cluster().groups["read-view"].coordinator
    leader = min(set(in_use.board.layout.broker_ids) - {coordinator})
    assert "read-view" in late_paths(in_use.seconds_to_recover(in_use.board.hanging, leader, PROMISED_SECONDS))
