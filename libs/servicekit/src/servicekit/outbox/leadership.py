"""Periodic work that only one replica of a worker should do: the one whose relay holds the lease (ADR 0092).

The relay sends the outbox to Kafka, and its lease, a database row, doubles as leader election. While no relay holds it, every
replica does the work, and a run may outlast the lease. So the work must be safe to run twice.
"""

from servicekit.outbox import idling, lease
from servicekit.worker.periodic import Periodic


class LeaderPeriodic(Periodic):
    """A job that runs at a fixed interval, but not while `is_standby` says that another process is the leader."""

    # True while another process leads. Subclasses then disregard what they remember from their own last run.
    has_handed_over = False

    def is_standby(self) -> bool:
        self.has_handed_over = lease.is_held_elsewhere()
        return self.has_handed_over

    def needs_polling(self) -> bool:
        """Return whether work can become due without a wake-up. If not, the leader sleeps while it is idle (see `idling`)."""
        return True

    def wait_for_work(self, polled_at: float) -> None:
        if not self.has_handed_over and not self.needs_polling():
            idling.sleep(polled_at)
