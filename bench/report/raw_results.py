"""Keeps the raw results of `./board bench all`, so that a long run can be stopped and continued.

Each version of the code has a file, with one JSON object for each part that ran to its end. Results are only appended, and the
last one of a part counts.
"""

import json
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass
from pathlib import Path

from bench.report.table import Outcome, Outcomes


@dataclass(frozen=True)
class Result:
    """The outcomes of a part, how long it took, and the description of its run."""

    part: str
    outcomes: Outcomes
    seconds: float
    run: str


class RawResults:
    """The results of some versions, oldest first. New ones belong to the last."""

    def __init__(self, directory: Path, versions: Sequence[str]) -> None:
        self._paths = [directory / f"{version}.jsonl" for version in versions]
        self.path = self._paths[-1]

    def latest(self) -> dict[str, Result]:
        latest = {}
        for line in (line for path in self._paths if path.exists() for line in path.read_text("utf-8").splitlines()):
            with suppress(ValueError):  # A crash has cut the line off.
                entry = json.loads(line)
                outcomes = {side: Outcome(**outcome) for side, outcome in entry["outcomes"].items()}
                latest[entry["part"]] = Result(**entry | {"outcomes": outcomes})
        return latest

    def add(self, result: Result) -> None:
        self.path.parent.mkdir(parents=True, exist_ok=True)
        with self.path.open("a", encoding="utf-8") as file:
            # The line break comes first, so that a line that a crash has cut off does not spoil the next one.
            file.write(f"\n{json.dumps(asdict(result))}")
