"""Which of the moves in progress a command waits for. tests/conformance/test_reassignment.py runs the commands."""

from argparse import Namespace
from unittest.mock import Mock

import pytest
from tinykraft.cli import mover
from tinykraft.cli.planner import Broker
from tinykraft.cli.reassignments import Move
from tinykraft.controller.assignment import Assignment


@pytest.mark.parametrize("dead", [1, 2, 4])
@pytest.mark.parametrize("target", [(1, 4), (1, 3), (1, 3, 4)])
def test_a_move_is_cancelled_if_it_waits_for_the_broker_that_leaves(
    monkeypatch: pytest.MonkeyPatch, target: tuple[int, ...], dead: int
) -> None:
    brokers = [Broker(one, fenced=one == dead) for one in (1, 2, 3, 4)]
    layout, reassign = Mock(brokers=brokers, moves={("t", 0): Move.between((1, 2, 3), target)}), Mock()
    monkeypatch.setattr(mover, "read_layout", Mock(return_value=layout))
    monkeypatch.setattr(mover, "Progress", Mock())
    monkeypatch.setattr(mover.Mover, "_reassign", reassign)
    mover.Mover(Mock(), Namespace(dry_run=False, throttle=None, stall_timeout=1)).resume(dead)
    completes = Assignment((1, 2, 3)).towards(target).can_complete([one.id for one in brokers if not one.fenced])
    assert reassign.called != completes
