"""Creates the cluster's id, the token keys and the tables in the data directory, and prepares recovery. All is idempotent.

It also checks whether the stores still agree after that recovery.
"""

import base64
import tempfile
import time
import uuid

from board_cli.deployment.layout import Layout
from board_cli.deployment.membership import BROKERS
from board_cli.errors import CliError
from board_cli.files import write_atomically
from board_cli.running.processes.activity import wait_for_exit
from board_cli.running.processes.child import LOG_TAIL_LINES
from board_cli.running.processes.launching import Fork, launch
from board_cli.running.startup.steps import STEP_TIMEOUT_SECONDS, Check
from board_cli.services import SERVICES, Service

MANAGE_TIMEOUT_SECONDS = 120  # It counts only idle time, because migrating a large table takes longer.
LOG_CHECK_SECONDS = 30  # The board is down meanwhile, and its workers make the same check once they run.


def name_cluster(layout: Layout) -> None:
    """Choose the id of a cluster of several brokers, once: before the first of them formats its directory."""
    if len(layout.broker_ids) > 1 and not layout.paths.cluster_id_file.exists():
        cluster_id = base64.urlsafe_b64encode(uuid.uuid4().bytes).decode().rstrip("=")
        write_atomically(layout.paths.cluster_id_file, cluster_id + "\n")


def prepare_recovery(layout: Layout) -> None:
    """Let the brokers start on damaged files. None of them may be running."""
    # Without these two files a broker checks every batch, and cuts a log at the damage, which the services then report.
    if layout.low_memory and len(layout.broker_ids) < BROKERS:  # A large server's log may be too long for that.
        for directory in map(layout.broker_directory, layout.broker_ids):
            (directory / ".kafka_cleanshutdown").unlink(missing_ok=True)
            (directory / "recovery-point-offset-checkpoint").unlink(missing_ok=True)


def make_keys(layout: Layout, check: Check, fork: Fork | None = None) -> None:
    """Create missing keys for signing and verifying tokens."""
    if all(path.exists() for path in (layout.paths.public_key_file, *layout.paths.private_key_files.values())):
        return
    for service in SERVICES.values():
        if service.keys:
            layout.paths.public_key_file.parent.mkdir(mode=0o700, exist_ok=True)
            _manage(layout, service, check, fork, "keys")


def migrate(layout: Layout, service: Service, check: Check, fork: Fork | None = None) -> None:
    (layout.data / service.name).mkdir(parents=True, exist_ok=True)
    _manage(layout, service, check, fork, "migrate", "--no-input", "--verbosity", "0")


def log_problem(layout: Layout, service: Service, check: Check, fork: Fork | None = None) -> str | None:
    """Return how the service's database and the Kafka log disagree, with the remedy, or None. The brokers must be running.

    Raises CliError if the check has no result, as when Kafka is slow.
    """
    deadline = time.monotonic() + LOG_CHECK_SECONDS

    def check_in_time() -> None:
        check()
        if time.monotonic() > deadline:
            raise CliError(f"it took more than {LOG_CHECK_SECONDS} s")

    try:
        _manage(layout, service, check_in_time, fork, "republish", "--check")
    except CliError as error:
        _, prefix, message = str(error).rpartition("CommandError: ")  # Without that prefix, this is the whole message.
        if not prefix or message.startswith("the log cannot be read"):
            raise CliError(message) from error
        return message
    return None


def _manage(layout: Layout, service: Service, check: Check, fork: Fork | None, *arguments: str) -> None:
    """Run a service's manage.py. Raises CliError if it fails or times out."""
    what = f"manage.py {arguments[0]} of {service.name}"
    with tempfile.TemporaryFile() as output:
        process = launch(layout.manage_process(service, what, *arguments), output, fork)
        try:
            if not wait_for_exit(process, MANAGE_TIMEOUT_SECONDS, check, STEP_TIMEOUT_SECONDS):
                raise CliError(f"{what} has made no progress for {MANAGE_TIMEOUT_SECONDS} s")
        finally:
            if process.poll() is None:
                process.kill()
                process.wait()
        if process.returncode != 0:
            output.seek(0)
            lines = output.read().decode(errors="replace").strip().splitlines()
            raise CliError("\n    ".join([f"{what} failed:", *lines[-LOG_TAIL_LINES:]]))
