"""The interface through which commands learn what depends on where the board runs: `./board up`, Docker Compose or Helm.

`current.deployment()` returns the implementation for this process. A command asks for the thing that it needs, and never
which implementation it has.
"""

from abc import ABC, abstractmethod
from collections.abc import Mapping
from pathlib import Path

from board_cli.deployment.layout import Layout
from board_cli.services import Service


class Deployment(ABC):
    """One way of running a board. A `Layout` has the paths and addresses of a particular board."""

    # Whether the supervisor of `./board up` runs the processes. Otherwise a container engine does.
    has_supervisor: bool
    # Whether the databases are SQLite files in the data directory. Otherwise they are on a PostgreSQL server.
    has_database_files: bool
    # Whether the data directory records where the uploads are. Otherwise only BOARD_UPLOADS says it.
    records_bucket: bool
    # Whether a restore writes the signing keys. Otherwise only the operator can replace them.
    restores_keys: bool = True
    # Whether web can read the data directory, in which commands leave notes for it.
    shares_data_directory: bool = True
    # Whether the user can mount a checkout into this command's container.
    can_mount_checkout: bool = False
    # The advice for a database's error, by a phrase of its message.
    database_remedies: Mapping[str, str] = {}
    # The places that a purge cannot erase, as lines for the operator.
    purge_leftovers: tuple[str, ...] = ()

    @abstractmethod
    def layout(self, data: Path) -> Layout:
        """Return a layout that is enough to reach the databases, whether the board runs or not."""

    @abstractmethod
    def drill_layout(self, layout: Layout) -> Layout:
        """Return the layout of the same board for a drill (failure experiment), which must know each broker."""

    @abstractmethod
    def key_directories(self, layout: Layout) -> tuple[Path, Path]:
        """Return the directories of the public token key and of all other keys."""

    @abstractmethod
    def broker_directories(self, layout: Layout) -> list[Path]:
        """Return the brokers' data directories, or none for an external cluster."""

    @abstractmethod
    def bucket(self, layout: Layout) -> str:
        """Return the URL of the S3 bucket that has the uploads, or an empty string if they are in the data directory."""

    @abstractmethod
    def has_never_started(self, layout: Layout, service: Service) -> bool:
        """Whether the service is known to have no database yet."""

    @abstractmethod
    def lacks_database(self, layout: Layout, service: Service) -> bool:
        """Whether the service's database file is missing. A database server reports a missing database itself."""

    @abstractmethod
    def outlives_command(self, path: Path) -> bool:
        """Whether a file that is written at this absolute path is still there after the command has ended."""

    @abstractmethod
    def piped_command(self, arguments: str) -> str:
        """Return how an operator runs a command that pipes an archive, such as `backup - > FILE`."""

    @abstractmethod
    def import_command(self, export: Path | None) -> str:
        """Return the command that imports an export into another site. `export` is None if it went to standard output."""

    @abstractmethod
    def unreadable_backup_remedy(self) -> str:
        """Return the advice for a backup file that `restore` cannot open."""

    @abstractmethod
    def start_after_restore(self) -> list[str]:
        """Return the lines that tell how to start a restored board."""

    @abstractmethod
    def start_new_service(self) -> list[str]:
        """Return the lines that tell how to start a service that `new-service` has written."""

    @property
    def purge_scheduler(self) -> str | None:
        """What starts the purges, or None if the board follows a schedule of its own."""
        return None

    # The following hooks do nothing unless a deployment needs them.

    def require_offered(self, command: str) -> None:
        """Raises CliError if the command cannot work here."""
        return

    def require_up(self, layout: Layout) -> None:
        """Raises CliError if the container engine is known to run no service."""
        return

    def require_restorable(self, layout: Layout) -> None:
        """Raises CliError if this process lacks the access that a restore needs."""
        return

    def prepare_database(self, layout: Layout, service: Service) -> None:
        """Create the place into which a restore loads the service's rows."""
        return

    def record_restore(self, layout: Layout, bucket: str) -> None:
        """Store what a restored board must remember. `bucket` is empty if its uploads are in the data directory."""
        return
