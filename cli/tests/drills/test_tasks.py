"""Tests of how the drill that kills a Celery worker chooses its multiple-choice answer from the steps that were printed.

The drill asks whether a task of three steps is lost, continued or begun again when its worker dies. `judge` returns the `answer`,
and whether the lesson's statement `holds`: the task is begun again, runs to its last step, and leaves the queue empty.
"""

import pytest
from board_cli.drills import tasks
from board_cli.drills.tasks import Step


@pytest.mark.parametrize(
    ("after", "left", "answer", "holds"),
    [
        ((1, 2, 3), 0, tasks.BEGUN_AGAIN, True),
        ((1, 2, 3), 1, tasks.BEGUN_AGAIN, False),
        ((1, 2), 0, tasks.BEGUN_AGAIN, False),
        ((2, 3), 0, tasks.CONTINUED, False),
        ((), 0, tasks.LOST, False),
        ((), 1, None, False),
    ],
)
def test_answer_depends_on_the_step_at_which_the_second_worker_begins(
    after: tuple[int, ...], left: int, answer: int | None, holds: bool
) -> None:
    """`after` has the steps that the second worker printed, and `left` is the number of tasks still queued at the end."""
    # A Step is (worker, step number, delivery count, time). The first worker is killed at 10.0 s, so the takeover takes 250 ms.
    seen = [Step("killed", 1, 1, 9.0), *(Step("other", number, 2, 10.25) for number in after)]
    outcome = tasks.judge(seen, "killed", 10.0, last=3, left=left)
    assert (outcome.answer, outcome.holds, outcome.facts.get("takeover_ms")) == (answer, holds, 250 if after else None)
