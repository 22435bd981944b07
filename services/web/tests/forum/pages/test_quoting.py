"""Tests of quoting a post or a comment."""

import re
from html import unescape

import pytest
from board_web.shared.markup import quoting
from board_web.shared.markup.markdown import render


def quotation(visitor, comment):
    """Follow the comment's "quote" link, and return the Markdown that the reply form is prefilled with."""
    page = visitor.get(f"/a/{comment['article_id']}")
    assert f'href="/c/{comment["id"]}/reply?quote"' in page.html
    return unescape(
        re.search(r"<textarea[^>]*>\n(.*?)</textarea>", visitor.get(f"/c/{comment['id']}/reply?quote").html, re.DOTALL)[1]
    )


def test_a_quotation_names_its_author_and_has_only_their_own_words(join, services):
    mina, author = join("mina"), join("j_kim_")
    comment = services.comment(services.article()["id"], writer_id=author.id, content="> asked\n\n<b> @mina\n\n- two")
    html = render(f"{quotation(mina, comment)}my answer")
    quoted, _, own = html.partition("</blockquote>")
    assert re.search(rf'<a href="/c/{comment["id"]}"[^>]*>j_kim_</a>', quoted) and own.strip() == "<p>my answer</p>"
    # The comment's own quotation ("asked") is dropped, and its @mina does not become a mention again.
    assert "&lt;b&gt; @mina" in quoted and "<li>two</li>" in quoted and "asked" not in html and "mention" not in html


def test_a_long_comment_is_shortened(join, services):
    text = quotation(join("mina"), services.comment(services.article()["id"], content="word " * 800))
    assert len(text) < 600 and text.endswith("…\n\n")


def test_staff_do_not_publish_a_hidden_comment_by_quoting_it(join, services):
    comment = services.comment(services.article()["id"], content="an insult", hidden_reason="rude")
    page = join("olga", is_staff=True).get(f"/c/{comment['id']}/reply?quote")
    assert page.status == 200 and "an insult" not in page.html


def test_a_post_or_a_selection_of_it_is_quoted_unless_it_is_hidden(join, services):
    mina = join("mina")
    post = services.article(writer_id=mina.id, content="On ~~Saturday~~ Sunday.")
    path = f"/a/{post['id']}/comments?quote"
    assert f'href="{path}"' in mina.get(f"/a/{post['id']}").html
    for query, words in (("", "On ~~Saturday~~ Sunday."), ("=2-5", "~~Sat~~"), ("=x", "On ~~Saturday~~ Sunday.")):
        assert f"\n> [mina](/a/{post['id']})\n> {words}\n\n</textarea>" in unescape(mina.get(path + query).html)
    post["hidden_reason"] = "rude"
    assert "Sunday" not in mina.get(path).html and join("jun").get(path).status == 403


NAME = "> [kim](/c/1)\n"
PICTURE = f"![hut](/pictures/{'a' * 24}-1600x1200.jpg)"


@pytest.mark.parametrize(
    ("text", "selection", "expected"),
    [
        ("I can drive on ~~Saturday~~ Sunday.", None, f"{NAME}> I can drive on ~~Saturday~~ Sunday."),
        ("on ~~Saturday~~ Sunday", range(7, 13), f"{NAME}> ~~day~~ Sun"),
        ("Book [here](https://example.org/hut) today.", range(5, 8), f"{NAME}> [ere](https://example.org/hut)"),
        ("https://example.org/hut", range(19), f"{NAME}> [https://example.org](https://example.org/hut)"),
        ("> Dues should double\n\nI disagree.", range(16), "> Dues should double"),
        ("> Dues should double\n\nI disagree.", range(10, 17), f"{NAME}> > double\n> \n> I"),
        ("> Dues should double", None, "> Dues should double"),
        ("> A?\n\nYes\n\n> B?\n\nNo", None, f"{NAME}> Yes\n> \n> > …\n> \n> No"),
        ("1. tent\n1. rope\n   - long\n1. map", range(4, 12), f"{NAME}> \n> 2. rope\n>    - long"),
        ("Car|Seats\n-|-\nKia|4\nVW|7", range(12, 15), f"{NAME}> | Car | Seats |\n> | --- | --- |\n> | VW | 7 |"),
        ("```\nif a:\n    *b* ``` c\n```", range(4, 10), f"{NAME}> ``````\n> *b* ```\n> ``````"),
        ("run `a *b* c` now", range(4, 7), f"{NAME}> `*b*`"),
        ("\\*not bold\\* 2*3", None, f"{NAME}> \\*not bold\\* 2\\*3"),
        ("10 - 3 = seven", range(2, 10), f"{NAME}> \\- 3 = seven"),
        (f"😀 {PICTURE} nice", range(1, 2), f"{NAME}> {PICTURE}"),
        (f"**{'word ' * 140}end**", None, f"{NAME}> **{'word ' * 99}…**"),
    ],
    ids=lambda value: str(value)[:20],
)
def test_a_quotation_keeps_the_formatting_and_names_only_who_wrote_it(text, selection, expected):
    assert quoting.quotation(text, author="kim", address="/c/1", limit=500, selection=selection) == f"{expected}\n\n"


@pytest.mark.parametrize(
    ("text", "selection", "shown"),
    [
        ("~~Saturday, Sunday~~", range(8, 15), "<s>, Sunday</s>"),
        ("C:\\a\\_b\n\\*c\\*", None, "C:\\a\\_b<br>\n*c*"),
        ("```\ni < n\n```", None, "<code>i &lt; n\n</code>"),
    ],
)
def test_characters_that_backslashes_cannot_protect_are_still_shown(text, selection, shown):
    html = render(quoting.quotation(text, author="kim", address="/c/1", limit=500, selection=selection))
    assert shown in html.replace("\N{WORD JOINER}", "").partition("</blockquote>")[0]
