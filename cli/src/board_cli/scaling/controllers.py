"""Changes which brokers of the board are voters of the metadata quorum (KIP-853).

A broker becomes a voter by restarting with the controller role and auto-join. The quorum stays static until its first change.
`cluster.record` stores the wanted brokers and controllers (`Membership`), from which the supervisor configures each restart.
`cluster.snapshot_with` waits for a cluster state, and `cluster.administer` runs a `tinykraft` admin command.
"""

from collections.abc import Iterable
from functools import partial

from tinykraft_cluster.values import METADATA_LAG_MAX, Cluster, Voter

from board_cli.deployment.membership import BROKERS
from board_cli.scaling.running import RunningCluster


def promote(cluster: RunningCluster, broker_ids: Iterable[int]) -> None:
    """Give these brokers the controller role, and wait until all controllers, except one that is being removed, are voters."""
    layout = cluster.layout
    if not layout.membership.is_dynamic:
        cluster.say(
            "raising kraft.version to 1, so that the controllers can change; from now on, releases without dynamic quorums "
            "cannot run these brokers"
        )
        cluster.administer("features", "upgrade", "--feature", "kraft.version=1")
    controllers = {*layout.membership.controllers, *broker_ids}
    # Storing `quorum_port_base` marks the quorum as dynamic.
    cluster.record(controllers=tuple(sorted(controllers)), quorum_port_base=layout.port_base)
    _restart_outdated(cluster)
    staying = controllers - {layout.membership.removing}
    cluster.snapshot_with(lambda snapshot: staying <= _voters(snapshot).keys(), "the new controllers to join the quorum")


def replace_voter(cluster: RunningCluster, broker_id: int) -> None:
    """Take a broker out of the quorum, after another one has joined in its place."""
    membership = cluster.layout.membership
    # A board has 1 or BROKERS (3) controllers. Any other number means that an interrupted run has added the successor already.
    needs_successor = len(membership.controllers) in (1, BROKERS)
    candidates = [node for node in membership.brokers if node not in membership.controllers]
    promote(cluster, candidates[:1] if needs_successor else [])

    def voter() -> Voter | None:
        return _voters(cluster.snapshot_with(lambda snapshot: True, "an active controller")).get(broker_id)

    if (old_voter := voter()) is not None:
        cluster.say(f"removing controller {broker_id} from the quorum")
        options = (f"--controller-id={broker_id}", f"--controller-directory-id={old_voter.directory_id}")
        cluster.administer("metadata-quorum", "remove-controller", *options, is_done=lambda: voter() is None)
    cluster.snapshot_with(lambda snapshot: snapshot.controller != broker_id, "another controller to become active")


def _restart_outdated(cluster: RunningCluster) -> None:
    """Restart, one at a time, the brokers that were started with another list of controllers, which they read only at startup."""
    membership = cluster.layout.membership
    staying = {broker_id for broker_id in membership.brokers if broker_id != membership.removing}
    # Brokers that are not voters yet restart first, so that the quorum has its new voters before an old voter is down.
    voters = _voters(cluster.snapshot_with(partial(_are_in_sync, staying), "all replicas to be in sync"))
    for broker_id in sorted(membership.brokers, key=lambda broker_id: broker_id in voters):
        process = cluster.processes()[cluster.layout.broker_name(broker_id)]
        if broker_id in staying:
            is_outdated = tuple(process.known_controllers) != membership.controllers
        else:
            # Restart a leaving voter to turn its auto-join off, or it would rejoin. A dead voter cannot restart, so is skipped.
            is_outdated = broker_id in voters and process.status == "ready"
        if is_outdated:
            cluster.say(f"restarting {process.name} with the controllers {', '.join(map(str, membership.controllers))}")
            cluster.restart(process.name)
            cluster.snapshot_with(partial(_are_in_sync, staying), f"{process.name} to be in sync again")


def _are_in_sync(broker_ids: set[int], snapshot: Cluster) -> bool:
    lags = [voter.lag for broker_id, voter in _voters(snapshot).items() if broker_id in broker_ids]
    return snapshot.in_sync and broker_ids <= {*snapshot.alive} and max(lags, default=0) <= METADATA_LAG_MAX


def _voters(snapshot: Cluster) -> dict[int, Voter]:
    return {voter.node_id: voter for voter in snapshot.quorum.voters} if snapshot.quorum is not None else {}
