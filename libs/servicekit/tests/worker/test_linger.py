"""Tests `Linger`, which pauses a loop briefly so that events form batches. A round is given as (time, number of events).

`pause_seconds` gets the number of events that a round has handled. It asks for a pause after more than two events, or after three
rounds in quick succession, but never after a full batch, which indicates a backlog.
"""

import pytest
from servicekit.worker.linger import ROUND_SECONDS, Linger

BATCH = 200


@pytest.mark.parametrize(
    ("rounds", "pauses"),
    [
        pytest.param([(0, 1), (1, 2), (2, 1)], [0, 0, 0], id="single events"),
        pytest.param([(0, 1), (0.02, 1), (0.04, 1), (0.16, 5)], [0, 0, ROUND_SECONDS, ROUND_SECONDS], id="a stream"),
        pytest.param([(0, BATCH), (0.02, BATCH), (0.04, BATCH)], [0, 0, 0], id="a backlog"),
        pytest.param([(0, 0), (0.01, 0), (0.02, 1), (0.03, 0)], [0, 0, 0, 0], id="empty rounds"),
    ],
)
def test_loop_pauses_only_for_a_steady_stream_of_events(rounds, pauses) -> None:
    # The fake clock is read only in rounds with events.
    linger = Linger(BATCH, iter([at for at, count in rounds if count]).__next__)
    assert [linger.pause_seconds(count) for _, count in rounds] == pauses
