"""What the page's worker calls: plain arguments go in, JSON comes out."""

import json
from collections.abc import Generator
from typing import Any

from simulation.script import Step

from playground import examples
from playground.live import Live
from playground.stories import STORIES, Stage

START_STEP_MS = 5


class Tab:
    """The live cluster and the stories that are told on it."""

    def __init__(self) -> None:
        self._live = Live()
        self._told: dict[str, Any] | None = None
        self._telling: str | None = None
        while not self._live.is_ready and self._live.broken is None:
            self._live.advance(START_STEP_MS, float("inf"))

    def advance(self, by_ms: int, budget_ms: float) -> bool:
        """See `Live.advance`; whether anything happened that the page should show at once."""
        self._live.advance(by_ms, budget_ms)
        return self._live.has_changed or self._told is not None

    def do(self, what: str, arguments: str) -> None:
        """While a story is told, nobody breaks or mends anything else: it ends with what it has measured."""
        if self._telling is None or what == "send":
            self._live.do(what, *json.loads(arguments))

    def tell(self, name: str) -> None:
        """Begin a story, unless another one is being told."""
        if self._telling is None:
            self._telling = name
            self._live.admin.spawn(self._tell(name))

    def _tell(self, name: str) -> Generator[Step, Any, None]:
        stage = Stage(self._live)
        yield from stage.put_back()
        verdict = yield from STORIES[name](stage)
        self._told = {"story": name, "answer": verdict.answer, "figures": verdict.figures}
        self._telling = None

    def update(self) -> str:
        """See `Live.update`; with the verdict of a story once it has ended."""
        if self._telling is not None and self._live.broken is not None:
            self._told, self._telling = {"story": self._telling, "answer": "lost", "figures": {"why": self._live.broken}}, None
        told, self._told = self._told, None
        return json.dumps({**self._live.update(), "telling": self._telling, "told": told}, ensure_ascii=False)


def run_example(code: str, seed: str) -> str:
    """What it prints."""
    return examples.run(code, seed)
