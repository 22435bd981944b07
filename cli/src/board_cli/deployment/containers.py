"""Lets `./board` commands run in a container of Docker Compose or Helm, where the environment describes the board."""

import os
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path

from board_cli.deployment.board_config import KAFKA_CONFIG
from board_cli.deployment.layout import Layout
from board_cli.deployment.loopback import probe
from board_cli.deployment.membership import BROKERS, Membership, stored
from board_cli.deployment.process_spec import ProcessSpec
from board_cli.deployment.secret_paths import ADMIN
from board_cli.services import EXTRAS, SERVICES, Service

MARK = "BOARD_IN_COMPOSE"  # The variable that docker-compose.yml sets in the container that runs the commands.
KUBERNETES_MARK = "BOARD_IN_KUBERNETES"  # The variable that the Helm chart sets there, to the name of the release.
EXTRAS_VARIABLE = "BOARD_COMPOSE_EXTRAS"  # The variable in which docker-compose.yml passes on BOARD_EXTRAS.
SITE_TIMEOUT_SECONDS = 5.0
PASSWORDS = "/passwords"  # The database passwords, in a subdirectory for each service with a database.
# The secrets of the container's service or of the operator. In the container `secrets` it has a subdirectory for each of them.
SECRETS = "/secrets"
BROKERS_DIRECTORY = "/brokers"  # The brokers' data directories are mounted here, read-only.
# The commands that work in a container. The others need the supervisor or a checkout.
COMMANDS = (
    *("seed", "groups", "status", "verify", "republish", "load", "jobs", "backup", "restore", "purge", "move-uploads", "import"),
    *("token", "staff", "suspend", "signup", "invite", "setup-link", "reset-link", "delete-account", "export"),
)
COMPOSE_COMMANDS = (*COMMANDS, "drill", "manage")
BROKER_PORT, WORKER_PORT, POSTGRES_PORT = 19092, 8010, 5432  # The ports on the network of a Compose project.
SPARE_BROKER = BROKERS + 1  # The id of the broker that a drill can add under Compose.


@dataclass(frozen=True)
class ComposeLayout(Layout):
    """A layout whose addresses and settings come from the container's environment."""

    def url(self, service: Service) -> str:
        return os.environ[f"{service.variable}_URL"]

    @cached_property
    def services_off(self) -> tuple[str, ...]:
        """Web is asked first, because `docker compose run` may have other variables than `up` had."""
        try:
            site = probe(f"{self.url(SERVICES['web'])}/v1/site", SITE_TIMEOUT_SECONDS).json()
            return tuple(site["services_off"])
        except (OSError, KeyError):  # The exceptions of requests derive from OSError.
            return EXTRAS if os.environ.get(EXTRAS_VARIABLE) == "0" else ()

    def client_file(self, user: str = ADMIN) -> str:
        return os.environ.get(KAFKA_CONFIG, "")

    def service_env(self, service: Service) -> dict[str, str]:
        from board_cli.deployment import address  # noqa: PLC0415 - it needs requests, and --help runs before anything is installed

        # Ask the running web service for its public URL, because this container may have been started without that variable.
        links = address.variables_of(self.url(service)) if service.keys else {}  # Only the web service has `keys`.
        env = {**os.environ, **database_env(service), **links}
        if url := os.environ.get(f"{service.variable}_DATABASE_URL"):
            env["DATABASE_URL"] = url
        # The password file is written at the first start. A restore runs before that, and does not need Valkey.
        if not os.path.exists(env.get("VALKEY_PASSWORD_FILE", "")):
            env.pop("VALKEY_PASSWORD_FILE", None)
        return env


@dataclass(frozen=True)
class DrillLayout(ComposeLayout):
    """A board under Compose as a drill (failure experiment) sees it. Unlike other commands, a drill knows each broker."""

    @classmethod
    def of(cls, data: Path) -> "DrillLayout":
        return cls(data, external_broker=os.environ["KAFKA_BOOTSTRAP_SERVERS"])

    @property
    def membership(self) -> Membership:
        return stored(self.data) or Membership.initial(BROKERS)

    def broker_address(self, broker_id: int) -> str:
        return f"{self.broker_name(broker_id)}:{BROKER_PORT}"

    def broker_directory(self, broker_id: int) -> Path:
        volume = Path(BROKERS_DIRECTORY, self.broker_name(broker_id))
        # A removed broker's directory is deleted, which a mount point cannot be.
        return volume / "log" if broker_id == SPARE_BROKER else volume

    @property
    def control_host(self) -> str:
        return "drills"

    @property
    def offered_file(self) -> Path:
        """The names of the drills that this board can run. It exists only where drills are on."""
        return self.paths.drill_directory / "offered"

    def processes(self) -> list[ProcessSpec]:
        """Docker starts the processes, so there are none for a command to start or restart."""
        return []


def helm_release() -> str:
    """Return the name of the Helm release that this process belongs to, or an empty string outside Kubernetes."""
    return os.environ.get(KUBERNETES_MARK, "")


def database_env(service: Service) -> dict[str, str]:
    """Return the variables with which a service reaches its database. libpq finds the password in PGPASSFILE."""
    name = service.name
    variables = {"DATABASE_URL": f"postgresql://{name}@postgres:5432/{name}", "PGPASSFILE": f"{PASSWORDS}/{name}/pgpass"}
    return variables if service.database else {}
