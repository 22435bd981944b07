"""Power cuts of a whole board under load. After the next plain start, all must be right again without any other command.

The board has no setting about durability, and all its data is on the one disk of `machine`. `BoardLedger` writes, and knows what
the board has acknowledged to its members. `Acknowledged` knows what the brokers have acknowledged to the board.
"""

import time
from collections.abc import Iterator
from contextlib import contextmanager
from random import Random

import log_guard
import migrated_databases
import pytest
from board_cli.deployment.state import require_running
from board_cli.services import SERVICES
from expected_outages import (
    expect_broker_outage,
    expect_damaged_log,
    expect_lost_data,
    expect_service_outage,
    expect_valkey_outage,
)
from hosts.acknowledged import LOST, Acknowledged, turn_off_fsync
from hosts.board_ledger import BoardLedger
from hosts.machine import Machine
from mail_server import MailServer
from repeats import soak_after
from running_board import EmbeddedBoard
from small_club import SmallClub
from waiting import wait_until

pytestmark = pytest.mark.timeout(1800)
WRITES = range(30, 90)
# These may be stopped before the cut. The relays of posts and comments keep running, so that the brokers have work.
READ_MODELS = ("popular", "read-view", "search", "notification")
WORKERS = tuple(f"{service} worker" for service in (*READ_MODELS, "web"))


class BoardOnMachine:
    """A running board with its ledger. One with a single broker is a club in low-memory mode, as on a small server."""

    def __init__(self, machine: Machine, board: EmbeddedBoard, mail: MailServer, random: Random) -> None:
        self._machine, self.board, self._random = machine, board, random
        began = time.monotonic()
        board.up()
        self._start_seconds = time.monotonic() - began
        self.servers = require_running(board.layout.data)[0].bootstrap_servers  # This also reads a club's credentials.
        self.ledger = BoardLedger(board, mail)

    def stop_some_workers(self) -> None:
        # In low-memory mode, a worker is a part of its service's process.
        workers = READ_MODELS if isinstance(self.board, SmallClub) else WORKERS
        self.board.must("stop", *self._random.sample(workers, self._random.randint(1, len(workers))))

    def cut_under_load(self) -> Acknowledged:
        self.ledger.write_until_cut(self._random, self._random.choice(WRITES), self._cut_power)
        outboxes = [self.board.layout.paths.database_file(service) for service in SERVICES.values() if service.topics]
        return Acknowledged(outboxes)

    def cut_during_recovery(self) -> None:
        command = self.board.command("up", "--port-base", str(self.board.layout.port_base))
        self._machine.start("up", command, self.board.environment)
        time.sleep(self._random.uniform(0, 1.5 * self._start_seconds))
        self._cut_power()

    def _cut_power(self) -> None:
        log_guard.read_directory(self.board.layout.paths.log_directory)
        self._machine.cut_power()
        self.ledger.note_interrupted_mails()

    def start_and_check(self, acknowledged: Acknowledged) -> None:
        self.board.up()
        acknowledged.check_log(self.servers)
        self.ledger.check_origins()
        self.ledger.check_views()
        self.ledger.check_exports()
        self.ledger.check_mails()
        assert self.board.must("verify").endswith("no difference\n")
        wait_until(lambda: self.board.run("status").stdout.endswith("\nhealthy\n"), "a healthy board")
        assert "purged in" in self.board.must("purge")
        self.ledger.check_no_mail_came_twice()


@contextmanager
def running(machine: Machine, brokers: int, random: Random) -> Iterator[BoardOnMachine]:
    """The first cut comes seconds after the first start, when the kernel has written back nothing by itself."""
    expect_power_cut()
    mail, data = MailServer(), machine.disk.path / "data"
    if brokers == 1:
        board: EmbeddedBoard = SmallClub(data, mail.environment | {"BOARD_LOW_MEMORY": "on"})
    else:
        board = EmbeddedBoard(data, environment=mail.environment)
    migrated_databases.copy_into(board.layout, board.environment)
    machine.disk.flush()
    with board.reserved_ports, mail.up():
        try:
            yield BoardOnMachine(machine, board, mail, random)
        except BaseException:
            print(board.logs())
            raise
        finally:
            log_guard.read_directory(board.layout.paths.log_directory)


def expect_power_cut() -> None:
    expect_broker_outage()
    expect_damaged_log()
    expect_service_outage()
    expect_valkey_outage()
    log_guard.expect("broker*", "deleting the records that a power cut has caught before their first fsync")
    log_guard.expect("web*", "waits for the server's reply to an earlier attempt")


@pytest.mark.full
@pytest.mark.parametrize(
    ("brokers", "seed"), soak_after(1, [*((3, seed) for seed in range(50)), *((1, seed) for seed in range(12))])
)
def test_a_power_cut_loses_nothing(machine: Machine, random: Random, brokers: int, seed: int) -> None:
    with running(machine, brokers, random) as run:
        if seed % 4 in (1, 2):  # Only in the soak tier, because such mail may take minutes after a cut.
            run.ledger.subscribe()
        # A second cut meets logs that the purge has made begin in the middle.
        for _ in range(2 if seed % 5 == 2 else 1):
            if seed % 2 == 0:
                run.stop_some_workers()
            acknowledged = run.cut_under_load()
            if seed % 3 == 1:
                run.cut_during_recovery()
            run.start_and_check(acknowledged)


def test_a_planted_bug_is_found_when_the_brokers_do_not_fsync(machine: Machine, random: Random) -> None:
    expect_lost_data()
    log_guard.expect("broker*", "flush.messages changes from 1|has lost records from offset")
    log_guard.expect("*", "the log lacks its newest events")
    with running(machine, 3, random) as run:
        turn_off_fsync(run.servers)
        acknowledged = run.cut_under_load()
        with pytest.raises(AssertionError, match=LOST):
            run.start_and_check(acknowledged)
