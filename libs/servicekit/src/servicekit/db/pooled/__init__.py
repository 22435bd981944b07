"""Bounds the PostgreSQL connections of a server or worker with Django's psycopg pool (ADR 0092).

Other management commands have no pool. They keep one ordinary session, so they can use SET and advisory locks, and are safe to
fork.
"""

import logging

from django.conf import settings
from django.db import OperationalError, connections

# The wait for a free connection. It is below the front end's timeout, so that an overloaded service can still answer with 503.
WAIT_SECONDS = 2.0
IDLE_SECONDS = 20.0  # The pool closes one unused connection in each such period.
_ENGINES = ("django.db.backends.postgresql", "servicekit.db.postgresql")


class PoolExhausted(OperationalError):
    """No connection became available in time: all are busy, or PostgreSQL accepts none."""


def use_pools() -> None:
    """Switch this process to PostgreSQL pools of DATABASE_POOL_SIZE connections, if that is set. Call it before any thread."""
    if not getattr(settings, "SERVICEKIT_SERVICE", False):  # Another project may use that name for a pool of its own.
        return
    size = getattr(settings, "DATABASE_POOL_SIZE", None)
    for alias, database in connections.settings.items():
        if not size or database["ENGINE"] not in _ENGINES or "pool" in database["OPTIONS"]:
            continue
        connections[alias].close()
        del connections[alias]
        database.update(ENGINE=__name__, CONN_MAX_AGE=0, CONN_HEALTH_CHECKS=False)  # The backend in this package's `base`.
        database["OPTIONS"]["pool"] = {
            "name": alias,
            "min_size": 1,
            "max_size": size,
            "timeout": WAIT_SECONDS,
            "max_idle": IDLE_SECONDS,
            # The default backs off for minutes, which would prolong an outage. With this, the next query starts a new attempt.
            "reconnect_timeout": WAIT_SECONDS / 2,
        }
        logging.getLogger("psycopg.pool").setLevel(logging.WARNING)  # At the level INFO the pool logs every checkout.
