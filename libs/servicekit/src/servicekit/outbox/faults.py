"""The ways in which a service's database and the Kafka log can disagree. `GET /v1/outbox` reports them to other services."""

from enum import StrEnum


class Fault(StrEnum):
    """A disagreement between log and database, from the mildest to the worst. A worse fault replaces a recorded one."""

    CUT_LOG = "cut log"  # The log's oldest records were deleted before the service had published their state again.
    OLDER_LOG = "older log"  # The log lacks records that it had acknowledged.
    LOST_LOG = "lost log"  # A topic was recreated, or the cluster is another one.
    OLDER_DATABASE = "older database"  # The log has events that the database does not know, as after restoring a backup.
    LOST_DATABASE = "lost database"  # The log has events that are older than the database itself.


# A worker repairs these by itself, because that deletes nothing. The others need a person, so none of these may replace them.
SHORT_LOG = (Fault.CUT_LOG, Fault.OLDER_LOG, Fault.LOST_LOG)
AGREES, NOT_EXAMINED = "agrees", "not examined"  # The states without a fault: checked, and not yet checked.
STATES = (AGREES, NOT_EXAMINED, *(fault.value for fault in Fault))
