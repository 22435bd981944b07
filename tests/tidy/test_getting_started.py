"""Checks that the Korean Getting started and both READMEs print the commands that tests/e2e and tests/compose run."""

import re

import pytest
from board_cli.services import ROOT
from getting_started import CLONE, COMPOSE, PYTHON, commands, lines_of, printed_output

KOREAN_PAGE = "docs/getting-started.ko.md"


@pytest.mark.parametrize("way", [COMPOSE, PYTHON])
def test_korean_page_has_the_commands_of_the_english_one(way: int) -> None:
    assert commands(way, KOREAN_PAGE) == commands(way) != []


@pytest.mark.parametrize("page", ["README.md", "README.ko.md"])
def test_commands_of_the_readme_are_among_those_that_are_run(page: str) -> None:
    text = (ROOT / page).read_text("utf-8")
    blocks = "".join(re.findall(r"^```sh\n(.*?)^```", text, re.M | re.S))
    # A sentence gives the commands for the other way.
    alternatives = re.findall(r"`(.*?)`", re.search(r"(Without Docker, use|Docker 없이는) .*", text)[0])
    assert f"`{CLONE}`" in text and alternatives
    assert {*lines_of(blocks), *alternatives} - {*commands(COMPOSE), *commands(PYTHON)} == {"./board test"}


@pytest.mark.parametrize("page", ["README.md", "README.ko.md", KOREAN_PAGE])
def test_output_of_groups_is_the_one_that_is_checked(page: str) -> None:
    assert printed_output(page) == printed_output()
