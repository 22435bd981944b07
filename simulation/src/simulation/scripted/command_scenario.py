"""Helpers for fault scripts that run `tinykraft rebalance` and `tinykraft decommission` against a simulated cluster.

Besides the invariants of every run and those of `growing.durability`, the helpers check that:
- a broker that a command reports as empty has no replica, and a cluster that it reports as balanced has no reassignment
- after a command has succeeded with all brokers up, the settings that the operator made by hand are as before
- a command that refuses, or finds no such broker, has changed neither a partition nor a setting (`run_without_effect`)

`audit.view` is the committed metadata, which `audit.scan()` updates. `operator` is an admin client. A "move" is a reassignment.
"""

from collections.abc import Callable, Mapping, Sequence
from copy import deepcopy
from functools import cached_property
from typing import Any

from tinykraft.metadata.image import BROKER_RESOURCE, TOPIC_RESOURCE

from simulation.disk_view import PartitionKey
from simulation.growing.operator import SIDES
from simulation.oracle import InvariantBroken
from simulation.script import Client
from simulation.scripted.growing_scenario import ScriptedGrowth
from simulation.scripted.scenario import TOPIC
from simulation.world import Host

RATE_BY_HAND = 900_000  # the operator's own throttle, in bytes per second


class ScriptedCommands(ScriptedGrowth):
    """A scripted run in which the operator uses the `tinykraft` commands."""

    # The settings of topics and brokers as the operator has left them.
    _settings: Mapping[tuple[int, str, str], str] | None = None

    @cached_property
    def terminal(self) -> Client:
        """The machine on which the commands run."""
        return Client(self.simulation, "terminal", self.under_test.brokers)

    @property
    def brokers(self) -> list[Host]:
        return [host for host in self.hosts if host.config.is_broker]

    def add_topic(self, name: str, partitions: int, settings: Mapping[str, str], on: Sequence[Host] = ()) -> PartitionKey:
        """Create a topic with a producer, and return its first partition. With `on`, move that partition to these hosts."""
        topic_id = self.complete("created a topic", self.admin, self.admin.create_topic(name, partitions, settings))
        self.topics[name] = topic_id, partitions
        self._add_producer(f"{name}-source", name, topic_id, partitions, idempotent=True)
        self.audit.scan()
        if on:
            self.move((topic_id, 0), on)
            self.wait_until_moved((topic_id, 0))
        self.wait_until(f"{name} has records", lambda: self.audit.committed.get((topic_id, 0)))
        return topic_id, 0

    def throttle_by_hand(self) -> None:
        """Set throttles as an operator would, on two brokers and on TOPIC. Commands must restore them after any change."""
        lists = {f"{side}.replication.throttled.replicas": "0:1,0:2" for side in SIDES}  # partition:broker pairs
        self.retry_until_done(lambda: self.operator.configure("lists throttled replicas", {(TOPIC_RESOURCE, TOPIC): lists}))
        for host, side in zip(self.brokers, SIDES, strict=False):
            rate = {(BROKER_RESOURCE, str(self.id_of(host))): {f"{side}.replication.throttled.rate": str(RATE_BY_HAND)}}
            self.retry_until_done(lambda: self.operator.configure("sets a rate", rate, host.name))  # noqa: B023 - it is called at once
        self._settings = dict(self.audit.view.settings)

    def command(self, name: str, *, until: Callable[[], object] = lambda: False, **options: Any) -> tuple[bool, str]:
        """Run a command, and interrupt it once `until` holds. Returns whether it succeeded, and what it printed."""
        from simulation.growing.commands import run_command  # noqa: PLC0415 - not in the browser build

        has_succeeded, printed = run_command(self.terminal, self._run_for, until, name, **options)
        self.audit.scan()
        ending = "succeeded" if has_succeeded else "was interrupted" if until() else "failed"
        self.audit.event_counts[f"{name} {ending}"] += 1
        self.audit.event_counts["broker unregistered"] += "empty and unregistered" in printed
        for key, partition in self.audit.view.partitions.items():
            if " is empty " in printed and options["broker"] in partition.replicas:
                raise InvariantBroken(
                    f"broker {options['broker']} was called empty, and has a replica of {partition.topic}-{key[1]}"
                )
            if "The cluster is balanced" in printed and partition.is_moving:
                raise InvariantBroken(f"the cluster was called balanced while {partition.topic}-{key[1]} moves")
        return has_succeeded, printed

    def succeed(self, name: str, **options: Any) -> None:
        """Run a command that must succeed, and check that it has left the operator's settings unchanged."""
        has_succeeded, printed = self.command(name, **options)
        if not has_succeeded:
            raise InvariantBroken(f"{name} {printed.splitlines()[-1]}")
        if self._settings is None or not all(host.ready for host in self.brokers):
            return
        if changed := sorted(self._settings.items() ^ self.audit.view.settings.items()):
            raise InvariantBroken(f"{name} has not left the settings as the operator had them: {changed}")

    def run_without_effect(self, name: str, **options: Any) -> None:
        """Run a command that has to refuse, or has nothing to do."""
        view = self.audit.view
        before = deepcopy((view.partitions, view.settings, set(view.brokers)))
        printed = self.command(name, **options)[1]
        if before != (view.partitions, view.settings, set(view.brokers)):
            raise InvariantBroken(f"{name} has changed the cluster, and then said: {printed.splitlines()[-1]}")

    def kill_and_wait(self, host: Host) -> None:
        self.kill(host)
        self.wait_until(f"{host.name} is fenced", lambda: self.is_fenced(host))

    def wait_until_whole(self) -> None:
        """Start every node, and run until all brokers are unfenced and all replicas in sync."""
        for host in self.hosts:
            host.start()
        view = self.audit.view

        def is_whole() -> bool:
            unfenced = [node_id for node_id, broker in view.brokers.items() if not broker.fenced and not broker.leaving]
            is_in_sync = all(len(state.isr) == len(state.replicas) for state in view.partitions.values())
            return len(unfenced) == len(self.brokers) and all(host.ready for host in self.hosts) and is_in_sync

        self.wait_until("the cluster is whole", is_whole)
        self.let_pass(500)  # the metadata of the brokers, which the commands read, follows the controller's
