"""The column "Python" of docs/exercises.md, run as printed on a copy of the source. tests/compose runs the other column."""

import re
from pathlib import Path

import log_guard
import pytest
from board_cli.services import ROOT
from exercises import PAGE, PRINTED_POSTS, do_the_exercises, sections, start_command
from expected_outages import expect_service_outage
from getting_started import COMPOSE, PYTHON
from running_board import given_board
from source_copy import SourceCopy

KOREAN_PAGE = "docs/exercises.ko.md"


@pytest.mark.quick
def test_both_languages_have_the_same_steps_and_addresses() -> None:
    for way in (COMPOSE, PYTHON):
        assert [len(steps) for steps in sections(way)] == [2, 4, 4, 1, 1]
        assert sections(way, KOREAN_PAGE) == sections(way)
    address = re.compile(r"<http[^>]+>")
    assert address.findall((ROOT / KOREAN_PAGE).read_text("utf-8")) == address.findall((ROOT / PAGE).read_text("utf-8"))


@pytest.mark.skipif(given_board() is not None, reason="the page starts a board of its own")
@pytest.mark.timeout(1500)
@pytest.mark.parametrize("posts", [30, pytest.param(PRINTED_POSTS, marks=pytest.mark.soak)])
def test_the_exercises_show_what_the_page_says(tmp_path: Path, posts: int) -> None:
    expect_service_outage()
    log_guard.expect("search*", "ValueError.*my bug", traceback=True)
    copy = SourceCopy(tmp_path)
    with copy.reserved_ports, copy.started(start_command(PYTHON)) as reader:
        do_the_exercises(reader, posts)
