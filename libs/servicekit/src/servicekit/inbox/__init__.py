"""The inbox: handlers that turn events into rows of Django models, with one effect for each event.

Decorate a function with `handles` in the module `consumers` of an installed app, and run `manage.py worker`. The handler's
writes, the event's id and the consumer's position are committed in one transaction, so a crash or a duplicate repeats no write.
"""

from typing import TYPE_CHECKING

from servicekit.exports import lazy_exports

__all__ = ["InboxGroup", "RetryLater", "handles", "make_inbox", "progressed", "rebuild_of"]

if TYPE_CHECKING:
    from servicekit.inbox.groups import InboxGroup
    from servicekit.inbox.handling import RetryLater, handles, make_inbox
    from servicekit.inbox.positions import progressed
    from servicekit.inbox.rebuilding import rebuild_of
else:
    __getattr__ = lazy_exports(
        __name__,
        groups="InboxGroup",
        handling="RetryLater handles make_inbox",
        positions="progressed",
        rebuilding="rebuild_of",
    )
