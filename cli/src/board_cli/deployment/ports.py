"""Computes a board's ports. All are offsets from one port base, so that several boards can run side by side."""

from dataclasses import dataclass

from board_cli.deployment.membership import BROKERS
from board_cli.services import SERVICES, Service

HOST = "127.0.0.1"
PORT_BASE = 8000
# With the default base, the three initial brokers listen on Kafka's usual 9092 to 9094, and their controllers on 9095 to 9097.
BROKER_PORT_OFFSET = 1092
METRICS_PORT_OFFSET = 1404  # By default the brokers' metrics are on 9404 and up, as is usual for Kafka; 9100 is node_exporter's.
# An added broker listens at this offset plus twice its id, and its controller on the next port: 9118 and 9119 for broker 4.
ADDED_PORT_OFFSET = 1110
VALKEY_PORT_OFFSET = 6
HEALTH_PORT_OFFSET = 10
# The port of the supervisor's HTTP API. Valkey has no health port, so that offset is free.
CONTROL_PORT_OFFSET = HEALTH_PORT_OFFSET + VALKEY_PORT_OFFSET
JOBS_PORT_OFFSET = 20
# The distance from a process's port to its metrics port. Boards whose port bases are multiples of 100 do not collide.
SERVICE_METRICS_OFFSET = 350
PORT_BASE_MIN = 1024
PORT_BASE_MAX = 65535 - METRICS_PORT_OFFSET - BROKERS


@dataclass(frozen=True)
class PortNumbers:
    """The port of each process, whether or not the board runs that process."""

    port_base: int
    brokers: int  # How many brokers the board began with.

    def broker_port(self, broker_id: int) -> int:
        if broker_id > self.brokers:  # The broker was added after the board's first start.
            return self.port_base + ADDED_PORT_OFFSET + 2 * broker_id
        return self.port_base + BROKER_PORT_OFFSET + broker_id - 1

    def controller_port(self, broker_id: int) -> int:
        is_added = broker_id > self.brokers
        return self.broker_port(broker_id) + (1 if is_added else self.brokers)

    def metrics_port(self, broker_id: int) -> int:
        return self.port_base + METRICS_PORT_OFFSET + broker_id - 1

    @property
    def valkey_port(self) -> int:
        return self.port_base + VALKEY_PORT_OFFSET

    @property
    def control_port(self) -> int:
        return self.port_base + CONTROL_PORT_OFFSET

    def web_port(self, service: Service) -> int:
        return self.port_base + service.port

    def health_port(self, service: Service) -> int:
        return self.web_port(service) + HEALTH_PORT_OFFSET

    def jobs_port(self, service: Service) -> int:
        return self.web_port(service) + JOBS_PORT_OFFSET

    def service_metrics_ports(self) -> dict[str, int]:
        """The metrics port of each server, worker and jobs process. The board starts even if these are taken."""
        ports: dict[str, int] = {}
        for service in SERVICES.values():
            ports |= {service.name: self.web_port(service), f"{service.name} worker": self.health_port(service)}
            if service.jobs:
                ports[f"{service.name} jobs"] = self.jobs_port(service)
        return {name: port + SERVICE_METRICS_OFFSET for name, port in ports.items()}
