"""The checks before a board starts: data directory, disk space, brokers and ports. Each raises CliError with a remedy."""

import shutil
import socket
import tempfile
from collections.abc import Callable

from tinykraft_wire.client.port_check import check_unused

from board_cli.deployment import apache_kafka, first_location, membership, privacy
from board_cli.deployment.layout import Layout
from board_cli.deployment.membership import BROKERS
from board_cli.deployment.ports import HOST, PORT_BASE
from board_cli.errors import CliError
from board_cli.installation import PROGRAM
from board_cli.services import SERVICES

# Has the id of the cluster to which the data belongs. `layout.paths.cluster_id_file` has the id for formatting new brokers.
CLUSTER_FILE = "cluster-id"
FREE_BYTES_MIN = 64 * 1024 * 1024
DISK_HAS = "lost+found"  # The only entry of a newly formatted disk; a directory with just this counts as empty.


def check_data_directory(layout: Layout) -> None:
    """Check that the data directory is new, empty or a board's, and is writable with enough space. Make it private."""
    try:
        layout.data.mkdir(parents=True, exist_ok=True)
        check_restore_finished(layout)
        _check_owner(layout)
        privacy.restrict(layout.data)
        free_bytes = shutil.disk_usage(layout.data).free
        layout.paths.log_directory.mkdir(mode=0o700, exist_ok=True)
        with tempfile.NamedTemporaryFile(dir=layout.paths.log_directory, prefix=".probe-"):  # Proves that writing works.
            pass
    except OSError as error:
        raise CliError(
            f"the data directory {layout.data} cannot be used: {error.strerror}; fix that, or choose another with --data DIR"
        ) from error
    if free_bytes < FREE_BYTES_MIN:
        raise CliError(
            f"the disk of {layout.data} has {free_bytes // 2**20} MiB free, at least {FREE_BYTES_MIN // 2**20} MiB are needed; "
            "free some, or choose another place with --data DIR"
        )


def check_privacy(layout: Layout, say: Callable[[str], None]) -> None:
    """Refuse a public board that `check_data_directory` could not make private. A local one, as on a Windows drive, is warned."""
    if not (exposed := privacy.exposed(layout.data)):
        return
    problem = (
        f"other users of this machine can read {exposed[0]}, and the board cannot change that; "
        "use a directory of its own that this user owns, on a file system with Unix permissions"
    )
    if layout.public_url:
        raise CliError(problem)
    say(f"warning: {problem}")


def check_restore_finished(layout: Layout) -> None:
    if layout.paths.restore_marker.exists():
        raise CliError(f"the restore into {layout.data} has not finished; if it was interrupted, run it again")


def _check_owner(layout: Layout) -> None:
    """Check that the directory has the cluster id of a board, or only the files that a board creates before its first start."""
    if (layout.data / CLUSTER_FILE).is_file():
        return
    paths = layout.paths
    directories = {paths.state_file.parent, paths.drill_directory, paths.log_directory, paths.ledger_directory}
    directories |= {paths.public_key_file.parent, layout.secrets.root, layout.data / "notes"}
    # Other commands (simulate, pictures, the lessons' second board) may have created directories before the first ./board up.
    names = "valkey", "simulation", "pictures", "lessons", "uploads", DISK_HAS, *(service.name for service in SERVICES.values())
    directories |= {layout.data / name for name in names}
    for brokers in (1, BROKERS):  # A board begins with one broker or with three, and their directories are named differently.
        variant = Layout(layout.data, brokers=brokers)
        directories |= {layout.data / variant.broker_name(broker_id) for broker_id in variant.broker_ids}
    files = (paths.cluster_id_file, paths.republish_marker, layout.data / membership.FILE, layout.data / f"{CLUSTER_FILE}.tmp")
    for path in sorted(layout.data.iterdir()):
        if path not in files and not (path in directories and path.is_dir()):
            raise CliError(
                f"the directory {layout.data} is not empty and not a board's: it holds {path.name}; nothing was changed there. "
                "Choose an empty or a new one with --data DIR"
            )


def check_brokers(layout: Layout) -> None:
    """Check that the directory is for the requested number of brokers, because a restart cannot change the quorum."""
    if layout.external_broker:
        _check_no_copy(layout)
        return
    for count in (1, BROKERS):  # The name of the first broker's directory shows with how many brokers the board began.
        first_directory = layout.data / Layout(layout.data, brokers=count).broker_name(1)
        if count != layout.brokers and first_directory.is_dir():
            raise CliError(
                f"the data in {layout.data} is of a board with {count} broker{'s' * (count > 1)}; run it as such with "
                f"{PROGRAM} up --brokers {count}, or begin another board with --data DIR (nothing is taken over or removed)"
            )


def _check_no_copy(layout: Layout) -> None:
    """Refuse a copied data directory: on an external cluster it would join the original's groups and write to its topics."""
    original = first_location.copied_from(layout.data, layout.port_base)
    if original is not None:
        raise CliError(
            f"{layout.data} is a copy of {original}, and both would use the same topics and groups at {layout.external_broker}. "
            f"If the original no longer runs, or this broker is a copy as well, remove {layout.data / first_location.FILE}"
        )


def check_apache_kafka(layout: Layout) -> None:
    """If the board's brokers were switched from tinykraft to Apache Kafka, check that Kafka's installation still exists."""
    kafka = apache_kafka.chosen(layout.data)
    if kafka is not None:
        kafka.check(layout.data)


def check_ports(layout: Layout) -> None:
    for port, owner in sorted(layout.ports().items()):
        if problem := port_problem(port):
            other_base = PORT_BASE + 10000 if layout.port_base == PORT_BASE else PORT_BASE
            raise CliError(
                f"{owner} needs port {port}, which is not available: {problem}; "
                f"stop the process that uses it, or choose other ports: {PROGRAM} up --port-base {other_base}"
            )


def port_problem(port: int) -> str:
    """Return why nothing can listen on this port, or an empty string if it is free."""
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            check_unused(socket.AF_INET, HOST, port)
            probe.bind((HOST, port))
        except OSError as error:
            return str(error.strerror)
        except OverflowError:
            return "it is above 65535"
    return ""
