"""`tinykraft decommission ID`: move all replicas off a broker, and unregister it.

A running broker would register again, so it is only emptied: stop it then, and run the command again. A broker that is down is
emptied and unregistered in one run. If the command is interrupted, run it again. It also works on Apache Kafka.
"""

import argparse
import time

from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.unregister_broker import UnregisterBrokerRequest, UnregisterBrokerResponse

from tinykraft.cli.cluster import Cluster
from tinykraft.cli.failures import Failure, check
from tinykraft.cli.layout import Layout
from tinykraft.cli.metadata_quorum import MOVED, quorum_of
from tinykraft.cli.move_progress import first_few
from tinykraft.cli.mover import Mover, add_move_options
from tinykraft.cli.options import at_least, client_settings, connect, make_parser, run
from tinykraft.cli.planner import plan
from tinykraft.cli.reassignments import joined, name_of
from tinykraft.cli.retrying import PAUSE_S, through_failover, with_retries

# Topics that are created meanwhile can get replicas on the broker, which takes another plan.
MAX_PLANS = 5


def main(argv: list[str]) -> int:
    parser = make_parser("decommission", __doc__)
    parser.add_argument("broker", type=at_least(0), metavar="ID", help="the broker's node.id")
    add_move_options(parser)
    return run(parser, argv, _run)


def _run(options: argparse.Namespace) -> int:
    leaving = options.broker
    with connect(options, "decommission", client_settings(options.command_config, [])) as cluster:
        mover = Mover(cluster, options)
        layout = _empty(mover, leaving, dry_run=options.dry_run)
        mover.finish()
        brokers = {one.id: one for one in layout.brokers}
        if leaving not in brokers:
            print(f"Broker {leaving} is not registered. The brokers are {joined(brokers)}.")
        elif options.dry_run:
            print(f"Broker {leaving} would be empty, and be unregistered once it is stopped.")
        elif brokers[leaving].fenced:
            through_failover(lambda: _unregister(cluster, leaving))
            print(f"Broker {leaving} is empty and unregistered.")
        else:
            print(f"Broker {leaving} is empty and still running. Stop it, and run this command again to unregister it.")
            if not brokers[leaving].cordoned:
                # The command sets no cordon itself, because that would outlive the broker and apply to the next with its id.
                print("Until it stops, new topics can get replicas on it. To prevent that, set cordoned.log.dirs=* on it.")
        if leaving in through_failover(lambda: _voters(cluster)):
            print(
                f"Node {leaving} is also a voter of the metadata quorum, which needs a majority of its voters running. "
                "On a dynamic quorum, tinykraft metadata-quorum remove-controller removes it."
            )
    return 0


def _empty(mover: Mover, leaving: int, *, dry_run: bool) -> Layout:
    for _ in range(MAX_PLANS):
        layout = mover.resume(leaving)
        if [one.id for one in layout.brokers] == [leaving]:
            raise Failure(f"broker {leaving} is the only broker. Add another one first")
        if targets := plan(layout.brokers, layout.partitions, leaving=leaving):
            mover.carry_out(layout, targets)
        if layout.unlisted.get(leaving) and not dry_run:
            time.sleep(PAUSE_S)  # Their topics may just have been created or deleted.
        elif dry_run or not any(leaving in state.replica_nodes for state in layout.states.values()):
            return layout
    mover.finish()
    if unlisted := [name_of(key) for key in layout.unlisted.get(leaving, ())]:
        raise Failure(f"broker {leaving} still has {first_few(unlisted)}. Run the command as a user who may describe all topics")
    raise Failure(f"broker {leaving} keeps getting new replicas. Set cordoned.log.dirs=* on it, and run the command again")


def _unregister(cluster: Cluster, broker: int) -> None:
    response = cluster.any().ask(UnregisterBrokerRequest(broker_id=broker), UnregisterBrokerResponse)
    # An earlier attempt may have succeeded without its response arriving.
    if response.error_code != ErrorCode.BROKER_ID_NOT_REGISTERED:
        check(response.error_code, f"unregistering broker {broker}", response.error_message)


def _voters(cluster: Cluster) -> list[int]:
    quorum, _ = with_retries(lambda: quorum_of(cluster, controllers=False), MOVED)
    return [one.replica_id for one in quorum.current_voters]
