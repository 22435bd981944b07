"""Runs the browser playground's five failure experiments ("stories") on a simulated cluster, and checks their verdicts."""

import pytest
from playground.live import Live
from playground.stories import STORIES, Stage, Verdict

NO_BUDGET = float("inf")
STORY_TIMEOUT_MS = 120_000
# The answer that each story must give with a correct broker.
ANSWERS = {
    "leader_dies": "moment",
    "follower_behind": "moment",
    "no_majority": "waits",
    "coordinator_dies": "goes_on",
    "acks": "leader",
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
        assert live.is_whole(), "everything was put back"


@pytest.mark.full
def test_answer_depends_on_the_measured_interruption(live: Live, monkeypatch: pytest.MonkeyPatch) -> None:
    """With a lower threshold for a brief interruption, the same failover counts as long."""
    monkeypatch.setattr("playground.stories.MOMENT_MS", 10)
    assert run_story(live, "leader_dies").answer == "long"
