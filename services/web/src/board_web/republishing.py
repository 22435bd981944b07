"""Republishes the current state of all accounts and view counts as Kafka events, so that the log matches the database.

`servicekit.upkeep.republishing` calls two methods of each `Table`. `fact` reduces an event to (row id, part, value), so that the
Kafka log can be compared with the database. A part is a group of fields with its own events, such as an account's name.
`restate` gets the log's state of some rows (`Logged`, by id), and yields the events to publish.
Consumers ignore old versions, so `version_for` raises a row's version above the log's if the log is newer or differs.
"""

from collections.abc import Iterator, Mapping
from typing import Any

from board_events import article as article_types
from board_events import user as user_types
from servicekit.outbox import NewEvent
from servicekit.upkeep.republishing.tables import Fact, Logged, Publisher, Table, set_versions

from board_web.accounts import events as account_events
from board_web.accounts.models import User
from board_web.forum.counting import events as counting_events
from board_web.forum.counting.models import Views

NAME, STANDING = "name", "standing"


class Accounts(Table):
    """User accounts. The name and the standing (staff and suspension status) share one version number."""

    models = (User,)
    types = frozenset({user_types.CREATED, user_types.UPDATED, user_types.DELETED})

    def fact(self, event_type: str, data: Mapping[str, Any]) -> Fact:
        if event_type == user_types.UPDATED:
            return Fact(int(data["user_id"]), STANDING, [data["is_staff"], data["suspended_reason"], data["suspended_until"]])
        return Fact(int(data["user_id"]), NAME, data.get("name"))

    def restate(self, logged: Mapping[int, Logged]) -> Iterator[NewEvent]:
        users = {account.id: account for account in User.objects.select_for_update().filter(id__in=logged).order_by("id")}
        for user_id, in_log in logged.items():
            if (user := users.get(user_id)) is not None:
                set_versions(user, version=in_log.version_for(account_events.created(user), account_events.updated(user)))
                yield from account_events.state(user)
            elif in_log.parts:  # Only the log has this account, so publish its deletion.
                version = max(part.version for part in in_log.parts.values())
                if in_log.note_deletion(account_events.deleted(user_id, version)):  # True if the log lacks the deletion.
                    version += 1
                yield account_events.deleted(user_id, version)


class ViewCounts(Table):
    """The view counts of posts."""

    models = (Views,)
    types = frozenset({article_types.VIEWED})

    def fact(self, event_type: str, data: Mapping[str, Any]) -> Fact:
        return Fact(int(data["article_id"]), article_types.VIEWS, data["view_count"])

    def restate(self, logged: Mapping[int, Logged]) -> Iterator[NewEvent]:
        # A count that only the log has gets a row, because its next version must be higher than the log's.
        Views.objects.bulk_create([Views(article_id=article_id) for article_id in logged], ignore_conflicts=True)
        for views in Views.objects.select_for_update().filter(pk__in=logged).order_by("pk"):
            in_log = logged[views.article_id]
            set_versions(views, view_version=in_log.version_for(counting_events.viewed(views)))
            if views.view_version:  # Version 0 has no views to publish.
                yield counting_events.viewed(views)


PUBLISHER = Publisher(user_types.SOURCE, [Accounts(), ViewCounts()], resent_types={user_types.DECIDED, user_types.DELETED})
