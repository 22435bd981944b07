"""Tests cursor pagination: the next cursor, and the validation of the parameters `page_size` and `cursor`.

`page(items, size, cursor_of)` gets up to one item more than the page size, and returns the page and the next cursor. ID is the
regular expression of an id.
"""

import re
from typing import Any

import pytest
from django.test import RequestFactory
from hypothesis import given
from hypothesis import strategies as st
from rest_framework.request import Request
from rest_framework.serializers import ValidationError
from servicekit.rest.fields import ID
from servicekit.rest.pagination import CursorField, PageQuery, listed, page
from servicekit.rest.parsing import query_of


def test_next_cursor_is_the_last_item_or_none_on_the_last_page() -> None:
    assert page([9, 8, 7], 2, str) == ([9, 8], "8")
    assert page([9, 8], 2, str) == ([9, 8], None)
    assert page([], 2, str) == ([], None)


def test_list_body_has_items_and_next_cursor() -> None:
    assert listed([1], None) == {"items": [1], "next_cursor": None}


class ThingsQuery(PageQuery):
    """A list whose positions are ids."""

    cursor = CursorField(ID, int)


def asked(**values: str) -> Any:
    """Return the validated parameters of a request with this query string."""
    return query_of(Request(RequestFactory().get("/", values)), ThingsQuery)


def test_a_query_is_read_with_its_defaults() -> None:
    assert asked() == asked(cursor="") == {"page_size": 20, "cursor": None}
    assert asked(page_size="5", cursor="77") == {"page_size": 5, "cursor": 77}


@given(st.from_regex(re.compile(ID, re.ASCII), fullmatch=True))
@pytest.mark.ci
def test_every_well_formed_cursor_is_accepted(position: str) -> None:
    assert asked(cursor=position)["cursor"] == int(position)


@pytest.mark.parametrize(
    ("name", "value"),
    [
        *(("page_size", value) for value in ("", "0", "-1", "101", "1.5", "ten", "9" * 5000)),
        *(("cursor", value) for value in ("?", "a", "가", "\x00", "0", "07", "7\n", "7,8")),
    ],
)
def test_a_query_that_is_wrong_names_its_parameter(name: str, value: str) -> None:
    with pytest.raises(ValidationError) as refused:
        asked(**{name: value})
    assert list(refused.value.detail) == [name]
