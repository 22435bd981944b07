"""Checks the list of known differences, and that the manual shows it."""

from differential import known


def test_the_manual_has_the_table_that_follows_from_the_list() -> None:
    page = known.MANUAL.read_text("utf-8")
    assert page == known.with_table(page), "run `.venv/bin/python tests/differential manual`"


def test_every_tolerated_difference_has_a_reason() -> None:
    assert [entry.here for entry in known.KNOWN if entry.kinds and not entry.reason] == []
