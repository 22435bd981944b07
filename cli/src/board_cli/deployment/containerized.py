"""The deployments of Docker Compose and Helm, as a command sees them from inside its container."""

import os
import socket
from pathlib import Path
from urllib.parse import urlsplit

from board_cli.deployment import uploads_record
from board_cli.deployment.containers import BROKERS_DIRECTORY, COMMANDS, COMPOSE_COMMANDS, ComposeLayout, DrillLayout
from board_cli.deployment.interface import Deployment
from board_cli.deployment.layout import Layout
from board_cli.errors import CliError
from board_cli.services import SERVICES, Service

COMPOSE_RESTORE = "docker compose run --rm -T restore - < FILE"
COMPOSE_REMEDIES = {
    "resolve host": "start PostgreSQL with: docker compose up --wait postgres",
    "is not empty": "restore into another project; to replace this one's data, follow Restore in docs/backups.md",
}
KUBERNETES_REMEDIES = {"is not empty": "restore into a new release that is installed with --set restoring=true"}


class ContainerDeployment(Deployment):
    """What both have in common: the environment describes the board, and its files are on volumes."""

    has_supervisor = False
    has_database_files = False
    records_bucket = False

    def layout(self, data: Path) -> Layout:
        return ComposeLayout(data)

    def drill_layout(self, layout: Layout) -> Layout:
        return DrillLayout.of(layout.data)

    def key_directories(self, layout: Layout) -> tuple[Path, Path]:
        public_key = Path(os.environ["TOKEN_PUBLIC_KEY_FILE"])
        private_key = Path(os.environ["TOKEN_PRIVATE_KEY_FILE"])
        return public_key.parent, private_key.parent

    def broker_directories(self, layout: Layout) -> list[Path]:
        return sorted(Path(BROKERS_DIRECTORY).glob("*"))

    def bucket(self, layout: Layout) -> str:
        return uploads_record.bucket_of_shell()

    def has_never_started(self, layout: Layout, service: Service) -> bool:
        return False

    def lacks_database(self, layout: Layout, service: Service) -> bool:
        return False

    def outlives_command(self, path: Path) -> bool:
        below_root = path.parents[:-1]  # The root is a mount point too, but it is deleted with the container.
        return any(os.path.ismount(parent) for parent in below_root)

    def import_command(self, export: Path | None) -> str:
        return self.piped_command("import - < FILE")

    def unreadable_backup_remedy(self) -> str:
        return f"use: {self.piped_command('restore - < FILE')}"

    def start_new_service(self) -> list[str]:
        return ["    docker compose up --build --wait"]


class ComposeDeployment(ContainerDeployment):
    can_mount_checkout = True
    database_remedies = COMPOSE_REMEDIES
    purge_leftovers = ("what errors have quoted in the containers' logs; docker compose up --force-recreate --wait",)

    def piped_command(self, arguments: str) -> str:
        if arguments.startswith("restore"):  # It has a container of its own, which may write the keys.
            return f"docker compose run --rm -T {arguments}"
        return f"docker compose run --rm -T board {arguments}"

    def start_after_restore(self) -> list[str]:
        return ["    docker compose up --wait"]

    def require_offered(self, command: str) -> None:
        if command == "reset":
            raise CliError(
                "under Docker Compose, `docker compose down --volumes` deletes all data, even a club's, without asking"
            )
        if command not in (*COMPOSE_COMMANDS, "brokers"):  # `brokers` refuses by itself, with one exception.
            raise CliError(
                f"{command} does not work under Docker Compose; these do: {', '.join(COMPOSE_COMMANDS)}. "
                "`docker compose ps`, `up` and `down` show, start and stop the containers, and it has `logs` and `restart` too"
            )

    def require_up(self, layout: Layout) -> None:
        """Docker resolves the names of running containers only."""
        for service in SERVICES.values():
            try:
                socket.getaddrinfo(urlsplit(layout.url(service)).hostname, None)
            except OSError:
                continue
            return
        raise CliError("the board is not running; start it with docker compose up --build --wait")

    def require_restorable(self, layout: Layout) -> None:
        if not all(os.access(directory, os.W_OK) for directory in self.key_directories(layout)):
            raise CliError(f"this container cannot write the keys; use: {COMPOSE_RESTORE}")


class HelmDeployment(ContainerDeployment):
    restores_keys = False  # They are in a Secret.
    shares_data_directory = False  # The pods of web may not have that volume.
    database_remedies = KUBERNETES_REMEDIES
    purge_leftovers = ("what errors have quoted in the pods' logs, and the volumes of brokers that were removed",)

    def __init__(self, release: str) -> None:
        self._release = release

    @property
    def purge_scheduler(self) -> str:
        return f"the CronJob {self._release}-purge"

    def piped_command(self, arguments: str) -> str:
        return f"kubectl exec -i deploy/{self._release}-commands -- board {arguments}"

    def start_after_restore(self) -> list[str]:
        return [f"    helm upgrade {self._release} CHART --reuse-values --set restoring=false --wait --timeout 1h"]

    def require_offered(self, command: str) -> None:
        if command not in COMMANDS:
            raise CliError(
                f"{command} does not work in Kubernetes; these do: {', '.join(COMMANDS)}. "
                "`kubectl get pods` shows the processes, and the value kafka.replicas sets the number of brokers"
            )
