"""Turns the mentions that the Markdown renderer has marked into links, where the member exists.

This runs after the caches of rendered texts, which therefore stay valid when members join and leave.
"""

import re
from functools import lru_cache

from board_rules import mentions
from django.utils.safestring import SafeString, mark_safe

from board_web.accounts.selectors import mentioned_by
from board_web.ui.reversing import cached_reverse

# Bounds the query for one page of comments. Further mentions stay plain text.
LOOKUPS_MAX = 1000
_MARKED = re.compile('<span class="mention">([^<]+)</span>')


def with_links(html: SafeString) -> SafeString:
    """Return rendered texts with a link, or else plain text, in place of each marked mention."""
    if "@" not in html and "＠" not in html:
        return html
    pieces = _MARKED.split(html)  # The odd indexes hold the mentions, each with its `@`.
    typed_mentions = pieces[1::2]
    names = mentioned_by(typed[1:] for typed in typed_mentions[:LOOKUPS_MAX])  # By the word after `@`: a member's name, or None.
    pieces[1::2] = [_link(typed, name) if (name := names.get(typed[1:])) else typed for typed in typed_mentions]
    return mark_safe("".join(pieces))  # noqa: S308 - safe HTML and percent-encoded paths


@lru_cache(LOOKUPS_MAX)
def _link(typed: str, name: str) -> str:
    """Link the part of `typed` that spells `@name`. What follows, such as a Korean particle, stays plain text."""
    folded_name = mentions.fold(name)  # The normalized form in which names are compared.
    end = next((end for end in range(len(typed)) if mentions.fold(typed[1:end]) == folded_name), len(typed))
    return f'<a class="mention" href="{cached_reverse("pages:person", name)}">{typed[:end]}</a>{typed[end:]}'


def exceeds_limit(text: str, writer: str) -> bool:
    """Whether the text has more mentions than the notification service delivers. Its writer's own name does not count."""
    signs = text.count("@") + text.count("＠")
    if signs <= mentions.MENTIONS_MAX:
        return False
    words = mentions.words_in(text)
    members = set(mentioned_by(words).values()) - {None, writer}
    # `words_in` stops after WORDS_MAX words. Further `@` signs may be mentions too, so such a text also exceeds the limit.
    return len(members) > mentions.MENTIONS_MAX or (signs > len(words) and len(words) == mentions.WORDS_MAX)
