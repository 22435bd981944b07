"""Periodic work that only one replica of a worker should do: the one whose relay holds the lease (ADR 0092).

The relay sends the outbox to Kafka, and its lease, a database row, doubles as leader election. While no relay holds it, every
replica does the work, and a run may outlast the lease. So the work must be safe to run twice.
"""

from servicekit.outbox import lease
from servicekit.runtime.periodic import Periodic


class LeaderPeriodic(Periodic):
    """A job that runs at a fixed interval, but not while `is_standby` says that another process is the leader."""

    # True while another process leads. Subclasses then disregard what they remember from their own last run.
    has_handed_over = False

    def is_standby(self) -> bool:
        self.has_handed_over = lease.is_held_elsewhere()
        return self.has_handed_over
