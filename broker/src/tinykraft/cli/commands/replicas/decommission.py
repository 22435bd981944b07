"""`tinykraft decommission ID`: move all replicas off a broker, and unregister it.

A running broker would register again, so it is only emptied: stop it then, and run the command again. A broker that is down is
emptied and unregistered in one run. If the command is interrupted, run it again. It also works on Apache Kafka.
"""

import argparse
from functools import partial

from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.describe_cluster import DescribeClusterRequest, DescribeClusterResponse
from tinykraft_wire.protocol.messages.unregister_broker import UnregisterBrokerRequest, UnregisterBrokerResponse

from tinykraft.cli.balancing.layout import Layout
from tinykraft.cli.balancing.move_checks import plan_within_space
from tinykraft.cli.balancing.move_progress import first_few
from tinykraft.cli.balancing.mover import Mover, add_move_options
from tinykraft.cli.balancing.planner import plan
from tinykraft.cli.client.cluster import Cluster
from tinykraft.cli.client.hidden_topics import denied_topics, may_hide_topics
from tinykraft.cli.client.reassignments import joined, name_of
from tinykraft.cli.client.retrying import PAUSE_S, with_retries
from tinykraft.cli.commands.quorum.metadata_quorum import MOVED, quorum_of
from tinykraft.cli.failures import Failure, Unavailable, check
from tinykraft.cli.options import at_least, client_settings, connect, make_parser, run

# How often to plan at most. Topics created during the moves can get replicas on the broker, which then needs another plan.
MAX_PLANS = 5
AS_ANOTHER_USER = "Run the command as a user who may describe all topics"


def main(argv: list[str]) -> int:
    parser = make_parser("decommission", __doc__)
    parser.add_argument("broker", type=at_least(0), metavar="ID", help="the broker's node.id")
    add_move_options(parser)
    return run(parser, argv, _run)


def _run(options: argparse.Namespace) -> int:
    with connect(options, "decommission", client_settings(options.command_config, [])) as cluster:
        decommission(cluster, options)
    return 0


def decommission(cluster: Cluster, options: argparse.Namespace) -> None:
    """Run the command with its parsed options. Raises Failure or KafkaError."""
    leaving, mover = options.broker, Mover(cluster, options)  # `Mover` runs the reassignments, with retries.
    is_voter = leaving in mover.retried(lambda: _voters(cluster))
    layout = mover.layout()  # A snapshot of the brokers, the replicas and the reassignments in progress.
    if _has_replicas(layout, leaving) or any(broker.id == leaving for broker in layout.brokers):
        layout = _empty(cluster, mover, layout, leaving, dry_run=options.dry_run)
    else:
        mover.finish(elect=False)  # Only removes a throttle that an earlier run may have left.
    brokers = {broker.id: broker for broker in layout.brokers}
    if leaving not in brokers:
        print(f"Broker {leaving} is not registered. The brokers are {joined(brokers)}.")
    elif options.dry_run:
        print(f"Broker {leaving} would be empty, and be unregistered once it is stopped.")
    elif brokers[leaving].fenced:  # The broker is down.
        mover.retried(lambda: _unregister(cluster, leaving))
        # Check again: the broker could get new replicas until it was unregistered, and the metadata may have been stale.
        if _has_replicas(layout := mover.layout(), leaving):
            _empty(cluster, mover, layout, leaving, dry_run=False)
        print(f"Broker {leaving} is empty and unregistered.")
    else:
        print(f"Broker {leaving} is empty and still running. Stop it, and run this command again to unregister it.")
        if not brokers[leaving].cordoned:  # A cordoned broker gets no new replicas.
            # The command sets no cordon itself, because that would outlive the broker and apply to the next with its id.
            print("Until it stops, new topics can get replicas on it. To prevent that, set cordoned.log.dirs=* on it.")
    if is_voter:
        print(
            f"Node {leaving} is also a voter of the metadata quorum, which needs a majority of its voters running. "
            "On a dynamic quorum, tinykraft metadata-quorum remove-controller removes it."
        )


