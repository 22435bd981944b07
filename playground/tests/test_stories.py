"""The five stories: what they measure is what the page's words say of a cluster that works."""

import pytest
from playground.live import Live
from playground.stories import STORIES, Stage, Verdict

NO_BUDGET = float("inf")
TOLD_WITHIN_MS = 120_000
# Of a broker without bugs. Each answer comes from what was measured.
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


def tell(live: Live, name: str) -> Verdict:
    told: list[Verdict] = []

    def script():  # type: ignore[no-untyped-def]
        told.append((yield from STORIES[name](Stage(live))))

    live.admin.spawn(script())
    deadline_ms = live.simulation.clock.now_ms + TOLD_WITHIN_MS
    while not told:
        assert live.broken is None
        assert live.simulation.clock.now_ms < deadline_ms, f"{name} does not end"
        live.advance(100, NO_BUDGET)
    return told[0]


@pytest.mark.parametrize("name", STORIES)
@pytest.mark.full
def test_what_happens_is_measured(live: Live, name: str) -> None:
    for _ in range(2):
        verdict = tell(live, name)
        assert verdict.answer == ANSWERS[name], verdict
        assert verdict.figures.get("lost", 0) == 0
        assert live.is_whole(), "everything was put back"


@pytest.mark.full
def test_the_answer_comes_from_what_was_measured(live: Live, monkeypatch: pytest.MonkeyPatch) -> None:
    """With another idea of what a moment is, the same silence gets another answer."""
    monkeypatch.setattr("playground.stories.MOMENT_MS", 10)
    assert tell(live, "leader_dies").answer == "long"
