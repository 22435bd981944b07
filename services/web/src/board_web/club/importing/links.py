"""Points the links between exported texts at their imported copies (ADR 0152).

An export calls its texts `post-ID` and `comment-ID`. A link is recognized by that id on any host, because the old site may have
had several. Only the address changes, so a link tells no more about a private post than it did before.
"""

import re
from collections.abc import Sequence

from django.urls import reverse

from board_web.base import deployment
from board_web.club.importing.models import digest
from board_web.club.importing.spool import Spool

_ADDRESS = re.compile(
    r"""
    (?: (?P<opening> \]\( \s{0,9}+ <? )         # What precedes the destination of a link.
      | (?<! [a-z0-9/=.@%-] )                   # Elsewhere, the address must not be a part of another.
    )
    (?P<site>
        (?: https?: | (?<!:) ) // [\w.:\[\]-]{1,260}+
      | [a-z0-9-]{1,63}+ \. [a-z0-9.:-]{1,200}+  # Pages also link a host without a scheme.
    )?
    / (?P<kind> [ac] ) / (?P<id> [0-9]{15,19}+ ) (?![0-9])   # Shorter numbers could be those of other software.
    (?: \? (?:after|since)= (?: [.:]? [a-z0-9_%=&-] ){1,2000}+ )?  # A position in the thread, which only the old site knows.
    (?: \#c (?P<comment_id> [0-9]{15,19}+ ) )?
    """,
    re.VERBOSE | re.IGNORECASE,
)


class Links:
    def __init__(self, spool: Spool, board_ids: Sequence[str]) -> None:
        """A link's target is looked for among the entries of these boards, in this order."""
        self._spool = spool
        self._board_ids = board_ids

    def rewrite(self, markdown: str) -> str:
        """Return the text with the new addresses. That of a text which no import knows stays as it is."""
        return _ADDRESS.sub(self._replacement, markdown)

    def _replacement(self, address: re.Match[str]) -> str:
        kind = "post" if address["kind"] == "a" else "comment"
        path = self._new_path(f"{kind}-{address['id']}")
        if path is None:
            return address[0]
        if address["comment_id"]:
            path = self._new_path(f"comment-{address['comment_id']}") or path
        if address["opening"]:
            return address["opening"] + path
        if address["site"]:
            return deployment.absolute(None, path)  # In running text, a path alone is no link.
        return path

    def _new_path(self, message_id: str) -> str | None:
        for board_id in self._board_ids:
            entry = next(self._spool.entries_with_reference(digest(board_id, message_id)), None)
            if entry is not None:
                route = "pages:article" if entry.text_id == entry.article_id else "pages:comment"
                return reverse(route, args=[entry.text_id])
        return None
