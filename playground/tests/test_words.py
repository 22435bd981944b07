"""Tests the browser playground's UI texts (`web/texts.json`): both languages match, and no text is missing or unused.

The page uses a text through the attributes `data-text` and `data-label`, and scripts through `say("key")`. A lesson is a quiz
about a failure, with three answers. KINDS are the simulation's fault scenarios, BUGS the defects that can be planted in the
broker on purpose, and SHOWN_IN has a run that exposes each bug.
"""

import json
import re
from pathlib import Path

import pytest
from playground.replay import SHOWN_IN
from simulation.planted import BUGS
from simulation.scenario import KINDS

WEB = Path(__file__).resolve().parents[1] / "web"
TEXTS: dict[str, dict[str, str]] = json.loads((WEB / "texts.json").read_text("utf-8"))
SCRIPTS = {path.name: path.read_text("utf-8") for path in WEB.glob("*.js")}
FIELD = re.compile(r"\{(\w+)\}")  # A placeholder such as {name}.


def test_both_languages_have_the_same_keys_and_placeholders() -> None:
    assert TEXTS["en"].keys() == TEXTS["ko"].keys()
    for name, text in TEXTS["en"].items():
        assert set(FIELD.findall(text)) == set(FIELD.findall(TEXTS["ko"][name])), name


def test_every_text_that_the_page_uses_exists() -> None:
    page = (WEB / "index.html").read_text("utf-8")
    wanted = set(re.findall(r'data-(?:text|label)="([\w-]+)"', page))
    for script in SCRIPTS.values():
        wanted |= set(re.findall(r'\bsay\("([\w-]+)"', script))
    assert len(wanted) > 50
    assert wanted - TEXTS["en"].keys() == set()


def test_no_text_is_unused() -> None:
    everything = (WEB / "index.html").read_text("utf-8") + "".join(SCRIPTS.values())
    # Keys with these prefixes are assembled at run time, so a search cannot find them.
    prefixes = ("replica-", "broker-", "journey-", "kind-", "run-", *(f"{name}-" for name in (*SHOWN_IN, *lessons())))
    unused = [name for name in TEXTS["en"] if not name.startswith(prefixes) and f'"{name}"' not in everything]
    assert unused == []


def lessons() -> dict[str, list[str]]:
    """Return the names of each lesson's answers, parsed from `live.js`."""
    found = re.findall(r'\{ name: "(\w+)", answers: \[(.*?)\]', SCRIPTS["live.js"])
    return {name: re.findall(r'"(\w+)"', answers) for name, answers in found}


@pytest.mark.parametrize("name", lessons())
def test_lesson_has_three_answers_and_all_its_texts(name: str) -> None:
    answers = lessons()[name]
    assert len(answers) == 3
    parts = [
        "title",
        "question",
        "press",  # the label of the button that starts the experiment
        "why",
        *(f"answer-{answer}" for answer in answers),
        *(f"so-{answer}" for answer in answers),  # the text for each outcome
    ]
    assert [part for part in parts if f"{name}-{part}" not in TEXTS["en"]] == []


def test_every_kind_of_simulation_run_has_a_description() -> None:
    assert {f"kind-{kind}" for kind in KINDS} == {name for name in TEXTS["en"] if name.startswith("kind-")}


def test_every_planted_bug_has_a_run_a_title_and_a_description() -> None:
    assert SHOWN_IN.keys() == BUGS.keys()
    assert all(f"{bug}-{part}" in TEXTS["en"] for bug in BUGS for part in ("title", "text"))
