"""Holds the options of a board, and what a client needs to reach it: its brokers, addresses and credentials.

It leaves out how the processes are started, which `layout.Layout` adds.
"""

from dataclasses import dataclass
from pathlib import Path

from board_cli.deployment.membership import BROKERS, Membership, stored
from board_cli.deployment.paths import DataPaths
from board_cli.deployment.ports import HOST, PORT_BASE, PortNumbers
from board_cli.deployment.secret_paths import ADMIN, CLIENT_FILE, DIRECTORY, Secrets
from board_cli.services import BUILT_IN_GROUPS, SERVICES, Service

KAFKA_CONFIG = "BOARD_KAFKA_CONFIG"
# The memory limit of Valkey, which holds the read models. docs/commands.md says for how many posts it is enough.
VALKEY_MAXMEMORY = "1gb"


@dataclass(frozen=True)
class BoardConfig:
    """The options and addresses of a board on one machine. The subclasses in `containers` override the addresses."""

    data: Path
    port_base: int = PORT_BASE
    # The host:port of an external cluster (BOARD_BOOTSTRAP_SERVERS). If it is empty, the board starts its own brokers.
    external_broker: str = ""
    brokers: int = BROKERS  # How many brokers of its own the board begins with: 1 or 3. `broker_ids` are those that it has now.
    valkey_maxmemory: str = VALKEY_MAXMEMORY
    public_url: str = ""  # BOARD_PUBLIC_URL, which is empty for a local board.
    kafka_config: str = ""  # The absolute path of the operator's client properties (BOARD_KAFKA_CONFIG); empty without any.
    # Whether Valkey and the board's own brokers require passwords (`board_cli.securing`). None: no choice was made, so off.
    secure: bool | None = None
    low_memory: bool = False  # Whether each service's server, worker and jobs are one process (`board_cli.deployment.memory`).

    @property
    def paths(self) -> DataPaths:
        return DataPaths(self.data)

    @property
    def port_numbers(self) -> PortNumbers:
        return PortNumbers(self.port_base, self.brokers)

    @property
    def has_secured_brokers(self) -> bool:
        return bool(self.secure) and not self.external_broker

    @property
    def secrets(self) -> Secrets:
        return Secrets(self.data / DIRECTORY)

    def client_file(self, user: str = ADMIN) -> str:
        """Return the path of the client properties of a service or of the commands, or an empty string if they need none."""
        return str(self.secrets.of(user) / CLIENT_FILE) if self.has_secured_brokers else self.kafka_config

    @property
    def membership(self) -> Membership:
        """The current brokers, read on each access because they can change. Raises CliError if the file is damaged."""
        if self.external_broker:
            return Membership.initial(0)
        return stored(self.data) or Membership.initial(self.brokers)

    @property
    def broker_ids(self) -> tuple[int, ...]:
        return self.membership.brokers

    def broker_name(self, broker_id: int) -> str:
        """The name of a broker's process, log, and directory."""
        return f"broker-{broker_id}" if self.brokers > 1 or broker_id > 1 else "broker"

    def broker_directory(self, broker_id: int) -> Path:
        return self.data / self.broker_name(broker_id)

    def broker_address(self, broker_id: int) -> str:
        return f"{HOST}:{self.port_numbers.broker_port(broker_id)}"

    @property
    def bootstrap_servers(self) -> str:
        return self.external_broker or ",".join(map(self.broker_address, self.broker_ids))

    @property
    def control_host(self) -> str:
        return HOST

    def url(self, service: Service) -> str:
        return f"http://{HOST}:{self.port_numbers.web_port(service)}"

    def urls(self) -> dict[str, str]:
        return {service.name: self.url(service) for service in SERVICES.values()}

    @property
    def services_off(self) -> tuple[str, ...]:
        """The services that the operator has turned off, which is possible only under Compose. Their groups have these names."""
        return ()

    @property
    def awaited_groups(self) -> list[str]:
        """The consumer groups that a command waits for: the built-in ones, unless their service is off."""
        return [group for group in BUILT_IN_GROUPS if group not in self.services_off]

    def ports(self) -> dict[int, str]:
        """Every port that the board needs, with the name of the process that listens on it."""
        ports = {self.port_numbers.valkey_port: "valkey", self.port_numbers.control_port: "the control port"}
        for broker_id in self.broker_ids:
            ports[self.port_numbers.broker_port(broker_id)] = self.broker_name(broker_id)
            ports[self.port_numbers.controller_port(broker_id)] = f"the controller of {self.broker_name(broker_id)}"
            ports[self.port_numbers.metrics_port(broker_id)] = f"the metrics of {self.broker_name(broker_id)}"
        for service in SERVICES.values():
            ports[self.port_numbers.web_port(service)] = service.name
            ports[self.port_numbers.health_port(service)] = f"{service.name} worker"
            if service.jobs:
                ports[self.port_numbers.jobs_port(service)] = f"{service.name} jobs"
        return ports
