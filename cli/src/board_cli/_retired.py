"""Released names that this package itself does not use. `_aliases` keeps them at their former paths."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from board_cli.deployment.containerized import ComposeDeployment, ContainerDeployment
from board_cli.deployment.current import deployment
from board_cli.deployment.layout import Layout
from board_cli.services import ROOT
from board_cli.supervisor.health import Condition
from board_cli.upkeep.purging.task import drop_waiting_tasks

VIEW_TYPES = ("article.viewed",)  # `verify` follows `popular.scoring.COUNTS`.
INTERVAL_SECONDS = 1.0  # `groups` pauses between polls for as long as `Watch.pause_seconds` says.
ROLES_FILE = ROOT / "deploy/compose/roles.yml"
ACCEPT_SECONDS, SILENCE_SECONDS = 5.0, 3600.0  # The timeouts for a purge's step that ran in a worker.
# The health texts of `./board status` begin with these words.
MAIL_WAITS = Condition.MAIL_WAITS.value
NEEDS_REPAIR = Condition.NEEDS_REPAIR.value
NOT_READY = Condition.NOT_READY.value
NOTED = f"{Condition.NOTED.value} "
REFUSES_VISITORS = Condition.REFUSES_VISITORS.value


def is_inside() -> bool:
    return isinstance(deployment(), ContainerDeployment)


def piped_command(arguments: str) -> str:
    return _container_deployment().piped_command(arguments)


def require_up(layout: Layout) -> None:
    _container_deployment().require_up(layout)


def require_offered(command: str) -> None:
    deployment().require_offered(command)


def layout_of(data: Path) -> Layout:
    return deployment().layout(data)


def key_directories(layout: Layout) -> tuple[Path, Path]:
    return deployment().key_directories(layout)


def broker_directories(layout: Layout) -> list[Path]:
    return deployment().broker_directories(layout)


def bucket_of(layout: Layout) -> str:
    return deployment().bucket(layout)


def _container_deployment() -> ContainerDeployment:
    """Outside a container, the functions that use this assume Docker Compose."""
    current = deployment()
    return current if isinstance(current, ContainerDeployment) else ComposeDeployment()


@contextmanager
def completing_waiting_tasks(layout: Layout) -> Iterator[None]:
    """Call `drop_waiting_tasks` after the block, unless it raises."""
    yield
    drop_waiting_tasks(layout)
