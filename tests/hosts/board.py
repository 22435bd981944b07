"""Runs a board like `./board up`, but with every process on its own host (network namespace), for tests of network faults.

The supervisor puts all of its children on 127.0.0.1, so this module replaces it, using the same commands and start-up steps.
"""

import asyncio
import re
import signal
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field, replace

from board_cli.deployment.layout import Layout
from board_cli.deployment.ports import HOST
from board_cli.deployment.process_spec import ProcessSpec
from board_cli.running.processes.child import Child
from board_cli.running.startup import prepare, stores
from board_cli.running.startup.preconditions import check_data_directory
from board_cli.services import SERVICES, Service
from hosts.network import Host, Network
from running_board import NO_LIMITS, RunningBoard
from tinykraft_cluster.snapshots import NoResponse, take_snapshot
from tinykraft_cluster.values import Cluster
from waiting import wait_until

ANY_ADDRESS = "0.0.0.0"
START_SECONDS = 300
SNAPSHOT_SECONDS = 5.0


@dataclass(frozen=True)
class LayoutOnHosts(Layout):
    """A layout with the usual ports, in which `addresses` maps each port to the address of its host."""

    addresses: Mapping[int, str] = field(default_factory=dict)

    def _on_hosts(self, text: str) -> str:
        return re.sub(rf"{re.escape(HOST)}:(\d+)", lambda found: f"{self.addresses.get(int(found[1]), HOST)}:{found[1]}", text)

    @property
    def bootstrap_servers(self) -> str:
        return self._on_hosts(super().bootstrap_servers)

    def url(self, service: Service) -> str:
        return self._on_hosts(super().url(service))

    def service_env(self, service: Service) -> dict[str, str]:
        variables = {name: self._on_hosts(value) for name, value in super().service_env(service).items()}
        return variables | NO_LIMITS | {"ALLOWED_HOSTS": "*"}

    def processes(self) -> list[ProcessSpec]:
        return [replace(spec, command=self._command_on_host(spec)) for spec in super().processes()]

    def _command_on_host(self, spec: ProcessSpec) -> tuple[str, ...]:
        # A server listens on its host's loopback too, where `Child.is_ready` asks.
        words = [
            word.replace(HOST, ANY_ADDRESS) if word == HOST or word.startswith("listeners=") else self._on_hosts(word)
            for word in spec.command
        ]
        return (*words, "--protected-mode", "no") if spec.name == "valkey" else tuple(words)


def _host_of(network: Network, process: str) -> Host:
    return network.host(process.replace(" ", "-"))


class BoardOnHosts(RunningBoard):
    """A context manager. `environment` has more variables for the processes of the services."""

    def __init__(self, network: Network, environment: Mapping[str, str]) -> None:
        self.network, self._environment = network, dict(environment)
        plain = Layout(network.directory / "board")
        names = {spec.name for spec in plain.processes()}
        owners = {port: owner.removeprefix("the controller of ") for port, owner in plain.ports().items()}
        addresses = {port: _host_of(network, owner).address for port, owner in owners.items() if owner in names}
        self.layout = LayoutOnHosts(plain.data, addresses=addresses)
        super().__init__(self.layout.urls(), self.layout.bootstrap_servers)
        self._children: dict[str, Child] = {}

    def __enter__(self) -> "BoardOnHosts":
        try:
            check_data_directory(self.layout)
            stores.name_cluster(self.layout)
            specs = self.layout.processes()
            self._start([spec for spec in specs if spec.stage == 0])
            stores.make_keys(self.layout, lambda: None)
            for service in SERVICES.values():
                if service.database:
                    stores.migrate(self.layout, service, lambda: None)
            wait_until(lambda: self.cluster().alive == self.layout.broker_ids, "all brokers serve")
            prepare.create_topics(self.bootstrap_servers, lambda: None, classic_queues=[], is_stopped=True)
            self._start([replace(spec, env=spec.env | self._environment) for spec in specs if spec.stage > 0])
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        for child in self._children.values():
            child.signal(signal.SIGKILL)
            child.ends_within(START_SECONDS)

    def _start(self, specs: list[ProcessSpec]) -> None:
        for spec in specs:
            host = _host_of(self.network, spec.name)
            child = self._children[spec.name] = Child(spec, self.layout.paths.log_directory / f"{host.name}.log")
            with host.entered():
                child.start()
        self.wait_until_ready()

    def restart(self, names: list[str], environment: Mapping[str, str]) -> None:
        """Stop these processes of the services, and start them again with more variables."""
        for name in names:
            self._children[name].signal(signal.SIGTERM)
        for name in names:
            self._children[name].ends_within(START_SECONDS)
        specs = [spec for spec in self.layout.processes() if spec.name in names]
        self._start([replace(spec, env={**spec.env, **self._environment, **environment}) for spec in specs])

    def wait_until_ready(self) -> None:
        """Wait until every process is ready. None may have ended, for nothing here would start it again."""

        def is_ready(child: Child) -> bool:
            assert child.end_of() is None, f"{child.spec.name} has ended:\n{child.log_tail()}"
            with _host_of(self.network, child.spec.name).entered():
                return child.is_ready()

        for name, child in self._children.items():
            wait_until(lambda child=child: is_ready(child), f"{name} is ready", START_SECONDS)

    def cluster(self) -> Cluster:
        """Return the state of the brokers, which is empty if none responds."""
        try:
            return asyncio.run(take_snapshot(self.bootstrap_servers, SNAPSHOT_SECONDS, with_seconds=False))
        except NoResponse:
            return Cluster()

    def wait_until_in_sync(self) -> None:
        def is_in_sync() -> bool:
            cluster = self.cluster()
            return cluster.alive == self.layout.broker_ids and cluster.in_sync

        wait_until(is_in_sync, "all brokers are in sync")

    def spread_leaders(self) -> None:
        """Let every broker lead its share of the partitions, as after `./board up`."""

        def are_spread() -> bool:
            prepare.spread_leaders(self.layout, lambda: None)
            return all(partition.leader == partition.replicas[0] for partition in self.cluster().partitions.values())

        self.wait_until_in_sync()
        wait_until(are_spread, "the preferred replicas lead")

    @contextmanager
    def hanging(self, broker_id: int) -> Iterator[None]:
        """Pause the broker's process during the block. Its kernel still accepts connections and acknowledges packets."""
        child = self._children[self.layout.broker_name(broker_id)]
        child.signal(signal.SIGSTOP)
        try:
            yield
        finally:
            child.signal(signal.SIGCONT)

    @contextmanager
    def silent(self, broker_id: int) -> Iterator[None]:
        """Drop all packets on the broker's link during the block, while the broker keeps running."""
        self.network.silence(_host_of(self.network, self.layout.broker_name(broker_id)))
        try:
            yield
        finally:
            self.network.heal()
