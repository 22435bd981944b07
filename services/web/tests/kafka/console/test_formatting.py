"""Tests that formatting a record's bytes changes no value, and that a search finds a text however it is spelled."""

import json
import unicodedata

import pytest
from board_web.kafka.console.contents import WHOLE
from board_web.kafka.console.formatting import Formatted, as_json
from board_web.kafka.console.matching import Criteria, matches
from tinykraft_wire.record.records import Record


@pytest.mark.parametrize(
    "literal",
    ["1.10", "1e400", "-0", pytest.param("9" * 5000, id="long"), r'"\ud55c\/\ud800"', r'" a,  {b}: \"\\"', '"한"', "{}", "null"],
)
def test_json_keeps_its_literals_and_duplicate_keys(literal: str) -> None:
    shown = as_json(f'{{"a":{literal} ,\r\n"a":[{literal}]}}'.encode(), WHOLE)
    assert shown == Formatted("json", f'{{\n  "a": {literal},\n  "a": [\n    {literal}\n  ]\n}}')


@pytest.mark.parametrize(
    ("data", "expected"),
    [
        (None, Formatted("null")),
        (b"", Formatted("empty")),
        (b"null", Formatted("text", "null")),
        (b" 1.0\n", Formatted("text", " 1.0\n")),
        (b'{"a": 1 2}', Formatted("text", '{"a": 1 2}')),
        (b"\xff", Formatted("hex", "ff")),
        ("{}".encode("utf-16-le"), Formatted("hex", "7b 00 7d 00")),
    ],
)
def test_other_values_are_shown_as_they_are(data: bytes | None, expected: Formatted) -> None:
    assert as_json(data, WHOLE) == expected


@pytest.mark.parametrize("form", ["NFC", "NFD"])
@pytest.mark.parametrize("is_escaped", [True, False])
def test_a_text_is_found_in_every_spelling(form: str, is_escaped: bool) -> None:
    fields = {"title": unicodedata.normalize(form, '물총새 "Café" 🐦 C:\\new')}
    record = Record(0, 0, None, json.dumps(fields, ensure_ascii=is_escaped, separators=(",", ":")).encode())
    for text in ("물총새", unicodedata.normalize("NFD", "총새"), r"\ubb3c", '"CAFÉ" 🐦', "C:\\new", '"title": "물'):
        assert matches(Criteria(text=text), "any", [record], for_staff=True) == [True], text
    assert matches(Criteria(text="물초"), "any", [record], for_staff=True) == [False]
