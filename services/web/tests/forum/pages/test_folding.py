"""Tests that pages, and only pages, fold long quotations."""

import pytest
from board_web.shared.markup import folding, markdown, plain_text

LONG = "> ~~Monday~~ <b>\n" + "> > Who books the hut?\n" * 12
FOLDED = '<details class="quotation">'


def test_posts_and_comments_fold_in_the_readers_language(join, services, settings):
    text = f"{LONG}\nI do."
    post = services.article(content=text)
    services.comment(post["id"], content=text)
    mina = join("mina")
    for language, label in (("en", "Quotation"), ("ko", "인용문")):
        mina.client.cookies[settings.LANGUAGE_COOKIE_NAME] = language
        html = mina.get(f"/a/{post['id']}").html
        assert html.count(FOLDED) == html.count(f"<summary><b>{label}</b> <bdi>~~Monday~~ &lt;b&gt; Who books") == 2
        assert html.count("</blockquote></details>\n<p>I do.</p>") == 2
    assert "<details" not in markdown.render(text)  # Mails, feeds and excerpts are made from this.


@pytest.mark.parametrize(
    ("text", "count"),
    [
        ("> Who?\n" * 10 + "\nI do.", 0),
        (LONG, 0),
        (f"```\n<blockquote>\n{LONG}```\nWhy?", 0),
        (f"> {'word ' * 200}\n\nYes.\n\n{LONG}", 2),
        (f'[a](https://example.org "</blockquote>")\n\n{LONG}', 1),
    ],
    ids=["short", "alone", "code", "two", "tag-in-title"],
)
def test_only_long_quotations_beside_other_text_are_folded(text, count):
    assert folding.with_folded_quotations(markdown.render(text)).count(FOLDED) == count


def test_plain_text_has_the_words_after_the_last_block():
    assert [line.text for line in plain_text.lines_of("<p>Bring:</p>tents & ropes", str)] == ["Bring:", "tents & ropes"]
