"""Tests how an import marks the earlier mail below a reply, and shortens a text to its limit."""

import pytest
from board_web.club.importing import quoted_mail
from board_web.club.importing.fitting import GAP, Fitted, fit
from board_web.club.importing.message import markdown_of
from board_web.club.importing.quoted_mail import mark_quoted_mail
from board_web.shared.markup.markdown import render
from hypothesis import given
from hypothesis import strategies as st

HEADER = "From: Ann\nSent: Monday\nTo: Walk\nSubject: Hut"


@pytest.mark.parametrize(
    "header",
    [
        markdown_of(f"-----Original Message-----\n{HEADER}"),
        markdown_of(f"________\n{HEADER}"),
        "---\n\n**Von:** Ann  \n**Gesendet:** Montag  \n**Betreff:** Hütte",
        "De\xa0: Ann\nDate\xa0: lundi\nÀ\xa0: Walk\nObjet\xa0: Refuge",
        "보낸 사람: 민지\n보낸 날짜: 월요일\n제목: 산장",
        "发件人：Ann\n发送时间：周一\n主题：Hut",
    ],
)
def test_earlier_mails_become_nested_quotations(header: str) -> None:
    marked = mark_quoted_mail(f"Booked.\n\n{header}\n\nWho books?\n\n{header}\n\nA hut?").split("\n")
    assert [line for line in marked if not line.startswith(">")] == ["Booked.", ""]
    assert "> Who books?" in marked and marked[-1] == "> > A hut?"


@pytest.mark.parametrize(
    "text",
    [
        "The bus:\nFrom: Leeds\nTo: York\nDate: 3 May\n\nBe on time.",
        f"{HEADER}\n\nWho books?\n\nI do.",
        f"Hi Ann,\n\n{HEADER}\n\nWho books?\n\nI do.",
        f"My answers are below.\n\n{HEADER}\n\nWho books?\n\nI do.",
        f"Good.\n\n{HEADER}\n\n> Who books?\n\nI do.",
        f"Read this.\n\n--- Forwarded message ---\n{HEADER}\n\nThe hut is closed.",
        f"It shows:\n```\n{HEADER}\n```\nWhy?",
    ],
)
def test_what_may_be_the_authors_own_is_not_marked(text: str) -> None:
    assert mark_quoted_mail(text) == text


def test_an_empty_line_at_the_start_of_a_quotation_shows_no_mark() -> None:
    html = render(mark_quoted_mail(markdown_of("Ann wrote:\n>\n> Bob wrote:\n>>\n>> Who?\n\nMe.")))
    assert "&gt;" not in html and html.count("<blockquote>") == 2


@pytest.mark.parametrize("text", ["> Ann <\n> ann> wrote:", "> See\n> <\n> link>", "> Who?\n\nMe.\n>"])
def test_a_wrapped_bracket_or_an_empty_last_line_shows_no_mark(text: str) -> None:
    html = render(mark_quoted_mail(markdown_of(text)))
    assert "<p>&gt;" not in html and "\n&gt;" not in html


def test_a_mail_is_marked_beyond_the_part_that_is_searched(monkeypatch: pytest.MonkeyPatch) -> None:
    text = f"Booked.\n\n{HEADER}\n" + "\nWho books?" * 20
    expected = mark_quoted_mail(text)
    monkeypatch.setattr(quoted_mail, "SEARCHED_MAX", 100)
    assert mark_quoted_mail(text) == expected != text


@pytest.mark.parametrize("lines", [65, 5000])
def test_the_answer_below_a_long_quotation_stays(lines: int) -> None:
    fitted = fit(f"> {'Who books the hut? ' * 4}\n" * lines + "I have booked it.", 4096)
    assert fitted.text.endswith(f"\n> {GAP}\n\nI have booked it.") and 4000 < len(fitted.text) <= 4096
    assert fitted.lost_quotations and not fitted.lost_own_words


def test_the_deepest_quotations_go_first_and_equal_ones_share_the_room() -> None:
    text = f"> > {'old ' * 50}\n> {'who ' * 20}\n\nI do.\n\n> {'when ' * 20}\n\nToday."
    assert fit(text, len(text)) == Fitted(text)
    assert [fit(text, 250).text.count(word) for word in ("who", "when", GAP)] == [20, 20, 1]
    assert fit(text, 60).text == f"> > {GAP}\n>\n> who who\n> {GAP}\n\nI do.\n\n> when when\n> {GAP}\n\nToday."
    assert fit(text, 13) == Fitted("I do.\n\nToday.", lost_quotations=True)


@pytest.mark.parametrize(
    "span",
    [
        "[the new\nmap](https://example.org/a_(b))",
        "[![a b](/c)](/d)",
        "https://example.org/" + "지도" * 30,
        "~~on Monday~~",
        "`a b`",
    ],
)
def test_no_cut_is_inside_a_link_or_struck_words(span: str) -> None:
    for limit in range(10, len(span) + 12):
        assert fit(f"See {span} afterwards, please", limit).text in (f"See\n\n{GAP}", f"See {span}\n\n{GAP}")


@pytest.mark.parametrize("marks", ["", "> "])
def test_no_fence_stays_open(marks: str) -> None:
    text = "\n".join(marks + line for line in ["Run:", "````", *["> ls -l", "```"] * 9, "````"])
    for limit in range(15, 60):
        fitted = fit(text, limit)
        assert len(fitted.text) <= limit and fitted.lost_own_words == (not marks)
        assert f"{GAP}</p>" in render(fitted.text)


@given(st.lists(st.tuples(st.integers(0, 3), st.integers(0, 9)), max_size=12), st.integers(0, 300))
def test_the_result_fits_and_says_truly_what_it_lost(lines: list[tuple[int, int]], limit: int) -> None:
    text = "\n".join("> " * depth + ("quoted " if depth else "own ") * words for depth, words in lines)
    fitted = fit(text, limit)
    assert len(fitted.text) <= limit
    assert fitted.lost_own_words == (fitted.text.count("own") < text.count("own"))
    assert fitted.lost_quotations == (fitted.text.count("quoted") < text.count("quoted"))
    assert not (fitted.lost_own_words and "quoted" in fitted.text)
