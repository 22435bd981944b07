"""Asks the apps above this one which files they still need, although no post or comment seems to use them.

The settings name their functions, so a wrong name stops a removal instead of letting it go ahead.
"""

from collections.abc import Callable

from django.conf import settings
from django.utils.module_loading import import_string


def is_held(owner_id: int) -> bool:
    """Return whether all files of this user must stay for the moment, as during an import."""
    ask: Callable[[int], bool] = import_string(settings.PICTURE_OWNER_IS_HELD)
    return ask(owner_id)


def reported_owner_ids(picture_id: str) -> list[int]:
    """Return the users in whose directories this picture's files stay as the evidence of a report."""
    ask: Callable[[str], list[int]] = import_string(settings.PICTURE_REPORTED_OWNERS)
    return ask(picture_id)
