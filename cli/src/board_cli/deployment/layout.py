"""Describes a board on one machine: its directories, its ports, and each process that the supervisor (`./board up`) starts.

All ports are offsets from one port base, so that several boards can run side by side. A "drill" is a failure experiment, and
`service.keys` is true for the one service, web, that has the signing keys and serves the pages, among them the Kafka admin pages
("the console"). tinykraft is this project's broker. `inherited()` is the allowed part of the shell's environment.
"""

import os
import sys
from dataclasses import dataclass, replace
from pathlib import Path
from urllib.parse import quote

from board_cli.deployment import apache_kafka, first_location, uploads_record
from board_cli.deployment.inherited import inherited
from board_cli.deployment.membership import Membership, stored
from board_cli.deployment.preloaded import BROKER_MODULES, WEB_MODULES
from board_cli.deployment.secret_paths import ADMIN, CLIENT_FILE, DIRECTORY, PROTOCOL, VALKEY_PASSWORD_FILE, Secrets
from board_cli.hints import data_option
from board_cli.installation import PROGRAM, tinykraft, valkey_server
from board_cli.services import SERVICES, Service

HOST = "127.0.0.1"
KAFKA_CONFIG = "BOARD_KAFKA_CONFIG"
PORT_BASE = 8000
# With the default base, the three initial brokers listen on Kafka's usual 9092 to 9094, and their controllers on 9095 to 9097.
BROKER_PORT_OFFSET = 1092
METRICS_PORT_OFFSET = 1404  # By default the brokers' metrics are on 9404 and up, as is usual for Kafka; 9100 is node_exporter's.
# An added broker listens at this offset plus twice its id, and its controller on the next port: 9118 and 9119 for broker 4.
ADDED_PORT_OFFSET = 1110
BROKERS = 3  # The default number of brokers, and the replication factor from that number on.
MIN_ISR = 2
VALKEY_PORT_OFFSET = 6
# The memory limit of Valkey, which holds the read models. docs/commands.md says for how many posts it is enough.
VALKEY_MAXMEMORY = "1gb"
HEALTH_PORT_OFFSET = 10
# The port of the supervisor's HTTP API. Valkey has no health port, so that offset is free.
CONTROL_PORT_OFFSET = HEALTH_PORT_OFFSET + VALKEY_PORT_OFFSET
JOBS_PORT_OFFSET = 20
# The distance from a process's port to its metrics port. Boards whose port bases are multiples of 100 do not collide.
SERVICE_METRICS_OFFSET = 350
PORT_BASE_MIN = 1024
PORT_BASE_MAX = 65535 - METRICS_PORT_OFFSET - BROKERS
STOP_TIMEOUT_SECONDS = 4.0
FETCH_WAIT_MS = 8000  # The followers' fetch wait. With `--short-waits`, brokers shorten it after a leader change (ADR 0060).
# The consumers' fetch wait. They need twice this time plus five seconds to notice that a broker hangs (ADR 0118).
CONSUMER_FETCH_WAIT_MS = 4000
# The interval between the no-op records of an idle controller, each of which costs every broker an fsync.
NO_OP_INTERVAL_MS = 10_000
# Under the consumer protocol the brokers decide how soon a killed consumer is replaced (ADR 0069); Kafka's default is 45 s.
CONSUMER_GROUP_SETTINGS = {
    "group.consumer.session.timeout.ms": "5000",
    "group.consumer.min.session.timeout.ms": "5000",
    "group.consumer.heartbeat.interval.ms": "2000",
    "group.consumer.min.heartbeat.interval.ms": "2000",
    "group.consumer.assignment.interval.ms": "0",
}
# The partitions of the state topic of share groups, which are Celery's queues. Kafka's 50 would cost memory and startup time.
SHARE_STATE_PARTITIONS = 3
# The path is relative to the data directory, in which brokers run, because KAFKA_OPTS cannot hold paths with spaces.
JAAS_OPTION = Secrets(Path(DIRECTORY)).jaas_option


