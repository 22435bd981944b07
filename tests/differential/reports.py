"""Describes steps and differences for a reader, and saves the steps for the command `replay`."""

import hashlib
import json
from pathlib import Path
from typing import Any

from differential.comparison import Difference
from differential.messages import APIS, completed, inner
from differential.session import Step

FINDINGS = Path("dist/differential")
SHOWN_CHARACTERS = 600


def reported(family: str, steps: list[Step], difference: Difference, shown: int = 5) -> str:
    """Save the steps, and return the last `shown` of them with both answers and the command that replays them."""
    path = FINDINGS / f"{family}-{hashlib.sha256(difference.kind.encode()).hexdigest()[:8]}.json"
    FINDINGS.mkdir(parents=True, exist_ok=True)
    path.write_text("[\n" + ",\n".join(json.dumps(vars(step)) for step in steps) + "\n]\n")
    lines = [*map(described, steps[-shown:]), f"Kafka: {short(difference.kafka)}", f"here:  {short(difference.ours)}"]
    return "\n".join(f"    {line}" for line in (*lines, f".venv/bin/python tests/differential replay {path}"))


def described(step: Step) -> str:
    if step.resumes is not None:
        return f"{step.number}. the answer to {step.resumes}"
    notes = filter(None, (step.via != "broker" and f"via {step.via}", step.node and f"to {step.node}", step.change))
    values = _without_defaults(APIS[step.api].request, step.values, step.version)
    return f"{step.number}. {step.api} v{step.version} {''.join(f'({note}) ' for note in notes)}{short(values)}"


def _without_defaults(cls: Any, value: Any, version: int) -> Any:
    if isinstance(value, list):
        return [_without_defaults(cls, element, version) for element in value]
    if not isinstance(value, dict):
        return value
    defaults, kinds = completed(cls, {}, version), {field.name: inner(field) for field in cls.FIELDS}
    return {name: _without_defaults(kinds[name], part, version) for name, part in value.items() if part != defaults[name]}


def short(value: Any) -> str:
    text = json.dumps(value).replace('"', "").replace("x" * 300, "x...x")
    return text if len(text) <= SHOWN_CHARACTERS else f"{text[:SHOWN_CHARACTERS]} ..."
