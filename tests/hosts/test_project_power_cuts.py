"""Power cuts of a team's own Django project, with the outbox, the inbox and Celery on a bare `tinykraft start`.

The project is `hosts.shop`. Its service `shop` places orders and sends tasks, and both `shop` and `billing` handle each order.
The broker and both databases are on the one disk of `machine`.
"""

import os
import re
import signal
import sqlite3
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from random import Random

import pytest
from board_cli.installation import tinykraft
from hosts.acknowledged import LOST, Acknowledged, turn_off_fsync
from hosts.machine import Machine
from repeats import soak_after
from tinykraft.testing.ports import free_ports
from waiting import TIMEOUT_SECONDS, wait_until

pytestmark = pytest.mark.timeout(600)
SERVICES = ("shop", "billing")
ORDERS = range(20, 80)
ORDERS_NEVER_REACHED = 100_000
RECOVERY_SECONDS = 12  # About as long as the relay and the groups wait for the processes from before the cut.


class Shop:
    """The project's processes, and its ledger: what `hosts.shop.place` has printed."""

    def __init__(self, machine: Machine, random: Random) -> None:
        self._machine, self._random = machine, random
        self._port, self._controller_port = free_ports(2)
        self.servers = f"127.0.0.1:{self._port}"
        self._loads = 0
        machine.log("notes").touch()
        migrations = [self._python("migrate", service, "django", "migrate", "--run-syncdb") for service in SERVICES]
        assert [migration.wait(TIMEOUT_SECONDS) for migration in migrations] == [0, 0]

    def _database(self, service: str) -> Path:
        return self._machine.disk.path / f"{service}.sqlite3"

    def _python(self, name: str, service: str, *arguments: str) -> subprocess.Popen[bytes]:
        environment = os.environ | {
            "PYTHONPATH": str(Path(__file__).parents[1]),
            "DJANGO_SETTINGS_MODULE": "hosts.shop.settings",
            "SHOP_SERVICE": service,
            "SHOP_DATABASE": str(self._database(service)),
            "SHOP_KAFKA": self.servers,
            "SHOP_NOTES": str(self._machine.log("notes")),
        }
        return self._machine.start(name, [sys.executable, "-m", *arguments], environment)

    def start_broker(self) -> None:
        listeners = f"listeners=PLAINTEXT://{self.servers},CONTROLLER://127.0.0.1:{self._controller_port}"
        command = [tinykraft(), "start", "--override", listeners, "--override", f"log.dirs={self._machine.disk.path / 'kafka'}"]
        log = self._machine.log("broker")
        log.write_text("")
        broker = self._machine.start("broker", command, os.environ)
        wait_until(lambda: re.search("^ready ", log.read_text(), re.MULTILINE) or broker.poll() is not None, "the broker")
        assert broker.poll() is None

    def start_worker(self, service: str) -> subprocess.Popen[bytes]:
        return self._python(service, service, "django", "worker")

    def start_celery(self) -> subprocess.Popen[bytes]:
        return self._python("celery", "shop", "celery", "--app", "hosts.shop", "worker", "--concurrency", "1")

    def place(self, count: int) -> subprocess.Popen[bytes]:
        self._loads += 1
        return self._python("ledger", "shop", "hosts.shop.place", str(self._loads), str(count), str(self._random.random()))

    def confirmed(self, kind: str) -> set[str]:
        return set(re.findall(rf"^{kind} (\S+)\n", self._machine.log("ledger").read_text(), re.MULTILINE))

    def names(self, service: str, table: str) -> list[str]:
        with closing(sqlite3.connect(self._database(service), timeout=TIMEOUT_SECONDS)) as database:
            return sorted(name for (name,) in database.execute(f"SELECT name FROM shop_{table}"))

    def notes(self) -> set[str]:
        return set(self._machine.log("notes").read_text().split())

    def start_under_load(self) -> dict[str, subprocess.Popen[bytes]]:
        """Start everything, and wait until it all has worked once. Return the processes that may fall behind."""
        self.start_broker()
        self.start_worker("shop")
        consumers = {"billing": self.start_worker("billing"), "celery": self.start_celery()}
        self.place(ORDERS_NEVER_REACHED)
        wait_until(lambda: self.notes() and all(self.names(service, "parcel") for service in SERVICES), "parcels and a task")
        return consumers

    def cut_under_load(self) -> Acknowledged:
        goal = len(self.names("shop", "order")) + self._random.choice(ORDERS)
        wait_until(lambda: len(self.names("shop", "parcel")) >= goal, f"{goal} parcels")
        time.sleep(self._random.uniform(0, 0.5))
        self._machine.cut_power()
        return Acknowledged([self._database("shop")])

    def start_all(self) -> None:
        self.start_broker()
        self.start_worker("shop")
        self.start_worker("billing")
        self.start_celery()

    def cut_during_recovery(self) -> None:
        self.start_all()
        self.place(ORDERS_NEVER_REACHED)
        time.sleep(self._random.uniform(0, RECOVERY_SECONDS))
        self._machine.cut_power()

    def start_and_check(self, acknowledged: Acknowledged) -> None:
        self.start_all()
        # These orders follow all others in the topic, so once they are handled, no duplicate is still to come.
        placing = self.place(3)
        acknowledged.check_log(self.servers)
        assert placing.wait(TIMEOUT_SECONDS) == 0
        orders = self.names("shop", "order")
        assert self.confirmed("order") <= set(orders)
        for service in SERVICES:
            wait_until(lambda service=service: orders[-1] in self.names(service, "parcel"), f"the last parcel of {service}")
            assert self.names(service, "parcel") == orders
        tasks = self.confirmed("task") | {f"{order}/enqueued" for order in orders}
        try:
            wait_until(lambda: tasks <= self.notes(), "all tasks have run")
        except AssertionError as failure:
            failure.add_note(f"of {len(tasks)}, these have not: {sorted(tasks - self.notes())}")
            raise
        # A task from the outbox runs only if its order was committed.
        assert {note for note in self.notes() if note.endswith("/enqueued")} <= tasks


@pytest.fixture
def shop(machine: Machine, random: Random) -> Iterator[Shop]:
    yield Shop(machine, random)
    for name in ("broker", *SERVICES, "celery"):  # pytest shows them after a failure.
        print(f"== {name}", *machine.log(name).read_text().splitlines()[-15:], sep="\n")


@pytest.mark.ci
@pytest.mark.parametrize("seed", soak_after(1, range(50)))
def test_a_power_cut_loses_no_order_and_no_task(shop: Shop, seed: int) -> None:
    consumers = shop.start_under_load()
    # Billing is paused or stopped, so it needs the log. So is Celery's worker in some runs.
    consumers["billing"].send_signal(signal.SIGTERM if seed % 2 else signal.SIGSTOP)
    if seed % 4 < 2:
        consumers["celery"].send_signal(signal.SIGTERM if seed % 2 else signal.SIGSTOP)
    acknowledged = shop.cut_under_load()
    if seed % 3 == 1:
        shop.cut_during_recovery()
    shop.start_and_check(acknowledged)


def test_a_planted_bug_is_found_when_the_broker_does_not_fsync(shop: Shop) -> None:
    shop.start_under_load()
    turn_off_fsync(shop.servers)
    acknowledged = shop.cut_under_load()
    with pytest.raises(AssertionError, match=LOST):
        shop.start_and_check(acknowledged)
