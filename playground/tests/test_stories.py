"""Runs the browser playground's five failure experiments ("stories") on a simulated cluster, and checks their verdicts.

In a lesson, the user predicts the effect of a fault. The story, a generator that runs on the simulated clock, then injects the
fault, measures it and repairs it. Its `Verdict` has the key of the correct answer and the measured `figures`. `Live` is the
simulated cluster: `advance(ms, budget_ms)` simulates time within a budget of real time, `is_whole` says that all replicas are in
sync, and `broken` describes a violated guarantee, or is None.
"""

import pytest
from playground.live import Live
from playground.stories import STORIES, Stage, Verdict

NO_BUDGET = float("inf")
STORY_TIMEOUT_MS = 120_000
# The answer that each story must give with a correct broker.
ANSWERS = {
    "leader_dies": "moment",  # Writes are interrupted only for a moment.
    "follower_behind": "moment",
    "no_majority": "waits",  # Writes wait until a majority is back.
    "coordinator_dies": "goes_on",  # The consumer group continues.
    "acks": "leader",  # Only acks=0 and acks=1 complete while a follower is paused.
}


@pytest.fixture(scope="module")
def live() -> Live:
    made = Live()
    while not made.is_ready:
        made.advance(10, NO_BUDGET)
    return made


def run_story(live: Live, name: str) -> Verdict:
    verdicts: list[Verdict] = []

    def script():  # type: ignore[no-untyped-def]
        verdicts.append((yield from STORIES[name](Stage(live))))

    live.admin.spawn(script())
    deadline_ms = live.simulation.clock.now_ms + STORY_TIMEOUT_MS
    while not verdicts:
        assert live.broken is None
        assert live.simulation.clock.now_ms < deadline_ms, f"{name} does not end"
        live.advance(100, NO_BUDGET)
    return verdicts[0]


@pytest.mark.parametrize("name", STORIES)
@pytest.mark.full
def test_story_gives_the_expected_answer_loses_nothing_and_restores_the_cluster(live: Live, name: str) -> None:
    for _ in range(2):
        verdict = run_story(live, name)
        assert verdict.answer == ANSWERS[name], verdict
        assert verdict.figures.get("lost", 0) == 0
        assert live.is_whole(), "the story must repair all its faults"


@pytest.mark.full
def test_answer_depends_on_the_measured_interruption(live: Live, monkeypatch: pytest.MonkeyPatch) -> None:
    """With a lower threshold for a brief interruption, the same failover counts as long."""
    monkeypatch.setattr("playground.stories.MOMENT_MS", 10)
    assert run_story(live, "leader_dies").answer == "long"
