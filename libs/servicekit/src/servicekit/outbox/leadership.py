"""Periodic work that only one replica of a worker should do: the one whose relay holds the lease (ADR 0092).

While no relay holds it, every replica does the work, and a run may outlast the lease. So the work must be safe to run twice.
"""

from servicekit.outbox import lease
from servicekit.runtime.periodic import Periodic


class LeaderPeriodic(Periodic):
    """A `Periodic` that stands by while another process is the leader."""

    # While this is set, what the component remembers of its own last run is out of date.
    has_handed_over = False

    def is_standby(self) -> bool:
        self.has_handed_over = lease.is_held_elsewhere()
        return self.has_handed_over
