"""`python -m board_cli.kubernetes STEP`: the steps of an install and an upgrade (ADR 0091). Each can be repeated."""

import argparse
import os
import subprocess
import sys

from tinykraft_wire.client.process_exit import guard_against_crash_at_exit

from board_cli import manifests
from board_cli.deployment.containers import helm_release
from board_cli.deployment.layout import Layout
from board_cli.deployment.membership import BROKERS
from board_cli.deployment.state import require_running
from board_cli.errors import CliError
from board_cli.installation import default_data
from board_cli.kubernetes import brokers, smoke_test
from board_cli.kubernetes.waiting import say, wait_for_services
from board_cli.running.clients import queues
from board_cli.running.startup import prepare
from board_cli.running.startup.preconditions import check_restore_finished
from board_cli.services import SERVICES
from board_cli.upkeep.republishing import repair


def setup(layout: Layout, options: argparse.Namespace) -> None:
    """Migrate the databases and create the topics; new pods wait for both. `options.brokers` is 0 for an external cluster."""
    _check_external_valkey(layout)
    for service in SERVICES.values():
        if service.database:
            say(f"migrating {service.name}")
            # There is no timeout, because migrating a large table can take very long.
            command = layout.manage("migrate", "--no-input")
            if subprocess.run(command, cwd=service.directory, env=layout.service_env(service), check=False).returncode != 0:
                raise CliError(f"the database of {service.name} was not migrated; the cause is above")
    if options.brokers:
        brokers.wait_until_alive(layout, BROKERS)  # Three brokers are enough for the topics' replicas, even if more will come.
    _create_topics(layout, options)


def before_upgrade(layout: Layout, options: argparse.Namespace) -> None:
    """Move the replicas off the brokers that the upgrade will stop. If this step fails, Helm changes nothing."""
    check_restore_finished(layout)
    # Manifests applied with kubectl give this step no VALKEY_URL, as its Secret may not exist yet. `setup` then checks Valkey.
    if "VALKEY_URL" in os.environ:
        _check_external_valkey(layout)
    if options.brokers:
        brokers.empty_surplus(layout, options.brokers, options.throttle)


def after_upgrade(layout: Layout, options: argparse.Namespace) -> None:
    """Finish a change of the number of brokers. After a restore, republish the databases and rebuild the projections."""
    # This is checked again, because kubectl, unlike Helm, applies an upgrade even if `before_upgrade` has failed.
    check_restore_finished(layout)
    if options.brokers:
        brokers.finish_scaling(layout, options.brokers, options.throttle)
    # Repeated from `setup`: Helm does not wait for that Job, and would report success even if adding partitions had failed.
    _create_topics(layout, options)
    if layout.paths.republish_marker.exists():  # A restore leaves this file.
        wait_for_services(layout)
        repair(layout, say)  # Sends the databases' content to Kafka again, and rebuilds the read models (projections).
        layout.paths.republish_marker.unlink()


def _check_external_valkey(layout: Layout) -> None:
    """Check an external Valkey's settings. The chart's own Valkey is skipped: it is set up correctly, and may be starting."""
    service = SERVICES["article"]  # Any service would do, because all use the same Valkey.
    env = layout.service_env(service)
    if env["VALKEY_URL"].endswith(f"@{helm_release()}-valkey:6379/0"):
        return
    if subprocess.run(layout.manage("check_valkey"), cwd=service.directory, env=env, check=False).returncode != 0:
        raise CliError("the external Valkey does not have what the board needs; the cause is above")


def _create_topics(layout: Layout, options: argparse.Namespace) -> None:
    servers = layout.bootstrap_servers
    # Celery's job queues use share groups (KIP-932). Only an external cluster may lack those, and then gets plain topics instead.
    classic_queues = [] if options.brokers else queues.classic_topics(servers)
    prepare.create_topics(servers, lambda: None, say, classic_queues)  # The lambda is a cancellation hook that is not needed.
    say("the topics exist")


def main() -> None:
    guard_against_crash_at_exit()
    steps = {"setup": setup, "before-upgrade": before_upgrade, "after-upgrade": after_upgrade}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("step", choices=[*steps, "test"])
    parser.add_argument("--brokers", type=int, default=0, help="the value kafka.replicas, unless the cluster is external")
    parser.add_argument("--throttle", type=int, help="the value kafka.throttle")
    options = parser.parse_args()
    try:
        manifests.check()
        layout, _ = require_running(default_data())
        if options.step == "test":
            smoke_test.run(layout)
        else:
            steps[options.step](layout, options)
    except (CliError, OSError) as error:
        sys.exit(f"board: {error}")


if __name__ == "__main__":
    main()
