"""Records who had which name and when, so that a mention keeps its member (ADR 0101).

`former_names` reserves a readable name for a month. A past name is only a hash, and lasts as long as the account.
"""

from datetime import datetime

from board_events import user as types
from board_rules.name_history import Holder, hash_name
from django.db.models import DateTimeField, Value
from django.db.models.functions import Coalesce
from servicekit.db.long_lists import long_list
from servicekit.envelope import format_time

from board_web.accounts.models import PastName, User


def record(user: User, until: datetime) -> None:
    """Add the user's present name to their history. Call it in the transaction that changes the name."""
    user.past_names.create(name_hash=hash_name(user.folded_name), since=user.renamed_at or user.created_at, until=until)
    for surplus in user.past_names.order_by("-id")[types.PAST_NAMES_MAX :]:
        surplus.delete()


def as_json(user: User) -> list[types.PastName]:
    """Return the user's history, newest first, for events and for the personal export."""
    return [
        {"name_hash": past.name_hash, "since": format_time(past.since), "until": format_time(past.until)}
        for past in user.past_names.order_by("-id")[: types.PAST_NAMES_MAX]
    ]


def find_holders(folded_names: set[str]) -> dict[Holder, str | None]:
    """Map each past or present holder of these names to their present name, in one query. A waiting account has None."""
    names_by_hash = {hash_name(name): name for name in folded_names}
    past = PastName.objects.filter(name_hash__in=long_list(names_by_hash)).values_list(
        "user_id", "user__name", "user__is_waiting", "name_hash", "since", "until"
    )
    present = User.objects.filter(folded_name__in=long_list(folded_names)).values_list(
        "id", "name", "is_waiting", "folded_name", Coalesce("renamed_at", "created_at"), Value(None, DateTimeField())
    )
    holders = {}
    for user_id, present_name, is_waiting, name_or_hash, since, until in past.union(present, all=True):
        name = names_by_hash.get(name_or_hash, name_or_hash)
        holders[Holder(user_id, name, since, until)] = None if is_waiting else present_name
    return holders
