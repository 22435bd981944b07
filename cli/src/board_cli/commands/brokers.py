"""`./board brokers`: list the brokers of the running board; with `add` or `remove ID`, change them first."""

import argparse
import signal
from contextlib import nullcontext

from board_cli.deployment.containers import DrillLayout
from board_cli.deployment.current import deployment
from board_cli.deployment.membership import BROKERS, stored
from board_cli.deployment.state import require_running
from board_cli.drills import boards, drill_lock
from board_cli.errors import CliError
from board_cli.installation import PROGRAM
from board_cli.running.processes.parent_client import Parents
from board_cli.scaling import brokers
from board_cli.scaling.running import RunningCluster
from board_cli.scaling.spare import ComposeCluster
from board_cli.terminal import Terminal, plain_table


def run(arguments: argparse.Namespace) -> int:
    if not deployment().has_supervisor:
        return _remove_spare(arguments)
    layout, state = require_running(arguments.data)
    if state.phase != "ready":
        raise CliError(f"the board is {state.phase}; try again when it is ready")
    terminal = Terminal()
    cluster = RunningCluster(layout, terminal.say, arguments.throttle)
    if arguments.action is not None:
        _change(cluster, arguments)
    _list(cluster, terminal)
    return 0


def _remove_spare(arguments: argparse.Namespace) -> int:
    """Under Docker Compose, the only change is to remove the broker that an interrupted drill has left."""
    membership = stored(arguments.data)
    if membership is None or arguments.action != "remove" or arguments.id != membership.removing:
        raise CliError(
            "brokers does not work under Docker Compose, where docker-compose.yml fixes the three brokers; "
            "`docker compose ps` shows them. A board of ./board up can add and remove brokers"
        )
    require_running(arguments.data)
    layout = DrillLayout.of(arguments.data)
    held = drill_lock.take_bare(layout)
    try:
        with Parents() if boards.offered(layout) else nullcontext() as parents:
            cluster = ComposeCluster(layout, parents, Terminal().say)
            brokers.remove(cluster, arguments.id)
    finally:
        held.release()
    cluster.say(f"broker {arguments.id} is removed")
    return 0


def _change(cluster: RunningCluster, arguments: argparse.Namespace) -> None:
    layout = cluster.layout
    if layout.external_broker:
        raise CliError(
            f"the brokers at {layout.external_broker} are not the board's own, so it cannot start or stop one; "
            f"{PROGRAM} broker rebalance and {PROGRAM} broker decommission move the replicas of any cluster"
        )
    # The supervisor sends SIGTERM when the board stops; handle it like Ctrl-C.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    held = drill_lock.take_bare(layout)  # Excludes drills (failure experiments) and other changes of the brokers.
    try:
        if arguments.action == "add":
            cluster.say(f"broker {brokers.add(cluster, stays_empty=arguments.empty)} is added")
        else:
            brokers.remove(cluster, arguments.id)
            cluster.say(f"broker {arguments.id} is removed")
    except CliError as error:
        raise CliError(f"{error}\n    {layout.membership.unfinished}".strip()) from error
    except KeyboardInterrupt:
        cluster.say(layout.membership.unfinished)  # A message that says how to resume the interrupted change.
        raise
    finally:
        held.release()


def _list(cluster: RunningCluster, terminal: Terminal) -> None:
    layout, snapshot = cluster.layout, cluster.snapshot()
    if not snapshot.brokers:
        raise CliError(f"no broker answers at {layout.bootstrap_servers}; see {PROGRAM} status")
    addresses = {broker_id: layout.broker_address(broker_id) for broker_id in layout.broker_ids}
    addresses |= {broker.node_id: f"{broker.host}:{broker.port}" for broker in snapshot.brokers.values()}
    roles = {node.node_id: "voter" for node in snapshot.quorum.voters} if snapshot.quorum else dict.fromkeys(addresses, "unknown")
    partitions = snapshot.partitions.values()
    table = plain_table("broker", "address", "state", "controller", "replicas", "leaders")
    for broker_id, address in sorted(addresses.items()):
        table.add_row(
            str(broker_id),
            address,
            "up" if broker_id in snapshot.alive else "down",
            "active" if broker_id == snapshot.controller else roles.get(broker_id, "-"),
            str(sum(broker_id in partition.replicas for partition in partitions)),
            str(sum(broker_id == partition.leader for partition in partitions)),
        )
    terminal.show(table)
    if moving := sum(partition.is_moving for partition in partitions):
        terminal.say(f"partitions whose replicas are being moved: {moving}")
    if layout.membership.unfinished:
        terminal.say(layout.membership.unfinished)
    elif 0 < len(layout.broker_ids) < BROKERS:
        terminal.say("the board's topics have one replica; two brokers are no safer than one, so grow to three")
