"""Tests of the drill that kills a transactional producer: how it judges what consumers read, and its cleanup.

A producer writes the orders A, B and C in a transaction and dies, a plain producer writes x, and a successor writes the orders
again and commits. `judge(first offset, ...)` returns the `answer` to which orders a read_committed consumer sees, and whether the
lesson's statement `holds`.
"""

import asyncio
from dataclasses import replace
from types import SimpleNamespace
from typing import Any

import pytest
from board_cli.drills import texts
from board_cli.drills.transactions import ALL_SIX, EACH_ONCE, NONE, Seen, judge, worker_dies
from board_lessons.drill import ORDERS
from tinykraft.testing import BrokerProcess
from tinykraft_cluster.snapshots import take_snapshot
from waiting import TIMEOUT_SECONDS, wait_until

# Seen is (last stable offset, end offset, values read with read_uncommitted, values read with read_committed).
OPEN = Seen(10, 14, tuple("ABCx"), ())
ENDED = Seen(19, 19, tuple("ABCxABC"), tuple("xABC"))


@pytest.mark.parametrize(
    ("while_open", "in_the_end", "answer", "holds"),
    [
        (OPEN, ENDED, EACH_ONCE, True),
        (OPEN, replace(ENDED, committed=ENDED.uncommitted), ALL_SIX, False),
        (OPEN, replace(ENDED, stable=10, committed=()), NONE, False),
        (OPEN, replace(ENDED, committed=tuple("xAB")), None, False),
        (replace(OPEN, stable=14), ENDED, EACH_ONCE, False),
        (replace(OPEN, committed=("x",)), ENDED, EACH_ONCE, False),
    ],
)
def test_statement_holds_only_if_the_open_and_the_final_state_are_right(
    while_open: Seen, in_the_end: Seen, answer: int, holds: bool
) -> None:
    outcome = judge(10, while_open, in_the_end)
    assert (outcome.answer, outcome.holds) == (answer, holds)


@pytest.mark.soak
def test_interrupted_drill_leaves_no_transaction_open(kafka_broker: BrokerProcess) -> None:
    def report(text: object, **values: object) -> None:
        if text is texts.PLAIN_WRITTEN:  # Interrupt the drill once x is written, while the transaction is open.
            raise SystemExit

    def offsets() -> tuple[int | None, int | None]:
        found = asyncio.run(take_snapshot(kafka_broker.bootstrap_servers, TIMEOUT_SECONDS)).partitions[ORDERS, 0]
        return found.last_stable, found.log_end

    layout = SimpleNamespace(bootstrap_servers=kafka_broker.bootstrap_servers, client_file=lambda: "")
    drill: Any = SimpleNamespace(layout=layout, report=report)
    with pytest.raises(SystemExit):
        worker_dies(drill)
    # Three orders, the other record and the marker.
    wait_until(lambda: offsets() == (5, 5), "the abort")
