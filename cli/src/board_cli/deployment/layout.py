"""Lists the processes that the supervisor (`./board up`) starts, and builds the commands of the services.

The rest of a board's description is in these modules. Each imports only those in the rows below it.

    store_processes                 the commands of the brokers and of Valkey
    environments, broker_settings   the services' variables; the brokers' Kafka settings
    board_config                    the options, which are the fields of `Layout`, and the addresses
    paths, ports                    `layout.paths` and `layout.port_numbers`

A "drill" is a failure experiment. `service.keys` is true only for web, which serves the Kafka admin pages ("the console").
"""

import os
import sys
from dataclasses import dataclass, replace

from board_cli.deployment import environments
from board_cli.deployment.board_config import BoardConfig
from board_cli.deployment.ports import HOST, SERVICE_METRICS_OFFSET
from board_cli.deployment.preloaded import WEB_MODULES
from board_cli.deployment.process_spec import ProcessSpec
from board_cli.deployment.store_processes import broker_process, valkey_process
from board_cli.services import SERVICES, Service


@dataclass(frozen=True)
class Layout(BoardConfig):
    """A board on one machine, with the command, directory and environment of each of its processes."""

    def processes(self) -> list[ProcessSpec]:
        """All processes: first those that the services depend on, then the workers and the web processes."""
        brokers = [broker_process(self, broker_id) for broker_id in self.broker_ids]
        valkey = valkey_process(self)
        if self.low_memory:
            return [*brokers, valkey, *map(self._all_in_one, SERVICES.values())]
        services = [spec for service in SERVICES.values() for spec in self._service(service)]
        return [*brokers, valkey, *services, *(self._jobs(service) for service in SERVICES.values() if service.jobs)]

    def process_of(self, name: str) -> str:
        """Return the name of the process that does the work of `name`, such as `popular` for its worker in low-memory mode."""
        return next((spec.name for spec in self.processes() if any(part.name == name for part in spec.parts)), name)

    def drill(self, name: str, replicas: int, lock_descriptor: int) -> ProcessSpec:
        """Describe a drill that a web page has requested. It gets the environment of the shell of `./board up`."""
        command = (sys.executable, "-P", "-m", "board_cli", "drill", name, "--replicas", str(replicas), "--language", "en")
        options = ("--data", str(self.data), "--lock", str(lock_descriptor))
        env = dict(os.environ)
        return ProcessSpec("drill", (*command, *options), self.data, env, stage=0, port=0, descriptors=(lock_descriptor,))

    def service_env(self, service: Service) -> dict[str, str]:
        """The environment of a service's processes: the same variables as in docker-compose.yml, and the control port's."""
        return environments.defaults(self) | environments.python_variables() | environments.service_variables(self, service)

    def manage(self, *arguments: str) -> tuple[str, ...]:
        return (sys.executable, "manage.py", *arguments)

    def manage_process(self, service: Service, name: str, *arguments: str, stage: int = 0, port: int = 0) -> ProcessSpec:
        """Describe a process that runs the service's manage.py. With a port, it is ready when /readyz responds there."""
        directory, env = service.directory, self.service_env(service)
        url = f"http://{HOST}:{port}/readyz" if port else None
        own_modules = WEB_MODULES if service.keys else ()
        shares = ("--settings", f"{service.package}.settings", *own_modules)
        # A service's HTTP server has the service's name. It needs no Kafka client, unless it serves the console.
        is_client = name != service.name or service.keys
        if port and env.get("BOARD_METRICS") != "off":
            env["BOARD_METRICS"] = f"{HOST}:{port + SERVICE_METRICS_OFFSET}"
        command = self.manage(*arguments)
        return ProcessSpec(name, command, directory, env, stage, port, url, forked=True, shares=shares, is_kafka_client=is_client)

    def _service(self, service: Service) -> list[ProcessSpec]:
        name, web_port, port = service.name, self.port_numbers.web_port(service), self.port_numbers.health_port(service)
        worker = self.manage_process(service, f"{name} worker", "worker", "--health-port", str(port), stage=1, port=port)
        web = self.manage_process(service, name, "web", "--host", HOST, "--port", str(web_port), stage=2, port=web_port)
        return [replace(worker, liveness_port=port), web]

    def _jobs(self, service: Service) -> ProcessSpec:
        """Describe the process that runs Celery's worker and beat."""
        port = self.port_numbers.jobs_port(service)
        jobs = self.manage_process(service, f"{service.name} jobs", "jobs", "--health-port", str(port), stage=2, port=port)
        return replace(jobs, liveness_port=port)

    def _all_in_one(self, service: Service) -> ProcessSpec:
        """Describe the one process of a service in low-memory mode."""
        worker, web = self._service(service)
        parts = {"worker": worker} | ({"jobs": self._jobs(service)} if service.jobs else {})
        arguments = ["all_in_one", "--host", HOST, "--port", str(web.port)]
        for kind, part in parts.items():
            arguments += [f"--{kind}-port", str(part.port), f"--{kind}-metrics", part.env["BOARD_METRICS"]]
        command = self.manage(*arguments)
        return replace(web, command=command, is_kafka_client=True, parts=tuple(parts.values()), liveness_port=worker.port)
