"""The steps of docs/add-a-field.md, applied to a copy of the source: they work, and a test notices each one that is skipped.

The guide adds a `subtitle` to posts. Each of its steps has diffs or shell commands, and names the test that fails if the step is
left out.
"""

import re
import subprocess
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from itertools import groupby
from pathlib import Path

import pytest
from add_a_field import PAGE, add_the_field
from board_cli.running.startup.stores import make_keys
from board_cli.services import ROOT
from board_events.fields import POST_TEXTS
from exercises import apply_diff, is_diff, parse_diff, start_command, steps_of
from getting_started import PYTHON
from running_board import COMMAND_TIMEOUT_SECONDS
from source_copy import SourceCopy

pytestmark = pytest.mark.skipif("subtitle" in POST_TEXTS, reason="this checkout has followed the guide already")
GUIDE = (ROOT / PAGE).read_text("utf-8")


@dataclass(frozen=True)
class Step:
    """A numbered section of the guide: its diffs and commands, and the test that it names."""

    title: str
    listings: list[str]
    test: str


# A step is a section with a heading like "## 3. Title".
STEPS = [
    Step(title, steps_of(text, PYTHON), re.findall(r"Test: `(.*?)`", text)[0])
    for title, text in re.findall(r"^## (\d+\. [^\n]*)\n(.*?)(?=^## )", GUIDE, re.M | re.S)
]


class Copy(SourceCopy):
    def apply(self, steps: Iterable[Step]) -> None:
        """Do these steps without starting the board. `./board manage` then needs only its keys."""
        self.layout.data.mkdir()
        make_keys(self.layout, check=lambda: None)
        for listing in (listing for step in steps for listing in step.listings):
            if is_diff(listing):
                apply_diff(self.root, listing)
            else:
                self.shell(listing)

    def failing(self, tests: Iterable[str]) -> set[str]:
        """Run these tests of the checkout on the copy's code, one process for each package, and return those that fail."""
        failed = set()
        for _, group in groupby(sorted(set(tests)), lambda test: test.partition("/tests/")[0]):
            command = [self.python, "-m", "pytest", "-q", "--tb=line", "-p", "no:cacheprovider", "-k", "not postgresql", *group]
            done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=COMMAND_TIMEOUT_SECONDS, check=False)
            assert done.returncode in (0, 1) and not re.search("^ERROR ", done.stdout, re.M), done.stdout + done.stderr
            failed |= set(re.findall(r"^FAILED ([^\s\[]+)", done.stdout, re.M))
        return failed


@pytest.fixture
def copy(tmp_path: Path) -> Iterator[Copy]:
    source = Copy(tmp_path)
    with source.reserved_ports:
        yield source


@pytest.mark.quick
def test_every_diff_of_the_guide_matches_one_place_and_every_path_exists() -> None:
    diffs = [parse_diff(text) for step in STEPS for text in step.listings if is_diff(text)]
    assert (len(STEPS), len(diffs)) == (10, 12)
    assert [(path, before) for path, before, _ in diffs if (ROOT / path).read_text("utf-8").count(before) != 1] == []
    assert [path for path in re.findall(r"`((?:libs|services)/[^`:]+)", GUIDE) if not (ROOT / path).exists()] == []


@pytest.mark.timeout(600)
def test_the_subtitle_is_posted_shown_found_exported_and_erased(copy: Copy) -> None:
    with copy.started(start_command(PYTHON, PAGE)) as reader:
        add_the_field(reader)
    assert len(copy.changed_files()) == 10


def test_after_the_declaration_a_test_fails_for_each_other_step(copy: Copy) -> None:
    """With only step 1 applied, which declares the field, the test of each later step must fail.

    The last step (translation) is tested below instead, because a label needs a translation only once the form has it.
    """
    copy.apply(STEPS[:1])
    tests = {step.test for step in STEPS[1:-1]}
    assert len(tests) == len(STEPS) - 2
    assert copy.failing(tests) == tests


@pytest.mark.soak
@pytest.mark.parametrize("skipped", [STEPS[0], STEPS[-1]], ids=lambda step: step.title)
def test_a_test_fails_when_one_step_is_skipped(copy: Copy, skipped: Step) -> None:
    """The test above checks the steps between these two."""
    copy.apply(step for step in STEPS if step is not skipped)
    assert copy.failing([skipped.test]) == {skipped.test}


@pytest.mark.soak
def test_no_test_named_by_the_guide_fails_after_all_steps(copy: Copy) -> None:
    copy.apply(STEPS)
    assert copy.failing(step.test.partition("::")[0] for step in STEPS) == set()
