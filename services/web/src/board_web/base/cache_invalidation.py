"""Tells the caches of all replicas that something which web itself knows has changed: a person, the site or a board (ADR 0203).

One cache group serves all of these, because they change seldom and nearly every page shows them.
"""

from functools import partial

from django.db import transaction
from servicekit.outbox.changes import changes
from servicekit.runtime import change_feed

GROUP = change_feed.of_publisher("web")


def announce() -> None:
    """Publish the group after the commit. Refresh this process's own copy first, so that no new entry is made of the old one."""
    transaction.on_commit(partial(changes.invalidate, GROUP))
