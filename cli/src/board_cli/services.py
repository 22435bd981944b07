"""The list of services: every directory of services/ whose pyproject.toml has a table `[tool.board]`.

`./board up`, the tests, the checks and docker-compose.yml all use it, so that a new service only needs a new directory.
Without a checkout, the services are those that are installed. Imports only the standard library: `./board --help` needs it.
The import succeeds despite an invalid manifest, so that `./board down` still works. `board_cli.manifests` reports the mistake.
"""

import itertools
import sys
import tomllib
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from board_cli.errors import CliError

PACKAGE = Path(__file__).resolve().parent
ROOT = PACKAGE.parent.parent.parent  # The checkout; it means nothing unless IN_CHECKOUT.
IN_CHECKOUT = PACKAGE == ROOT / "cli/src/board_cli"
DIRECTORY = ROOT / "services"
# The manifests that wheels carry, below a directory of `sys.path`; setup.py puts them there, each beside its manage.py.
INSTALLED = "board_services/*/service.toml"
# Ports are offsets from the port base (8000 by default). A service also takes those 10 and 20 above its own; Valkey has 6.
# USER_PORTS are reserved for services that users add. New built-in services get their ports from 60 to 69.
USER_PORTS: tuple[int, ...] = (8, 9, *range(30, 40))
PORTS = tuple(sorted((0, 1, 2, 3, 4, 5, 7, *range(60, 70), *USER_PORTS)))
# Under Docker Compose, BOARD_EXTRAS=0 turns these services off. Each has a consumer group of the same name.
EXTRAS = ("search", "notification")
ADVICE = "8, 9 and 30 to 39 are reserved for your own services"


class BadManifest(CliError):
    """An invalid `[tool.board]`; the message names the file, the field and the allowed values."""


@dataclass(frozen=True)
class Service:
    name: str  # Also the name of its directory, process, container and database.
    package: str  # The Python package, whose `settings` are Django's.
    description: str
    port: int  # The distance of its port from the port base; with the default base, 1 is port 8001.
    database: bool = False
    jobs: bool = False  # Whether it has periodic jobs.
    keys: bool = False  # Whether it creates the key pair for signing tokens; only this service can read the private key.
    topics: tuple[str, ...] = ()  # The topics to which it publishes.
    group: str | None = None  # Its consumer group, which reads the board's events. Such a service has `manage.py rebuild`.
    directory: Path = field(default=Path(), compare=False)  # Where its manage.py is.
    # The topics that its group reads; None means all. A secured board's ACLs allow no others.
    reads: tuple[str, ...] | None = None
    writes: tuple[str, ...] = ()  # Topics of other services to which it publishes too.
    tasks: bool = False  # Whether its worker runs Celery tasks.
    fallback_port: int | None = None  # Where a built-in service moves if a user's older service already has its `port`.
    replays: bool = False  # Whether the console may send dead letters to its /v1/replays. Web knows the built-in ones.
    routes: tuple[str, ...] = ()  # Its public paths at the board's own address; `board_cli.manifests` checks them.

    @property
    def is_built_in(self) -> bool:
        """Whether it is part of the board, and not a service that a user has added."""
        return self.port not in USER_PORTS

    @property
    def consumed(self) -> tuple[str, ...]:
        """The topics that its consumer group reads."""
        return TOPICS if self.reads is None else self.reads

    @property
    def jobs_topic(self) -> str:
        """The name of its Celery queue. Without Kafka's share groups (KIP-932), the queue is a plain topic of this name."""
        return f"{self.name}-jobs"

    @property
    def has_queue(self) -> bool:
        return self.jobs or self.tasks

    @property
    def variable(self) -> str:
        """The prefix of its environment variables."""
        return self.name.upper().replace("-", "_")


def load(directory: Path) -> dict[str, Service]:
    """Return a checkout's services by name, ordered by port. Raises BadManifest for an invalid manifest or a shared port."""
    return _by_port(sorted(directory.glob("*/pyproject.toml")))


