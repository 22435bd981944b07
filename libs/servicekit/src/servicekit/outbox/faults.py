"""The ways in which a service's database and the Kafka log can disagree. `GET /v1/outbox` reports them to other services."""

from enum import StrEnum


class Fault(StrEnum):
    """A disagreement between log and database, from the mildest to the worst. A worse fault replaces a recorded one."""

    CUT_LOG = "cut log"
    OLDER_LOG = "older log"
    OLDER_DATABASE = "older database"
    LOST_LOG = "lost log"
    LOST_DATABASE = "lost database"


AGREES, NOT_EXAMINED = "agrees", "not examined"
STATES = (AGREES, NOT_EXAMINED, *(fault.value for fault in Fault))
