"""Lets `./board` commands run in a container of Docker Compose or Helm, where the environment describes the board."""

import os
import socket
from dataclasses import dataclass
from urllib.parse import urlsplit

from board_cli.deployment.layout import KAFKA_CONFIG, Layout
from board_cli.deployment.secret_paths import ADMIN
from board_cli.errors import CliError
from board_cli.services import SERVICES, Service

MARK = "BOARD_IN_COMPOSE"  # The variable that docker-compose.yml sets in the container that runs the commands.
KUBERNETES_MARK = "BOARD_IN_KUBERNETES"  # The variable that the Helm chart sets there, to the name of the release.
PASSWORDS = "/passwords"  # The database passwords, in a subdirectory for each service with a database.
# The secrets of the container's service or of the operator. In the container `secrets` it has a subdirectory for each of them.
SECRETS = "/secrets"
BROKERS_DIRECTORY = "/brokers"  # The brokers' data directories are mounted here, read-only.
# The commands that work in a container. The others need the supervisor or a checkout.
COMMANDS = (
    *("seed", "groups", "status", "verify", "republish", "load", "jobs", "backup", "restore", "purge", "move-uploads"),
    *("token", "staff", "suspend", "signup", "invite", "setup-link", "reset-link", "delete-account"),
)


@dataclass(frozen=True)
class ComposeLayout(Layout):
    """A layout whose addresses and settings come from the container's environment."""

    def url(self, service: Service) -> str:
        return os.environ[f"{service.variable}_URL"]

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


def is_inside() -> bool:
    return bool(os.environ.get(MARK) or helm_release())


def helm_release() -> str:
    """Return the name of the Helm release that this process belongs to, or an empty string outside Kubernetes."""
    return os.environ.get(KUBERNETES_MARK, "")


def piped_command(arguments: str) -> str:
    """Return how an operator runs a command that pipes an archive, such as `backup - > FILE`."""
    if release := helm_release():
        return f"kubectl exec -i deploy/{release}-commands -- board {arguments}"
    # Under Compose, `restore` has a container of its own, which may write the keys.
    return f"docker compose run --rm -T {'' if arguments.startswith('restore') else 'board '}{arguments}"


def database_env(service: Service) -> dict[str, str]:
    """Return the variables with which a service reaches its database. libpq finds the password in PGPASSFILE."""
    name = service.name
    variables = {"DATABASE_URL": f"postgresql://{name}@postgres:5432/{name}", "PGPASSFILE": f"{PASSWORDS}/{name}/pgpass"}
    return variables if service.database else {}


def require_offered(command: str) -> None:
    """Raises CliError if this process runs in a container, and the command cannot work there."""
    if helm_release() and command not in COMMANDS:
        raise CliError(
            f"{command} does not work in Kubernetes; these do: {', '.join(COMMANDS)}. "
            "`kubectl get pods` shows the processes, and the value kafka.replicas sets the number of brokers"
        )
    if is_inside() and command == "brokers":
        raise CliError(
            "brokers does not work under Docker Compose, where docker-compose.yml fixes the three brokers; "
            "`docker compose ps` shows them. A board of ./board up can add and remove brokers"
        )
    if is_inside() and command not in COMMANDS:
        raise CliError(
            f"{command} does not work under Docker Compose; these do: {', '.join(COMMANDS)}. "
            "`docker compose ps`, `up` and `down` show, start and stop the containers"
        )


def require_up(layout: Layout) -> None:
    """Raises CliError if no service runs: Docker resolves the names of running containers only."""
    if helm_release():
        return  # The name of a Service resolves whether it has pods or not.
    for service in SERVICES.values():
        try:
            socket.getaddrinfo(urlsplit(layout.url(service)).hostname, None)
        except OSError:
            continue
        return
    raise CliError("the board is not running; start it with docker compose up --build --wait")
