"""Tests `Budget`, which decides whether a simulated crash or disk loss leaves every partition an intact replica.

A "torn" crash is a power cut that loses unsynced writes, and a "wipe" replaces a host's disk with an empty one.

The simulation injects only faults that replication must survive; that limit is the budget. A "process" crash loses no data.
`allows` asks whether a crash is within the budget, `died` records one and returns the same answer, and `exceeded` counts those
that were not. `settle` counts hosts that are back in the ISR as intact again.
"""

from uuid import UUID

import pytest
from simulation.budget import Budget
from simulation.cluster import IDS, SETTINGS
from simulation.metadata_view import MetadataView, PartitionView
from simulation.world import Host, Simulation


class Lab:
    """Three ready hosts with one partition, and their budget."""

    def __init__(self, isr: tuple[int, ...] = IDS, elr: tuple[int, ...] = ()) -> None:
        simulation = Simulation(1)
        self.hosts = {node_id: Host(simulation, f"broker-{node_id}", node_id, SETTINGS) for node_id in IDS}
        for host in self.hosts.values():
            host.ready = True
        self.partition = PartitionView("t", isr[0], 0, IDS, isr, elr)
        self.budget = Budget(MetadataView(partitions={(UUID(int=1), 0): self.partition}), self.hosts)


@pytest.mark.parametrize("victim", IDS)
def test_any_number_of_process_crashes_is_allowed(victim: int) -> None:
    lab = Lab(isr=(victim,))
    for host in lab.hosts.values():
        assert lab.budget.died(host, "process")
        host.ready = False
    assert lab.budget.exceeded == 0


def test_only_one_disk_may_be_wiped_at_a_time_even_if_everything_is_fsynced() -> None:
    lab = Lab(isr=(1,))
    lab.budget.unlimited = True  # Every record is fsynced, so any power cut is allowed.
    assert [lab.budget.allows_wipe(lab.hosts[node_id]) for node_id in IDS] == [False, True, True]
    lab.budget.wipe(lab.hosts[2])
    assert not lab.budget.allows_wipe(lab.hosts[3])
    lab.partition.isr = IDS
    lab.budget.settle()
    assert (lab.budget.allows_wipe(lab.hosts[3]), lab.budget.exceeded) == (True, 0)


def test_no_disk_may_be_wiped_while_another_node_has_never_been_ready() -> None:
    lab = Lab()
    late = lab.hosts[2]
    late.incarnations, late.ready = 1, False
    lab.budget.settle()
    assert [lab.budget.allows_wipe(lab.hosts[node_id]) for node_id in IDS] == [False, True, False]
    late.ready = True
    lab.budget.settle()
    late.ready = False
    assert lab.budget.allows_wipe(lab.hosts[3]), "host 2 is down, but has a metadata log"


def test_power_cut_is_allowed_only_if_another_replica_is_in_the_isr_or_elr() -> None:
    assert Lab(isr=(1, 2)).budget.allows(Lab(isr=(1, 2)).hosts[1], "torn")
    lab = Lab(isr=(1,), elr=(3,))
    assert lab.budget.allows(lab.hosts[1], "torn")
    lab.hosts[3].ready = False
    assert lab.budget.allows(lab.hosts[1], "torn"), "host 3 is down but intact, and the election waits for it"
    lab.partition.elr = ()
    assert not lab.budget.allows(lab.hosts[1], "torn")


def test_host_that_lost_power_counts_as_intact_only_after_rejoining_the_isr() -> None:
    lab = Lab()
    lab.budget.died(lab.hosts[1], "torn")
    lab.hosts[1].ready = False
    lab.partition.isr = (2, 3)
    assert lab.budget.allows(lab.hosts[2], "torn"), "host 3 is still intact and in the ISR"
    lab.partition.isr = (2,)
    assert lab.budget.allows(lab.hosts[2], "process"), "a process crash leaves the log of host 2 intact"
    assert not lab.budget.allows(lab.hosts[2], "torn")
    assert lab.budget.allows(lab.hosts[3], "torn"), "host 3 is outside the ISR, so its data is not needed"
    lab.hosts[1].ready = True
    lab.budget.settle()
    assert not lab.budget.allows(lab.hosts[2], "torn"), "host 1 is up, but not yet back in the ISR"
    lab.partition.isr = (2, 1)
    lab.budget.settle()
    assert lab.budget.allows(lab.hosts[2], "torn")


def test_power_cut_of_the_last_intact_replica_is_counted_as_exceeding_the_budget() -> None:
    lab = Lab(isr=(1, 2))
    assert lab.budget.died(lab.hosts[1], "torn")
    assert not lab.budget.died(lab.hosts[2], "torn")
    assert lab.budget.exceeded == 1