def installed() -> dict[str, Service]:
    """Like `load`, for the installed services. Of two with one name, the first on `sys.path` counts, as for a module."""
    return _by_port(_installed_manifests())


def declared() -> dict[str, Service]:
    """Like `load`, for the services of this board, whether it is a checkout or installed."""
    return _by_port(_manifests())


def _manifests() -> list[Path]:
    return sorted(DIRECTORY.glob("*/pyproject.toml")) if IN_CHECKOUT else _installed_manifests()


def _installed_manifests() -> list[Path]:
    by_name = {path.parent.name: path for entry in reversed(sys.path) for path in Path(entry).absolute().glob(INSTALLED)}
    return list(by_name.values())


def _readable() -> dict[str, Service]:
    """Like `declared`, but leave out a service whose manifest is invalid, and accept a shared port."""
    declarations = []
    for path in _manifests():
        with suppress(BadManifest):
            declarations.append(read(path))
    return {service.name: service for service in _in_port_order(declarations)}


def _in_port_order(declarations: list[Service]) -> list[Service]:
    return sorted((_moved_if_taken(service, declarations) for service in declarations), key=lambda service: service.port)


def _by_port(manifests: Iterable[Path]) -> dict[str, Service]:
    services = _in_port_order(list(map(read, manifests)))
    for first, second in itertools.pairwise(services):
        if first.port == second.port:
            free = ", ".join(str(port) for port in USER_PORTS if port not in {service.port for service in services})
            raise BadManifest(f"services {first.name} and {second.name} both have port = {first.port}; free are {free}")
    return {service.name: service for service in services}


def _moved_if_taken(service: Service, services: list[Service]) -> Service:
    """Move the service to its fallback port if a service that cannot move (it has no fallback) declares the same port."""
    is_taken = any(other.port == service.port and other.fallback_port is None for other in services)
    return replace(service, port=service.fallback_port) if service.fallback_port is not None and is_taken else service


def read(path: Path) -> Service:
    """Read a service's pyproject.toml, or its copy in a wheel, which also names the package. Raises BadManifest."""
    try:
        manifest = tomllib.loads(path.read_text("utf-8"))
    except (OSError, ValueError) as error:
        raise BadManifest(f"{path} cannot be read as TOML: {error}") from error
    table: dict[str, Any] = manifest.get("tool", {}).get("board", {})
    types = {"port": int, "database": bool, "jobs": bool, "tasks": bool, "keys": bool, "group": str}
    types |= dict.fromkeys(("topics", "reads", "writes", "routes"), list) | {"fallback_port": int, "replays": bool}
    for key, value in table.items():
        if type(value) is not types.get(key):
            raise BadManifest(f"{path}: [tool.board] {key} = {value!r} is not allowed; fields are {', '.join(types)}")
    if table.get("port") not in PORTS or table.get("fallback_port", 0) not in PORTS:
        raise BadManifest(f"{path}: [tool.board] needs a port, one of {', '.join(map(str, PORTS))}; {ADVICE}")
    source_packages = [settings.parent.name for settings in path.parent.glob("src/*/settings.py")]
    packages = [manifest["package"]] if "package" in manifest else source_packages
    if len(packages) != 1:
        raise BadManifest(f"{path.parent}: there must be one package with settings, src/PACKAGE/settings.py")
    table |= {key: tuple(value) for key, value in table.items() if isinstance(value, list)}
    description = manifest.get("project", {}).get("description", "")
    return Service(path.parent.name, packages[0], description, directory=path.parent, **table)


SERVICES = _readable()
TOPICS = tuple(topic for service in SERVICES.values() for topic in service.topics)
GROUPS = tuple(service.group for service in SERVICES.values() if service.group)
# The groups whose data the pages show. A user's own group may be stopped or broken, so only a purge waits for that.
BUILT_IN_GROUPS = tuple(service.group for service in SERVICES.values() if service.group and service.is_built_in)


def dead_letter_topics() -> list[str]:
    return [f"{topic}.{group}.dlt" for topic in TOPICS for group in GROUPS]
