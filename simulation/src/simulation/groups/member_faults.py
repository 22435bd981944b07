"""Injects random faults into the members of a simulated group: they die, leave, stall and lose responses, and their topic grows.

It also starts the brokers' faults, and times half of them to hit a hand-over of partitions or an acknowledgement. A `Team` runs
the group's members, and a `FaultPlan` schedules the brokers' faults. To "strike" is to inject a fault.
"""

from collections.abc import Callable, Sequence
from typing import Any

from simulation.faults import FaultPlan
from simulation.groups.kinds import SESSION_MS
from simulation.groups.process import Process
from simulation.groups.team import Team

# The intervals between two faults of members, and between two faults of brokers.
PAUSE_MS, BROKERS_PAUSE_MS = (200, 1400), (500, 2000)
FAULT_DURATION_MS = (200, 2 * SESSION_MS)
# Probabilities that a lossy member loses a response, and that a broker's fault is timed to hit a critical step.
RESPONSE_LOSS_RATE, AIMED = 0.3, 1 / 2


class MemberFaults:
    """Injects faults into the members of `team` until `plan` is over, and counts them in `plan`. A "place" is a member's slot."""

    def __init__(self, team: Team[Any], plan: FaultPlan, of_brokers: Sequence[str]) -> None:
        self._team = team
        self._plan = plan
        self._simulation = team.simulation
        self._rng = self._simulation.rng("member faults")
        self._strikes: dict[str, Callable[[int], object]] = {
            "member-dies": lambda place: team.members[place].end(),
            "member-leaves": lambda place: setattr(team.members[place], "leaving", True),
            "member-stalls": lambda place: self._for_a_while(team.members[place], "is_stalled", value=True),
            "member-loses-responses": lambda place: self._for_a_while(
                team.members[place], "response_loss_rate", value=RESPONSE_LOSS_RATE
            ),
            "topic-grows": lambda place: team.queue_admin_job(team.grow()),
            "leaders-are-elected": lambda place: team.queue_admin_job(team.elect_preferred()),
            **team.strikes(),
        }
        team.on_delicate = plan.strike_if_aimed  # a member that reaches a critical step triggers the waiting broker fault
        plan.pause_ms, plan.aimed = BROKERS_PAUSE_MS, AIMED
        plan.begin(of_brokers)  # the names of the brokers' faults
        self._next()

    def _next(self) -> None:
        self._simulation.later(self._rng.randint(*PAUSE_MS), self._strike)

    def _strike(self) -> None:
        if self._plan.over:
            return
        fault, place = self._rng.choice(list(self._strikes)), self._rng.randrange(len(self._team.members))
        self._plan.count(fault, self._team.members[place].name)
        self._strikes[fault](place)
        self._next()

    def _for_a_while(self, member: Process, name: str, *, value: float) -> None:  # sets an attribute, and clears it later
        setattr(member, name, value)
        self._simulation.later(self._rng.randint(*FAULT_DURATION_MS), lambda: setattr(member, name, False))
