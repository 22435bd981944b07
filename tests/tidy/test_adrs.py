"""Checks that the index lists every ADR, and that code and pages cite only records that exist."""

import re
from pathlib import Path

import pytest
from source_tree import contents

ROOT = Path(__file__).resolve().parents[2]
ADRS = ROOT / "docs/adr"
RECORDS = sorted(ADRS.glob("[0-9]*.md"))
NUMBERS = [path.name[:4] for path in RECORDS]
INDEX = (ADRS / "README.md").read_text("utf-8")
LINK = r"\[(?P<number>\d{4})\]\((?P=number)-[\w-]+\.md\)"
# A citation in a comment may list several numbers, and go on in the next line. `test_links.py` checks those that are links.
CITATION = re.compile(r"(?:\bADRs?[\s#]+\[?|\badr/)(\d{4}(?:(?:,| and|, and)[\s#]+\d{4})*)")


def cited_numbers(text: str) -> set[str]:
    return {number for numbers in CITATION.findall(text) for number in re.findall(r"\d{4}", numbers)}


def test_index_has_one_row_for_each_record_and_no_number_is_used_twice() -> None:
    assert sorted(re.findall(rf"^\| {LINK} \| .+ \|$", INDEX, re.MULTILINE)) == NUMBERS
    assert len(set(NUMBERS)) == len(NUMBERS)


def test_title_has_the_number_of_its_file() -> None:
    assert [path.name for path in RECORDS if not path.read_text("utf-8").startswith(f"# {path.name[:4]} ")] == []


def test_merged_numbers_lead_to_records_and_are_not_used_again() -> None:
    rows = re.findall(r"^\| (\d{4}) \| (.+) \|$", INDEX, re.MULTILINE)
    merged = {former: set(re.findall(LINK, links)) for former, links in rows}
    assert merged["0027"] == {"0052"}
    assert len(merged) == len(rows)
    assert merged.keys().isdisjoint(NUMBERS)
    assert [former for former, present in merged.items() if not present or not present.issubset(NUMBERS)] == []


@pytest.mark.ci
def test_every_cited_number_is_a_record() -> None:
    """If this names a merged record, cite the one that the index gives for it."""
    files = sorted(path for path in contents(ROOT) if path.is_file())
    cited = {path: cited_numbers(path.read_text("utf-8", errors="replace")) for path in files}
    unknown = [f"{path.relative_to(ROOT)}: {number}" for path in files for number in sorted(cited[path].difference(NUMBERS))]
    assert unknown == []


def test_citations_are_found_in_each_form() -> None:
    text = "ADR 0002, (docs/adr/0003 and 0004), [a link](../adr/0005-x.md), ADRs\n# 0006, 0007, but not port 8000"
    assert cited_numbers(text) == {"0002", "0003", "0004", "0005", "0006", "0007"}
