"""Checks that the index lists every ADR, and that a changed decision is marked in both records and in the index."""

import re
from pathlib import Path

ADRS = Path(__file__).resolve().parents[2] / "docs/adr"
RECORDS = {path.name[:4]: path.read_text("utf-8") for path in sorted(ADRS.glob("[0-9]*.md"))}
KINDS = {"Amends": "Amended", "Partly supersedes": "Partly superseded", "Supersedes": "Superseded"}
LINK = r"\[(?P<number>\d{4})\]\((?P=number)-[\w-]+\.md\)"
DECLARATION = re.compile(rf"^- \*\*({'|'.join(KINDS)})\*\* {LINK}\.$", re.MULTILINE)
MARK = re.compile(rf"^- \*\*({'|'.join(KINDS.values())})\*\* by {LINK}, which .+\.$", re.MULTILINE)
INDEX_ROWS = re.findall(rf"^\| {LINK} \| (.+) \|$", (ADRS / "README.md").read_text("utf-8"), re.MULTILINE)


def marked_changes() -> set[tuple[str, str, str]]:
    """Return the earlier record, the kind of change and the later record, as the earlier records give them."""
    return {(earlier, kind, later) for earlier, text in RECORDS.items() for kind, later in MARK.findall(text)}


def test_index_has_one_row_for_each_record_and_no_number_is_used_twice() -> None:
    assert sorted(number for number, _ in INDEX_ROWS) == list(RECORDS)
    assert len(RECORDS) == len(list(ADRS.glob("[0-9]*.md")))


def test_both_records_name_each_change() -> None:
    declared = {(earlier, KINDS[verb], later) for later, text in RECORDS.items() for verb, earlier in DECLARATION.findall(text)}
    assert ("0027", "Superseded", "0052") in declared
    assert declared == marked_changes()


def test_index_has_the_marks_of_the_records() -> None:
    indexed = {
        (earlier, kind.capitalize(), later)
        for earlier, decision in INDEX_ROWS
        for kind, links in re.findall(r"\*\*([a-z ]+)\*\* by ([^;]+)", decision)
        for later in re.findall(LINK, links)
    }
    assert indexed == marked_changes()
