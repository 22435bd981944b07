"""Tests of quoting a comment in a reply.

`join(name)` creates an account and returns a logged-in `Visitor`, a wrapper of Django's test client. `services` is an in-memory
fake of the backend services, whose `article()` adds a post and `comment()` a comment.
"""

import re
from html import unescape

from board_web.markup.markdown import render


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
