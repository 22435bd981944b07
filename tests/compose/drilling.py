"""Runs drills (failure experiments) on a board under Compose, and reads their reports."""

import json
import re

from board_lessons.drills import DRILLS
from board_lessons.steps import LESSONS
from promises.club import PASSWORD, Browser

from .conftest import Project


def latest_run(project: Project) -> dict:
    """Return the first line of the latest report, updated by its last line."""
    first, *_, last = map(json.loads, project.inside("drills", "cat", "/data/drill/run.jsonl").splitlines() * 2)
    return first | last


def assert_as_claimed(run: dict, name: str) -> None:
    assert (run["name"], run["state"], run["outcome"]["holds"]) == (name, "finished", True), run
    assert DRILLS[name].claim in (None, run["outcome"]["answer"]), run


def new_member(project: Project, name: str) -> Browser:
    browser = Browser(project.addresses())
    browser.send("/signup", name=name, password=PASSWORD)
    return browser


def lessons_with_a_button(browser: Browser) -> set[str]:
    """Return the drills of the lessons that this visitor can start."""

    def has_button(number: int, name: str) -> bool:
        labels = re.findall(r'<button class="primary">(.*?)</button>', browser.get(f"/learn/{number}").text)
        return DRILLS[name].button.ko in labels

    return {lesson.drill for lesson in LESSONS if has_button(lesson.number, lesson.drill)}
