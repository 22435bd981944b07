"""The template loader: it removes the line breaks and the indentation of a template once, before Django compiles it.

Templates can so have one element on each line, while pages get no larger and no gap appears between inline elements. The rules:

- A line that begins with `<` or `{` is joined to the line before it without white space. Where a space must stand between the
  two, end the first line with `{{ " " }}`.
- Any other line, such as text or an attribute, is joined with one space.
- `pre` and `textarea` elements and `blocktranslate` tags are left as they are.
"""

import re

from django.template import Origin
from django.template.loaders import app_directories

_VERBATIM_OR_LINE_BREAK = re.compile(
    r"(?P<verbatim><pre\b.*?</pre>|<textarea\b.*?</textarea>|{% blocktranslate\b.*?{% endblocktranslate %})"
    r"|[ \t]*\n\s*(?P<before_tag>(?=[<{]))?",
    re.DOTALL,
)


class Loader(app_directories.Loader):
    """Finds templates in the apps' `templates` directories, and joins their lines."""

    def get_contents(self, origin: Origin) -> str:
        return join_lines(super().get_contents(origin))


def join_lines(source: str) -> str:
    """Return the source of a template without its line breaks and indentation."""
    return _VERBATIM_OR_LINE_BREAK.sub(_replacement, source.strip())


def _replacement(found: re.Match[str]) -> str:
    return found["verbatim"] or (" " if found["before_tag"] is None else "")
