"""Shortening Markdown to a one-line excerpt keeps its meaning: quotations stay marked, and cuts fall between words.

`excerpt` returns about LENGTH_MAX characters. If it is cut at the full length it lacks the ellipsis, which `with_ellipsis` adds.
The Korean and Chinese strings are only samples of those scripts: Korean has spaces between words, and Chinese has none.
"""

import unicodedata

import pytest
from board_rules.excerpts import LENGTH_MAX, excerpt, first_picture, lines_of, shorten, window, with_ellipsis


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("> I can drive\n\nI cannot.", "“I can drive” I cannot."),
        ("> I can\n>\n> drive\nI cannot.", "“I can drive” I cannot."),
        ("Yes.\n- > no", "Yes. “- no”"),
        (">_< sorry\n>>> 신청 <<<", ">_< sorry >>> 신청 <<<"),  # An emoticon and decoration are not quotations.
        ("Room 1\n200 people", "Room 1 ¶ 200 people"),  # The pilcrow keeps the two numbers from reading as one.
        ("- [x] tent\n- [ ] rope", "- [x] tent - [ ] rope"),
        ("| a | b |\n|---|---|\n| 1 | |", "| a | b | | 1 | |"),
        ("```sh\n> out.txt\n**x**\n```\nok", "`> out.txt` `**x**` ok"),
    ],
)
def test_excerpt_keeps_quotations_code_and_numbers_apart_on_one_line(text: str, expected: str) -> None:
    assert excerpt(text) == expected


@pytest.mark.parametrize("quotation", ["> " + "word " * 70, "> word\n" * 5000, "> " + "가" * 2000, "> a\n\n" * 300])
def test_long_quotation_is_shortened_so_that_the_reply_fits(quotation: str) -> None:
    text = f"{quotation}\n\nI cannot."
    assert excerpt(text).startswith("“") and excerpt(text).endswith("…” I cannot.") and len(excerpt(text)) <= LENGTH_MAX
    assert shorten(lines_of(text), 300).endswith("\nI cannot.")


@pytest.mark.parametrize(
    "unit",
    [
        "1,000,000",
        "010 1234 5678",
        "unacceptable",
        "않았습니다",
        "https://example.org/" + "가" * 60,
        "mina@example.org",
        "3 million",
    ],
)
@pytest.mark.parametrize("filler", ["a ", "가 "])
def test_a_cut_is_marked_and_never_inside_a_word_a_number_or_an_address(unit: str, filler: str) -> None:
    """The filler moves `unit` across the cut. The excerpt must have all of the unit or none of it."""
    for words in range(60, 100):
        stored = excerpt(f"{filler * words}{unit} {filler * 500}")
        found = with_ellipsis(stored)
        assert found.endswith(" …") and found.removesuffix("…").replace(unit, "").strip(filler) == ""
        assert len(stored) <= LENGTH_MAX


def test_excerpt_of_exactly_full_length_has_no_ellipsis_as_in_earlier_releases() -> None:
    assert excerpt("long " * 100) == " ".join(["long"] * 40)
    assert with_ellipsis("short") == "short"


@pytest.mark.parametrize("unit", ["12345", "３万５千", "https://example.org/山川", "abc", unicodedata.normalize("NFD", "한")])
def test_a_script_without_spaces_is_cut_between_its_letters(unit: str) -> None:
    for length in range(170, 200):
        found = with_ellipsis(excerpt("山" * length + unit + "川" * 100))
        assert len(found) > 150 and found.replace(unit, "").strip("山川 ") == "…"


@pytest.mark.parametrize(("opening", "closing"), [("~~", "~~"), ("> ", "”"), ("`", "`")])
def test_cut_inside_a_strike_through_quotation_or_code_adds_the_closing_mark(opening: str, closing: str) -> None:
    assert excerpt(f"{opening}{'word ' * 100}end{opening.strip('> ')}").endswith(f"word …{closing}")


def test_a_text_of_thousands_of_lines_has_the_excerpt_of_its_beginning() -> None:
    assert excerpt("> a\nb\n" * 10_000) == excerpt("> a\nb\n" * 100)


def test_window_from_the_middle_reopens_and_closes_the_enclosing_marks() -> None:
    """`window(text, begin, limit)` returns a prefix, up to `limit` characters from `begin` on, and a suffix."""
    assert window("“he said ~~we all go today~~ twice” no", 14, 8) == ("“~~…", "all go", " …~~”")


def test_decorative_tildes_are_not_closed_and_a_cut_after_whitespace_gets_an_ellipsis() -> None:
    assert with_ellipsis(excerpt("안녕~~ " + "가 " * 200 + "끝~~")).endswith("가 …")
    assert excerpt("yes" + " " * 1000 + "not") == "yes …"


@pytest.mark.parametrize(
    "before", ["", "[a link]({})", "`![]({})`", "`` ` ![]({}) ``", "```\n![]({})\n```", "> ![]({})", "\\![]({})", "![]({}x)"]
)
def test_first_picture_ignores_links_code_and_quotations(before):
    """`before` has the address of another picture, in a form that does not display it as the writer's own."""
    other, shown = (f"/pictures/{digit * 24}-8x6.jpg" for digit in "ab")
    assert first_picture(f'{before.format(other)}\n\nlook ![a \\[hill [top]]({shown} "title") ![]({other})') == shown
    assert first_picture(before.format(other)) is None
