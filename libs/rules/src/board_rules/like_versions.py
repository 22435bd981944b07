"""Tells read-view about a like before its event arrives, so that a member reads their own like at once.

After each change of a post's likes, the article service notes the new `like_version` in Valkey. While the projection has a lower
one, read-view asks the article service whether a member likes that post. A note names no member, and expires.
"""

from functools import partial

from django.db import transaction
from servicekit.db.sqlite_lock import after_unlock
from servicekit.outbox.changes import changes

from board_rules.valkey_names import LIKE_VERSION

# This outlasts the five seconds after which a lagging read-view asks the article service anyway (ADR 0188).
NOTED_SECONDS = 15
# The notes of two writers can arrive in either order, so the higher version stays. A full Valkey accepts the script too.
_RAISE = """#!lua flags=allow-oom
if tonumber(ARGV[1]) > tonumber(redis.call('GET', KEYS[1]) or 0) then redis.call('SET', KEYS[1], ARGV[1], 'EX', ARGV[2]) end
"""


def key_of(article_id: int | str) -> str:
    return LIKE_VERSION.format(article_id=article_id)


def note_after_commit(article_id: int, like_version: int) -> None:
    """Note the version once the open transaction has committed. If Valkey is down, the like shows when its event arrives."""
    note = partial(changes.send, "EVAL", _RAISE, 1, key_of(article_id), like_version, NOTED_SECONDS)
    transaction.on_commit(partial(after_unlock, note))
