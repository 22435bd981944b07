"""Tests of the template loader that removes line breaks and indentation from templates.

"Verbatim" parts are those in which white space matters: <pre>, <textarea> and translated blocks.
"""

import pytest
from board_web.shared.ui.template_loader import join_lines
from django.template.loader import render_to_string


@pytest.mark.parametrize(
    ("source", "joined"),
    [
        ("<p>\n  <b>a</b>\n\n  {{ b }}\n</p>\n", "<p><b>a</b>{{ b }}</p>"),
        ("<b>a</b> <i>b</i>\n  · c\n  d", "<b>a</b> <i>b</i> · c d"),
        ('<a href="#"\n   rel="next"\n   {% if a %} hidden{% endif %}>', '<a href="#" rel="next"{% if a %} hidden{% endif %}>'),
    ],
)
def test_line_breaks_and_indentation_between_tags_are_removed(source: str, joined: str) -> None:
    assert join_lines(source) == joined


@pytest.mark.parametrize(
    "verbatim",
    [
        '<pre class="a">a\n  <b>b</b>\n</pre>',
        "<textarea>\n{{ text }}</textarea>",
        "{% blocktranslate trimmed %}\n  Reply to\n  {{ name }}\n{% endblocktranslate %}",
    ],
)
def test_white_space_in_verbatim_elements_is_kept(verbatim: str) -> None:
    assert join_lines(f"<div>\n  {verbatim}\n  <hr>\n  {verbatim}\n</div>") == f"<div>{verbatim}<hr>{verbatim}</div>"


def test_the_template_loses_its_line_breaks_and_a_value_does_not() -> None:
    # This template of several lines renders the pieces of a search result: (text, is highlighted, is struck through).
    pieces = [("a\n  ", False, False), ("b", True, False), ("c", False, False)]
    html = render_to_string("pages/_marked.html", {"part": {"pieces": pieces}})
    assert html == "a\n  <mark>b</mark>c"
