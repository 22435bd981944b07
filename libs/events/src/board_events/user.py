"""The events about accounts, on user-topic. The web service stores the accounts and publishes these events.

- `user.created` is published again after a change of the name, with `renamed_at`, `past_names` and a higher version.
- `user.updated` has the account's state after a decision of staff: whether it is staff, and whether it is suspended. A suspension
  ends at `suspended_until`, without another event.
- `user.deleted` has a higher version than every other event of the account, and no name. Consumers must forget the name.
- `user.decided` is an entry of the moderation log that changes no account: staff have dismissed members' reports. Its subject is
  the decision.
"""

from typing import Annotated, NotRequired, TypedDict

from servicekit.envelope import EventType

from board_events.decision import Decided
from board_events.topics import USER_TOPIC
from board_events.values import Id, Rules, Time, Version

SOURCE = "board/web"
USER, DECISION = "user", "decision"  # The names of the aggregates.
PAST_NAMES_MAX = 100


class PastName(TypedDict):
    """A period in which an account had an earlier name. It tells whom a mention of that time means."""

    name_hash: Annotated[str, Rules(description="The SHA-256 of the case-folded name.", pattern="^[0-9a-f]{64}$")]
    since: Time
    until: Time


class Created(TypedDict):
    """A new or renamed account."""

    user_id: Id
    name: Annotated[str, Rules(min_length=1, max_length=64)]
    created_at: Time
    renamed_at: NotRequired[Time]
    past_names: NotRequired[Annotated[list[PastName], Rules(max_items=PAST_NAMES_MAX)]]
    version: Version


class Updated(TypedDict):
    """Whether an account is staff, and whether it is suspended."""

    user_id: Id
    is_staff: bool
    suspended_reason: Annotated[str, Rules(description="Empty when the account is not suspended.", max_length=200)]
    suspended_until: Annotated[Time | None, Rules(description="Null for a suspension without an end.")]
    staff_id: Annotated[Id | None, Rules(description="Who decided; null for the operator.")]
    version: Version


class Deleted(TypedDict):
    """A deleted account."""

    user_id: Id
    version: Version


CREATED = EventType("user.created", Created, topic=USER_TOPIC, key="user_id")
UPDATED = EventType("user.updated", Updated, topic=USER_TOPIC, key="user_id")
DELETED = EventType("user.deleted", Deleted, topic=USER_TOPIC, key="user_id")
DECIDED = EventType("user.decided", Decided, topic=USER_TOPIC, key="decision_id")
