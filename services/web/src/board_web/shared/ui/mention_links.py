"""Turns the mentions that the Markdown renderer has marked into links, where the member exists.

This runs after the caches of rendered texts, which therefore stay valid when members join and leave.
"""

import re
from collections.abc import Iterable, Mapping, Sequence
from functools import lru_cache
from typing import Any

from board_rules import mentions
from django.utils.safestring import SafeString, mark_safe

from board_web.accounts.selectors import mentioned_by
from board_web.shared.ui.mention_targets import Source, Target, find_targets
from board_web.shared.ui.reversing import cached_reverse

# Bounds the query for one page of comments. Further mentions stay plain text.
LOOKUPS_MAX = 1000
_MARKED = re.compile('<span class="mention">([^<]+)</span>')
# Where pages/_comment.html begins. Markdown cannot produce this, because its list items have no id.
_COMMENT_START = re.compile(r'(?=<li id="c(\d+)")')
_Text = Mapping[str, Any]  # A post or a comment, as its service returns it.


def with_links(html: SafeString, text: _Text | None = None) -> SafeString:
    """Return a rendered text with a link, or else plain text, in place of each marked mention.

    `text` is the post or comment that was rendered. Without it, each name means its present holder.
    """
    return each_with_links([(html, text)])[0]


def thread_with_links(html: SafeString, comments: Iterable[_Text]) -> SafeString:
    """Like `with_links`, for the list items of a page of comments."""
    if not _MARKED.search(html):
        return html
    comments_by_id = {comment["id"]: comment for comment in comments}
    head, *pieces = _COMMENT_START.split(html)  # Each comment gives its id, and then its HTML.
    items = [(item, comments_by_id[comment_id]) for comment_id, item in zip(pieces[::2], pieces[1::2], strict=True)]
    return mark_safe(head + "".join(each_with_links(items)))  # noqa: S308 - pieces of safe HTML


def each_with_links(rendered: Sequence[tuple[str, _Text | None]]) -> list[SafeString]:
    """Like `with_links`, for many pairs of safe HTML and text, with one query for all of them."""
    sources: dict[int, Source] = {}  # By the position in `rendered`, for the texts with mentions.
    words_by_source = {}
    lookups_left = LOOKUPS_MAX
    for position, (html, text) in enumerate(rendered):
        if typed_mentions := _MARKED.findall(html):
            words = list(dict.fromkeys(map(_word, typed_mentions[:lookups_left])))
            lookups_left -= len(words)
            sources[position] = Source.of(text)
            words_by_source[sources[position]] = words
    targets = find_targets(words_by_source)
    linked = [html for html, _ in rendered]
    for position, source in sources.items():
        pieces = _MARKED.split(linked[position])  # The odd indexes hold the mentions, each with its `@`.
        pieces[1::2] = [_link(typed, targets.get((source, _word(typed)))) for typed in pieces[1::2]]
        linked[position] = "".join(pieces)
    return [mark_safe(html) for html in linked]  # noqa: S308 - safe HTML and percent-encoded paths


def _word(typed: str) -> str:
    return mentions.fold(typed[1:])


@lru_cache(LOOKUPS_MAX)
def _link(typed: str, target: Target | None) -> str:
    """Link the part of `typed` that spells `@name`. What follows, such as a Korean particle, stays plain text."""
    if target is None:
        return typed
    end = next((end for end in range(len(typed)) if _word(typed[:end]) == target.typed_name), len(typed))
    return f'<a class="mention" href="{cached_reverse("pages:person", target.present_name)}">{typed[:end]}</a>{typed[end:]}'


def exceeds_limit(text: str, writer: str) -> bool:
    """Whether the text has more mentions than the notification service delivers. Its writer's own name does not count."""
    signs = text.count("@") + text.count("＠")
    if signs <= mentions.MENTIONS_MAX:
        return False
    words = mentions.words_in(text)
    members = set(mentioned_by(words).values()) - {None, writer}
    # `words_in` stops after WORDS_MAX words. Further `@` signs may be mentions too, so such a text also exceeds the limit.
    return len(members) > mentions.MENTIONS_MAX or (signs > len(words) and len(words) == mentions.WORDS_MAX)