@dataclass(frozen=True)
class ProcessSpec:
    name: str
    command: tuple[str, ...]
    cwd: Path
    env: dict[str, str]
    stage: int  # Processes of one stage start together; stages stop in reverse.
    port: int
    ready_url: str | None = None
    kind: str = ""  # What `status` shows next to its name.
    metrics_url: str | None = None  # Only brokers have this.
    descriptors: tuple[int, ...] = ()  # File descriptors that the process inherits.
    # Whether it may be forked from a process that has preloaded the libraries (fork server). The command must be a Python script.
    forked: bool = False
    # Processes with equal `shares` get a fork server of their own, with these arguments: Django settings or modules to preload.
    shares: tuple[str, ...] = ()
    is_kafka_client: bool = False  # Whether it connects to the bootstrap servers of its environment.
    # In low-memory mode, the worker and the jobs that run as threads of this process. Each still has its own port.
    parts: tuple["ProcessSpec", ...] = ()
    liveness_port: int | None = None  # A worker's health port, at which the supervisor checks that it is not frozen.


@dataclass(frozen=True)
class Layout:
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

    def broker_port(self, broker_id: int) -> int:
        if broker_id > self.brokers:  # The broker was added after the board's first start.
            return self.port_base + ADDED_PORT_OFFSET + 2 * broker_id
        return self.port_base + BROKER_PORT_OFFSET + broker_id - 1

    def controller_port(self, broker_id: int) -> int:
        is_added = broker_id > self.brokers
        return self.broker_port(broker_id) + (1 if is_added else self.brokers)

    def metrics_port(self, broker_id: int) -> int:
        return self.port_base + METRICS_PORT_OFFSET + broker_id - 1

    def broker_address(self, broker_id: int) -> str:
        return f"{HOST}:{self.broker_port(broker_id)}"

    @property
    def bootstrap_servers(self) -> str:
        return self.external_broker or ",".join(map(self.broker_address, self.broker_ids))

    def broker_name(self, broker_id: int) -> str:
        """The name of a broker's process, log, and directory."""
        return f"broker-{broker_id}" if self.brokers > 1 or broker_id > 1 else "broker"

    def broker_directory(self, broker_id: int) -> Path:
        return self.data / self.broker_name(broker_id)

    @property
    def valkey_port(self) -> int:
        return self.port_base + VALKEY_PORT_OFFSET

    @property
    def control_host(self) -> str:
        return HOST

    @property
    def control_port(self) -> int:
        return self.port_base + CONTROL_PORT_OFFSET

    @property
    def control_token_file(self) -> Path:
        """The file with the control port's token, which each start replaces."""
        return self.data / "run" / "control-token"

    @property
    def actions_file(self) -> Path:
        """The list of the actions that were started from the console. Web looks for it beside the token."""
        return self.control_token_file.with_name("actions.json")

    @property
    def drill_directory(self) -> Path:
        """The lock, the journal and the report of the drills (`board_cli.drills.drill_lock`)."""
        return self.data / "drill"

    @property
    def drill_lock_file(self) -> Path:
        return self.drill_directory / "lock"

    @property
    def drill_journal(self) -> Path:
        return self.drill_directory / "changes.json"

    @property
    def drill_report(self) -> Path:
        return self.drill_directory / "run.jsonl"

    @property
    def state_file(self) -> Path:
        return self.data / "run" / "state.json"

    @property
    def club_objection_file(self) -> Path:
        """It says why the board was not a learner's own at its last start, and does not exist if it was."""
        return self.data / "run" / "club-objection"

    @property
    def lock_file(self) -> Path:
        return self.data / "run" / "lock"

    @property
    def cluster_id_file(self) -> Path:
        """The file with the cluster id for brokers that start on empty directories; a single broker needs none."""
        return self.data / "brokers-cluster-id"

    @property
    def restore_marker(self) -> Path:
        """Exists while a restore fills the directory, and after an interrupted one."""
        return self.data / "restore-unfinished"

    @property
    def republish_marker(self) -> Path:
        """Exists from a restore until the databases' content has been sent to Kafka again (republished)."""
        return self.data / "republish-pending"

    @property
    def unfinished_republish_marker(self) -> Path:
        """Exists while `republish` runs, and after an interruption: Kafka may be repaired by then, but not the read models."""
        return self.data / "republish-unfinished"

    def database_file(self, service: Service) -> Path:
        return self.data / service.name / "db.sqlite3"

    @property
    def ledger_directory(self) -> Path:
        return self.data / "ledger"

    @property
    def log_directory(self) -> Path:
        return self.data / "log"

    def log_file(self, process: str) -> Path:
        return self.log_directory / f"{process.replace(' ', '-')}.log"

    def dev_lock_file(self, process: str) -> Path:
        """The lock that `./board dev` holds while it runs this process."""
        return self.data / "run" / f"dev-{process.replace(' ', '-')}"

    @property
    def public_key_file(self) -> Path:
        return self.data / "keys" / "public.pem"

    @property
    def private_key_files(self) -> dict[str, Path]:
        """The files of the keys that sign tokens and cookies, by the name of their environment variable. Only web gets them."""
        directory = self.public_key_file.parent
        return {"TOKEN_PRIVATE_KEY_FILE": directory / "private.pem", "DJANGO_SECRET_KEY_FILE": directory / "secret"}

    def web_port(self, service: Service) -> int:
        return self.port_base + service.port

    def health_port(self, service: Service) -> int:
        return self.web_port(service) + HEALTH_PORT_OFFSET

    def jobs_port(self, service: Service) -> int:
        return self.web_port(service) + JOBS_PORT_OFFSET

    def url(self, service: Service) -> str:
        return f"http://{HOST}:{self.web_port(service)}"

    def urls(self) -> dict[str, str]:
        return {service.name: self.url(service) for service in SERVICES.values()}

    def ports(self) -> dict[int, str]:
        """Every port that the board needs, with the name of the process that listens on it."""
        ports = {self.valkey_port: "valkey", self.control_port: "the control port"}
        for broker_id in self.broker_ids:
            ports[self.broker_port(broker_id)] = self.broker_name(broker_id)
            ports[self.controller_port(broker_id)] = f"the controller of {self.broker_name(broker_id)}"
            ports[self.metrics_port(broker_id)] = f"the metrics of {self.broker_name(broker_id)}"
        for service in SERVICES.values():
            ports[self.web_port(service)] = service.name
            ports[self.health_port(service)] = f"{service.name} worker"
            if service.jobs:
                ports[self.jobs_port(service)] = f"{service.name} jobs"
        return ports

    def service_metrics_ports(self) -> dict[str, int]:
        """The metrics port of each server, worker and jobs process. They are not in `ports`: the board starts without them."""
        ports: dict[str, int] = {}
        for service in SERVICES.values():
            ports |= {service.name: self.web_port(service), f"{service.name} worker": self.health_port(service)}
            if service.jobs:
                ports[f"{service.name} jobs"] = self.jobs_port(service)
        return {name: port + SERVICE_METRICS_OFFSET for name, port in ports.items()}

    def python_env(self) -> dict[str, str]:
        """The part of the services' environment that Python and the C library read when a process starts."""
        return inherited() | {
            "PYTHONUNBUFFERED": "1",
            "PYTHONBREAKPOINT": "0",  # Without a terminal, `breakpoint()` raises, which would turn events into dead letters.
            # Otherwise glibc keeps a heap per thread and never frees the memory of password hashing, which doubles memory use.
            "MALLOC_ARENA_MAX": "2",
            "MALLOC_MMAP_THRESHOLD_": str(1 << 20),
            # With a fixed mmap threshold, glibc returns free memory above 128 kB at once, and each long page faults it in again.
            "MALLOC_TRIM_THRESHOLD_": str(2 << 20),
        }

    def service_env(self, service: Service) -> dict[str, str]:
        """The environment of a service's processes: the same variables as in docker-compose.yml, and the control port's."""
        settings = {
            "KAFKA_BOOTSTRAP_SERVERS": self.bootstrap_servers,
            "VALKEY_URL": f"redis://{HOST}:{self.valkey_port}/0",
            "TOKEN_PUBLIC_KEY_FILE": str(self.public_key_file),
            "READING_CHECKS": "strict",  # A service that cannot learn who may read a board shows nothing.
            # Later commands must use the running board's URL, whatever their own environment has.
            "BOARD_PUBLIC_URL": self.public_url,
            KAFKA_CONFIG: self.client_file(service.name),
        }
        if self.secure:
            settings["VALKEY_PASSWORD_FILE"] = str(self.secrets.of(service.name) / VALKEY_PASSWORD_FILE)
        settings |= {f"{other.variable}_URL": self.url(other) for other in SERVICES.values()}
        if not self.external_broker and not (self.data / apache_kafka.FILE).exists():  # Only tinykraft can shorten long waits.
            settings["KAFKA_FETCH_WAIT_MS"] = str(CONSUMER_FETCH_WAIT_MS)
        if service.database:
            settings["DATABASE_URL"] = f"sqlite:///{quote(str(self.database_file(service)))}"
        if service.keys:
            settings |= {name: str(path) for name, path in self.private_key_files.items()}
            settings["BOARD_COMMAND"] = PROGRAM
            settings["BOARD_DATA_OPTION"] = data_option(self.data)  # For the commands that pages suggest.
            settings["BOARD_DATA"] = str(self.data)
            if replaying := [f"{other.group}={self.url(other)}" for other in SERVICES.values() if other.replays]:
                settings["BOARD_REPLAYING"] = ",".join(replaying)
            settings |= uploads_record.variables(self.data)
            settings["BOARD_CONTROL_URL"] = f"http://{HOST}:{self.control_port}"
            settings["BOARD_CONTROL_TOKEN_FILE"] = str(self.control_token_file)
            if first_location.copied_from(self.data, self.port_base) is not None:
                settings["BOARD_COOKIE_SUFFIX"] = str(self.port_base)  # Keeps a copy's cookies apart from its original's.
        # A board behind a proxy is public, so its console is for staff unless BOARD_CONSOLE opens it.
        console = {} if self.public_url or "BOARD_PROXY" in os.environ else {"BOARD_CONSOLE": "everybody"}
        return {**console, **self.python_env(), **settings}

    def manage(self, *arguments: str) -> tuple[str, ...]:
        return (sys.executable, "manage.py", *arguments)

    def manage_process(self, service: Service, name: str, *arguments: str, stage: int = 0, port: int = 0) -> ProcessSpec:
        """Describe a process that runs the service's manage.py. With a port, it is ready when /readyz responds there."""
        directory, env = self.service_directory(service), self.service_env(service)
        url = f"http://{HOST}:{port}/readyz" if port else None
        own_modules = WEB_MODULES if service.keys else ()
        shares = ("--settings", f"{service.package}.settings", *own_modules)
        # A service's HTTP server has the service's name. It needs no Kafka client, unless it serves the console.
        is_client = name != service.name or service.keys
        if port and env.get("BOARD_METRICS") != "off":
            env["BOARD_METRICS"] = f"{HOST}:{port + SERVICE_METRICS_OFFSET}"
        command = self.manage(*arguments)
        return ProcessSpec(name, command, directory, env, stage, port, url, forked=True, shares=shares, is_kafka_client=is_client)

    def service_directory(self, service: Service) -> Path:
        return service.directory

    def processes(self) -> list[ProcessSpec]:
        """All processes: first those that the services depend on, then the workers and the web processes."""
        brokers = [self._broker(broker_id) for broker_id in self.broker_ids]
        if self.low_memory:
            return [*brokers, self._valkey(), *map(self._all_in_one, SERVICES.values())]
        services = [spec for service in SERVICES.values() for spec in self._service(service)]
        return [*brokers, self._valkey(), *services, *(self._jobs(service) for service in SERVICES.values() if service.jobs)]

    def process_of(self, name: str) -> str:
        """Return the name of the process that does the work of `name`, such as `popular` for its worker in low-memory mode."""
        return next((spec.name for spec in self.processes() if any(part.name == name for part in spec.parts)), name)

    def drill(self, name: str, replicas: int, lock_descriptor: int) -> ProcessSpec:
        """Describe a drill that a web page has requested. It gets the environment of the shell of `./board up`."""
        command = (sys.executable, "-P", "-m", "board_cli", "drill", name, "--replicas", str(replicas), "--language", "en")
        options = ("--data", str(self.data), "--lock", str(lock_descriptor))
        env = dict(os.environ)
        return ProcessSpec("drill", (*command, *options), self.data, env, stage=0, port=0, descriptors=(lock_descriptor,))

    def _broker_settings(self, broker_id: int) -> dict[str, str]:
        """Return the settings that apply to both tinykraft and Apache Kafka."""
        name, port = self.broker_name(broker_id), self.broker_port(broker_id)
        membership = self.membership
        is_controller = broker_id in membership.controllers
        listeners = f"{PROTOCOL if self.secure else 'PLAINTEXT'}://{HOST}:{port}"
        if is_controller:
            listeners += f",CONTROLLER://{HOST}:{self.controller_port(broker_id)}"
        overrides = {
            "node.id": str(broker_id),
            "process.roles": "broker,controller" if is_controller else "broker",
            "listeners": listeners,
            "advertised.listeners": listeners,
            "controller.listener.names": "CONTROLLER",
            "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT",
            **self._quorum_settings(membership, broker_id),
            "log.dir": str(self.data / name),
            "group.initial.rebalance.delay.ms": "0",
            **CONSUMER_GROUP_SETTINGS,
            "share.coordinator.state.topic.num.partitions": str(SHARE_STATE_PARTITIONS),
            # Apache Kafka removes deleted segments only at this check, and `./board purge` waits for that.
            "log.retention.check.interval.ms": "10000",
        }
        if len(membership.controllers) >= BROKERS:
            replicas = str(BROKERS)
            overrides |= {"default.replication.factor": replicas, "offsets.topic.replication.factor": replicas}
            overrides["min.insync.replicas"] = str(MIN_ISR)
        if self.brokers == 1:
            # The default of all topics, including internal and existing ones. It stays when brokers are added (ADR 0146).
            overrides["log.flush.interval.messages"] = "1"
        if self.secure:
            overrides |= {"inter.broker.listener.name": PROTOCOL, **self.secrets.broker_settings((PROTOCOL, "CONTROLLER"))}
        return overrides

    def _quorum_settings(self, membership: Membership, broker_id: int) -> dict[str, str]:
        addresses = {node: f"{HOST}:{self.controller_port(node)}" for node in membership.controllers}
        # `quorum_port_base` is None for a static quorum, which lists its voters. So does a dynamic one whose ports have changed.
        if membership.quorum_port_base != self.port_base:
            return {"controller.quorum.voters": ",".join(f"{node}@{address}" for node, address in addresses.items())}
        settings = {"controller.quorum.bootstrap.servers": ",".join(addresses.values())}
        # Auto-join also gives a controller its vote back after it has lost its directory.
        if broker_id in addresses and broker_id != membership.removing:
            settings["controller.quorum.auto.join.enable"] = "true"
        return settings

    def _broker(self, broker_id: int) -> ProcessSpec:
        name, port = self.broker_name(broker_id), self.broker_port(broker_id)
        overrides = self._broker_settings(broker_id)
        kafka = apache_kafka.chosen(self.data)  # The Apache Kafka installation to which brokers were migrated, if any.
        if kafka is not None and broker_id in kafka.brokers:
            command = kafka.command(overrides, self.log_directory, [JAAS_OPTION] if self.secure else [])
            return ProcessSpec(name, command, self.data, inherited(), stage=0, port=port, kind="Apache Kafka")
        arguments = [argument for key, value in overrides.items() for argument in ("--override", f"{key}={value}")]
        env = inherited() | ({"KAFKA_OPTS": JAAS_OPTION} if self.secure else {})
        # Only tinykraft gets these long waits, because Apache Kafka cannot shorten them when there is activity.
        env |= {
            "KAFKA_METADATA_MAX_IDLE_INTERVAL_MS": str(NO_OP_INTERVAL_MS),
            "KAFKA_REPLICA_FETCH_WAIT_MAX_MS": str(FETCH_WAIT_MS),
        }
        if self.cluster_id_file.exists():
            env["CLUSTER_ID"] = self.cluster_id_file.read_text().strip()
        metrics = f"{HOST}:{self.metrics_port(broker_id)}"
        command = (tinykraft(), "start", "--metrics", metrics, "--short-waits", *arguments)
        url = f"http://{metrics}/metrics"
        return ProcessSpec(name, command, self.data, env, stage=0, port=port, metrics_url=url, shares=BROKER_MODULES)

    def _valkey(self) -> ProcessSpec:
        directory = self.data / "valkey"
        options = {
            "bind": HOST,
            "port": str(self.valkey_port),
            "dir": str(directory),
            "appendonly": "yes",
            "appendfsync": "everysec",
            "maxmemory": self.valkey_maxmemory,
            "maxmemory-policy": "noeviction",
            "save": "",
            "hz": "2",  # Housekeeping, such as removing expired keys, runs twice a second instead of ten times.
        }
        # This program is the fallback. The supervisor replaces it with the choice of `board_cli.startup.valkey_choice`.
        command = [valkey_server(), *([str(self.secrets.valkey_file)] if self.secure else [])]
        for name, value in options.items():
            command += [f"--{name}", value]
        return ProcessSpec("valkey", tuple(command), directory, inherited(), stage=0, port=self.valkey_port)

    def _service(self, service: Service) -> list[ProcessSpec]:
        name, web_port, port = service.name, self.web_port(service), self.health_port(service)
        worker = self.manage_process(service, f"{name} worker", "worker", "--health-port", str(port), stage=1, port=port)
        web = self.manage_process(service, name, "web", "--host", HOST, "--port", str(web_port), stage=2, port=web_port)
        return [replace(worker, liveness_port=port), web]

    def _jobs(self, service: Service) -> ProcessSpec:
        """Describe the process that runs Celery's worker and beat."""
        port = self.jobs_port(service)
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
