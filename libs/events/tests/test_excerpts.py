"""An excerpt says what its text says."""

import unicodedata

import pytest
from board_rules.excerpts import LENGTH_MAX, excerpt, first_picture, lines_of, shorten, window, with_ellipsis


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("> I can drive\n\nI cannot.", "“I can drive” I cannot."),
        ("> I can\n>\n> drive\nI cannot.", "“I can drive” I cannot."),
        ("Yes.\n- > no", "Yes. “- no”"),
        (">_< sorry\n>>> 신청 <<<", ">_< sorry >>> 신청 <<<"),
        ("Room 1\n200 people", "Room 1 ¶ 200 people"),
        ("- [x] tent\n- [ ] rope", "- [x] tent - [ ] rope"),
        ("| a | b |\n|---|---|\n| 1 | |", "| a | b | | 1 | |"),
        ("```sh\n> out.txt\n**x**\n```\nok", "`> out.txt` `**x**` ok"),
    ],
)
def test_one_line_keeps_what_the_lines_said(text: str, expected: str) -> None:
    assert excerpt(text) == expected


@pytest.mark.parametrize("quotation", ["> " + "word " * 70, "> word\n" * 5000, "> " + "가" * 2000, "> a\n\n" * 300])
def test_a_long_quotation_gives_way_to_the_reply(quotation: str) -> None:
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
    for words in range(60, 100):
        stored = excerpt(f"{filler * words}{unit} {filler * 500}")
        found = with_ellipsis(stored)
        assert found.endswith(" …") and found.removesuffix("…").replace(unit, "").strip(filler) == ""
        assert len(stored) <= LENGTH_MAX


def test_an_excerpt_that_fills_its_length_with_whole_words_is_the_released_one() -> None:
    assert excerpt("long " * 100) == " ".join(["long"] * 40)
    assert with_ellipsis("short") == "short"


@pytest.mark.parametrize("unit", ["12345", "３万５千", "https://example.org/山川", "abc", unicodedata.normalize("NFD", "한")])
def test_a_script_without_spaces_is_cut_between_its_letters(unit: str) -> None:
    for length in range(170, 200):
        found = with_ellipsis(excerpt("山" * length + unit + "川" * 100))
        assert len(found) > 150 and found.replace(unit, "").strip("山川 ") == "…"


@pytest.mark.parametrize(("opening", "closing"), [("~~", "~~"), ("> ", "”"), ("`", "`")])
def test_a_cut_closes_the_mark_that_it_falls_into(opening: str, closing: str) -> None:
    assert excerpt(f"{opening}{'word ' * 100}end{opening.strip('> ')}").endswith(f"word …{closing}")


def test_a_text_of_thousands_of_lines_has_the_excerpt_of_its_beginning() -> None:
    assert excerpt("> a\nb\n" * 10_000) == excerpt("> a\nb\n" * 100)


def test_a_part_from_the_middle_opens_its_marks_too() -> None:
    assert window("“he said ~~we all go today~~ twice” no", 14, 8) == ("“~~…", "all go", " …~~”")


def test_ornaments_are_not_closed_and_white_space_does_not_hide_a_cut() -> None:
    assert with_ellipsis(excerpt("안녕~~ " + "가 " * 200 + "끝~~")).endswith("가 …")
    assert excerpt("yes" + " " * 1000 + "not") == "yes …"


@pytest.mark.parametrize(
    "before", ["", "[a link]({})", "`![]({})`", "`` ` ![]({}) ``", "```\n![]({})\n```", "> ![]({})", "\\![]({})", "![]({}x)"]
)
def test_the_first_picture_is_one_that_the_writer_shows(before):
    other, shown = (f"/pictures/{digit * 24}-8x6.jpg" for digit in "ab")
    assert first_picture(f'{before.format(other)}\n\nlook ![a \\[hill [top]]({shown} "title") ![]({other})') == shown
    assert first_picture(before.format(other)) is None
