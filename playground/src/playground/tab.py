"""The interface between the browser playground's JavaScript worker (`web/engine.js`) and the simulated cluster.

It takes plain arguments, and returns JSON. A "story" is one of the lessons' failure experiments (see `stories`).
"""

import json
from collections.abc import Generator
from typing import Any

from simulation.script import Step

from playground import examples
from playground.live import Live
from playground.stories import STORIES, Stage

START_STEP_MS = 5  # At startup, time advances in such steps until the first record is acknowledged.


class Tab:
    """The live cluster of one browser tab, and the story that is running on it, if any."""

    def __init__(self) -> None:
        self._live = Live()
        self._verdict: dict[str, Any] | None = None
        self._running_story: str | None = None
        while not self._live.is_ready and self._live.broken is None:
            self._live.advance(START_STEP_MS, float("inf"))

    def advance(self, by_ms: int, budget_ms: float) -> bool:
        """Let simulated time pass (see `Live.advance`). Returns whether the page should be updated at once."""
        self._live.advance(by_ms, budget_ms)
        return self._live.has_changed or self._verdict is not None

    def do(self, what: str, arguments: str) -> None:
        """Apply a user's action. During a story only "send" is allowed, because faults would distort its measurements."""
        if self._running_story is None or what == "send":
            self._live.do(what, *json.loads(arguments))

    def tell(self, name: str) -> None:
        """Start a story, unless another one is running."""
        if self._running_story is None:
            self._running_story = name
            self._live.admin.spawn(self._run_story(name))

    def _run_story(self, name: str) -> Generator[Step, Any, None]:
        stage = Stage(self._live)
        yield from stage.put_back()  # First repair the faults that the user has caused.
        verdict = yield from STORIES[name](stage)
        self._verdict = {"story": name, "answer": verdict.answer, "figures": verdict.figures}
        self._running_story = None

    def update(self) -> str:
        """Return the cluster's state as JSON. `telling` names the running story; `told` has a finished story's verdict, once."""
        if self._running_story is not None and self._live.broken is not None:  # A violated invariant ends the story.
            self._verdict = {"story": self._running_story, "answer": "lost", "figures": {"why": self._live.broken}}
            self._running_story = None
        verdict, self._verdict = self._verdict, None
        return json.dumps({**self._live.update(), "telling": self._running_story, "told": verdict}, ensure_ascii=False)


def run_example(code: str, seed: str) -> str:
    """Run one of the documentation's examples, and return its output."""
    return examples.run(code, seed)
