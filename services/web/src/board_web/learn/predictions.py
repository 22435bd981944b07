"""Keeps a visitor's predictions for the drills (failure experiments), and the measured results, in their session.

A result is compared with the prediction made before its run began; choosing again does not change it. The questions are about a
replicated topic, so a run with one replica is stored separately and not compared.
"""

from dataclasses import dataclass
from typing import Any

from django.contrib.sessions.backends.base import SessionBase

from board_web.learn.control import Run

CHOICES, RESULTS, SINGLE_RESULTS = "choices", "results", "single-results"  # Session keys; "single" means one replica.


@dataclass(frozen=True)
class Result:
    """A prediction and its run. `outcome` is None until the run has ended, and stays None if it failed."""

    run: str  # The run's id.
    predicted: int  # The index of the chosen answer.
    replicas: int
    outcome: dict[str, Any] | None = None
    problem: str | None = None

    @property
    def as_expected(self) -> bool | None:
        """Whether the prediction was right. None if nothing was measured, or the run had one replica."""
        return None if self.outcome is None or self.replicas == 1 else self.outcome["answer"] == self.predicted


class Predictions:
    """One visitor's predictions and results, by the name of the drill."""

    def __init__(self, session: SessionBase) -> None:
        self._session = session

    def _load(self, kind: str) -> dict[str, Any]:
        found: dict[str, Any] = self._session.get(kind, {})
        return found

    def choose(self, name: str, answer: int) -> None:
        """Remember the chosen answer until the drill starts, even if the visitor has to sign up first."""
        self._session[CHOICES] = self._load(CHOICES) | {name: answer}

    def choice(self, name: str) -> int | None:
        return self._load(CHOICES).get(name)

    def began(self, run: Run, answer: int) -> None:
        """Record the prediction for a run that has just started, and drop this drill's earlier result with one replica."""
        self._session[SINGLE_RESULTS] = {name: result for name, result in self._load(SINGLE_RESULTS).items() if name != run.name}
        self._store(run.name, Result(run.id, answer, run.replicas))

    def _store(self, name: str, result: Result) -> None:
        kind = _session_key_of(result)
        self._session[kind] = self._load(kind) | {name: vars(result)}

    def result(self, name: str) -> Result | None:
        """Return the result of the drill's last run with replication."""
        return self._find(RESULTS, name)

    def latest(self, name: str) -> Result | None:
        """Return the result of the drill's last run, even if that had one replica."""
        return self._find(SINGLE_RESULTS, name) or self.result(name)

    def _find(self, kind: str, name: str) -> Result | None:
        found = self._load(kind).get(name)
        return None if found is None else Result(**found)

    def learn_from(self, run: Run | None) -> None:
        """Store the outcome if this is the visitor's own finished run, because the next run replaces the supervisor's report."""
        if run is None or run.is_running:
            return
        known = self._find(_session_key_of(run), run.name)
        if known is not None and known.run == run.id and known.outcome is None and known.problem is None:
            problem = run.problem if run.outcome is None else None
            self._store(run.name, Result(known.run, known.predicted, known.replicas, run.outcome, problem))


def _session_key_of(of: Run | Result) -> str:
    return SINGLE_RESULTS if of.replicas == 1 else RESULTS
