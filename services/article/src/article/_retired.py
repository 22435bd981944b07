"""Released names that this package itself does not use. `_aliases` keeps them at their former paths."""

from servicekit.rest.identity import Caller

from article import writers


def likes_remove(*, writer_id: int, by: Caller, reason: str, of_polls: bool = False) -> tuple[int, int]:
    remove = writers.votes_remove if of_polls else writers.likes_withdraw
    return remove(writer_id=writer_id, by=by, reason=reason)
