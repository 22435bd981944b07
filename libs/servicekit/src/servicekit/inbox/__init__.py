"""The inbox: handlers that turn events into rows of Django models, with one effect for each event.

Decorate a function with `handles` in the module `consumers` of an installed app, and run `manage.py worker`. The handler's
writes, the event's id and the consumer's position are committed in one transaction, so a crash or a duplicate repeats no write.
A topic whose records are no CloudEvents needs a function with `decodes`.
"""

from typing import TYPE_CHECKING

from servicekit.exports import lazy_exports

__all__ = [
    "TOMBSTONE",
    "InboxGroup",
    "Record",
    "RetryLater",
    "decodes",
    "handles",
    "make_inbox",
    "plain_json",
    "progressed",
    "rebuild_of",
]

if TYPE_CHECKING:
    from servicekit.consuming.records import TOMBSTONE, Record
    from servicekit.inbox.decoders import decodes, plain_json
    from servicekit.inbox.groups import InboxGroup
    from servicekit.inbox.handling import RetryLater, handles, make_inbox
    from servicekit.inbox.positions import progressed
    from servicekit.inbox.rebuilding import rebuild_of
else:
    __getattr__ = lazy_exports(
        __name__,
        decoders="Record decodes plain_json",
        groups="InboxGroup",
        handling="RetryLater TOMBSTONE handles make_inbox",
        positions="progressed",
        rebuilding="rebuild_of",
    )
