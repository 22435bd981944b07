"""Tests the document that a handler gets if its projection has `entry_keys`."""

import pytest
from servicekit.projections.entries import EntryNotLoaded, with_checks, without_checks


def test_a_first_document_is_false_and_its_entries_are_checked() -> None:
    first = with_checks({}, ["like:7"])
    assert (bool(first), first == {}, first != {}) == (False, True, False)
    assert first["entries"].get("like:7") is None
    with pytest.raises(EntryNotLoaded):
        first["entries"].get("like:8")
    assert without_checks(first) == {}


def test_a_stored_document_is_true() -> None:
    assert with_checks({"title": "tea"}, [])