def _has_replicas(layout: Layout, broker: int) -> bool:
    """Whether the metadata, a running reassignment or the broker's disk (`unlisted`) shows a replica. The metadata may lag."""
    assigned = [*(state.replica_nodes for state in layout.states.values()), *(move.replicas for move in layout.moves.values())]
    return any(broker in replicas for replicas in assigned) or bool(layout.unlisted.get(broker))


def _empty(cluster: Cluster, mover: Mover, layout: Layout, leaving: int, *, dry_run: bool) -> Layout:
    """Move replicas until a layout shows none on the broker, clean up, and return that layout."""
    if [broker.id for broker in layout.brokers] == [leaving]:
        raise Failure(f"broker {leaving} is the only broker. Add another one first")
    planner = partial(plan, leaving=leaving)
    for _ in range(MAX_PLANS):
        mover.retried(partial(_check_nothing_is_hidden, cluster, layout, leaving))
        layout = mover.resume(leaving, planner)  # Waits for the reassignments in progress.
        if targets := plan_within_space(layout, planner):
            mover.carry_out(layout, targets)
        elif _has_replicas(layout, leaving):
            cluster.clock.sleep(PAUSE_S)  # Nothing to plan: the replicas' topics may just have been created or deleted.
        layout = mover.layout() if targets else layout
        if dry_run or not _has_replicas(layout, leaving):
            mover.finish()
            # Check again: if the broker has stopped meanwhile, it no longer reports the replicas that ACLs hide.
            mover.retried(partial(_check_nothing_is_hidden, cluster, layout, leaving))
            return layout
    mover.finish(elect=False)
    if unlisted := [name_of(key) for key in layout.unlisted.get(leaving, ())]:
        raise Failure(
            f"broker {leaving} still has {first_few(unlisted)}, which the metadata does not list. Run the command again"
        )
    raise Failure(f"broker {leaving} keeps getting new replicas. Set cordoned.log.dirs=* on it, and run the command again")


def _check_nothing_is_hidden(cluster: Cluster, layout: Layout, leaving: int) -> None:
    """Raise Failure if ACLs may hide replicas of the broker. Only a running broker can list all of its replicas."""
    unlisted = layout.unlisted.get(leaving, [])
    if denied := set(denied_topics(cluster, {topic for topic, _ in unlisted})):
        names = first_few([name_of(key) for key in unlisted if key[0] in denied])
        raise Failure(f"broker {leaving} still has {names}. {AS_ANOTHER_USER}")
    if any(broker.id == leaving and broker.fenced for broker in layout.brokers) and may_hide_topics(cluster):
        raise Failure(f"broker {leaving} is down, and may have replicas of topics that ACLs hide. {AS_ANOTHER_USER}")


def _unregister(cluster: Cluster, broker: int) -> None:
    """Unregister a stopped broker. Raises Unavailable, so that the caller retries, until it is gone from the metadata."""
    described = cluster.any().ask(DescribeClusterRequest(include_fenced_brokers=True), DescribeClusterResponse)
    check(described.error_code, "listing brokers", described.error_message)
    registered = next((found for found in described.brokers if found.broker_id == broker), None)
    if registered is None:
        return
    if not registered.is_fenced:
        raise Failure(f"broker {broker} has started again. Stop it, and run this command again to unregister it")
    response = cluster.any().ask(UnregisterBrokerRequest(broker_id=broker), UnregisterBrokerResponse)
    # An earlier attempt may have succeeded without its response arriving.
    if response.error_code != ErrorCode.BROKER_ID_NOT_REGISTERED:
        check(response.error_code, f"unregistering broker {broker}", response.error_message)
    raise Unavailable(f"broker {broker} is still listed after it was unregistered")


def _voters(cluster: Cluster) -> list[int]:
    quorum, _ = with_retries(lambda: quorum_of(cluster, controllers=False), MOVED, clock=cluster.clock)
    return [voter.replica_id for voter in quorum.current_voters]
