"""Style rules for the Django templates that the formatter djade does not check: short lines, and {% url %} instead of paths."""

import re
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
TEMPLATES = sorted(ROOT.glob("services/*/src/*/**/templates/**/*.html"))
LINE_LENGTH_MAX = 130
# A path that begins a quoted value, or that follows `next=` or a branch of an `if` inside a link's attribute.
LITERAL_PATH = re.compile(r"""=\s*["']/|(?:href|action)="[^"]*?(?:next=|{% (?:if|elif|else)\b[^%]*%})\s*/""")


def test_no_line_is_too_long() -> None:
    assert len(TEMPLATES) > 100
    long_lines = [
        f"{path.relative_to(ROOT)}:{number}"
        for path in TEMPLATES
        for number, line in enumerate(path.read_text("utf-8").splitlines(), 1)
        if len(line) > LINE_LENGTH_MAX
    ]
    assert long_lines == []


def test_no_template_has_a_literal_path() -> None:
    found = [
        f"{path.relative_to(ROOT)}: {literal}" for path in TEMPLATES for literal in LITERAL_PATH.findall(path.read_text("utf-8"))
    ]
    assert found == [], "name the URL pattern, and use {% url %}"


@pytest.mark.parametrize(
    "source",
    [
        '<a href="/a/{{ article.id }}">',
        '<form action="/login">',
        '<input name="next" value="/settings">',
        "<a href=\"{% url 'pages:log-in' %}?next=/saved\">",
        '<a href="{% if is_own %}#top{% else %}\n  /settings{% endif %}">',
    ],
)
def test_a_literal_path_is_found(source: str) -> None:
    assert LITERAL_PATH.search(source)
