"""Moves the replicas when the Kubernetes StatefulSet of the brokers grows or shrinks. A broker's id is its pod's ordinal.

Every function raises CliError if it fails, and resumes where it stopped when it is called again.
"""

import socket
from collections.abc import Iterable

from tinykraft_cluster.values import Cluster

from board_cli.deployment import containers
from board_cli.deployment.layout import Layout
from board_cli.deployment.membership import BROKERS
from board_cli.errors import CliError
from board_cli.kubernetes.waiting import say, wait_for
from board_cli.scaling.running import RunningCluster

# A cordoned broker keeps its replicas, but gets no new ones.
CORDON, UNCORDON = "--add-config=cordoned.log.dirs=*", "--delete-config=cordoned.log.dirs"


def wait_until_alive(layout: Layout, count: int) -> None:
    wait_for(f"{count} brokers", lambda: len(RunningCluster(layout).snapshot().alive) >= count)


def empty_surplus(layout: Layout, count: int, throttle: int | None) -> None:
    """Before scaling down, move all replicas to the first `count` brokers. `throttle` limits copying, in bytes per second."""
    cluster = RunningCluster(layout, say, throttle)
    snapshot = cluster.snapshot()
    # Ids begin at 0, so broker `count` is the first to leave. If none leaves, allow the upgrade: it may repair a dead cluster.
    if not snapshot.brokers and _has_pod(count):
        raise CliError(f"no broker answers, so broker {count} cannot be emptied; keep kafka.replicas until the cluster is back")
    # Cordon all leaving brokers first, or the replicas of one leaving broker could move to another leaving one.
    _change_cordons(cluster, [broker_id for broker_id in snapshot.unfenced if broker_id >= count], CORDON)
    for broker_id in sorted(snapshot.brokers):
        if broker_id >= count:
            cluster.move_replicas("decommission", str(broker_id))


def finish_scaling(layout: Layout, count: int, throttle: int | None) -> None:
    """Unregister the brokers that were stopped, and give new ones their share of the replicas."""
    cluster = RunningCluster(layout, say, throttle)
    wanted_ids = tuple(range(count))
    snapshot = Cluster()

    def is_scaled() -> bool:
        nonlocal snapshot
        snapshot = cluster.snapshot()
        return snapshot.alive == snapshot.unfenced == wanted_ids  # `alive` brokers are unfenced and also respond.

    wait_for(f"exactly the brokers 0 to {count - 1}", is_scaled)
    for broker_id in sorted(snapshot.brokers.keys() - wanted_ids):
        cluster.move_replicas("decommission", str(broker_id))  # This unregisters a broker that is empty and stopped.
    # With only the minimum of BROKERS (3) brokers, each has a replica of every partition, so there is nothing to balance.
    if count > BROKERS:
        # A cordon is stored by broker id, so a new broker would inherit the cordon of a removed one.
        _change_cordons(cluster, range(BROKERS, count), UNCORDON)
        cluster.move_replicas("rebalance")


def _has_pod(broker_id: int) -> bool:
    service = f"{containers.helm_release()}-broker"
    try:
        socket.getaddrinfo(f"{service}-{broker_id}.{service}", None)  # A pod has this DNS name while it exists.
    except OSError:
        return False
    return True


def _change_cordons(cluster: RunningCluster, ids: Iterable[int], change: str) -> None:
    for broker_id in ids:
        cluster.administer("configs", "--alter", "--entity-type=brokers", f"--entity-name={broker_id}", change)
