"""How a database and the log can stand to each other. Services without a database read it in `GET /v1/outbox`."""

from enum import StrEnum


class Fault(StrEnum):
    """How log and database disagree. A later one replaces an earlier one."""

    CUT_LOG = "cut log"
    OLDER_LOG = "older log"
    OLDER_DATABASE = "older database"
    LOST_LOG = "lost log"
    LOST_DATABASE = "lost database"


AGREES, NOT_EXAMINED = "agrees", "not examined"
STATES = (AGREES, NOT_EXAMINED, *(fault.value for fault in Fault))
