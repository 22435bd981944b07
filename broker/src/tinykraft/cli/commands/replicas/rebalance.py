"""`tinykraft rebalance`: spread replicas, leaders and bytes over brokers and racks, with as few copies as possible.

Fenced and cordoned brokers keep their replicas and get no new ones. If the command is interrupted, run it again.
It also works on Apache Kafka.
"""

import argparse
import contextlib
from functools import partial

from tinykraft.cli.balancing.layout import Layout, print_loads
from tinykraft.cli.balancing.move_checks import Planner, plan_within_space
from tinykraft.cli.balancing.mover import Mover, add_move_options
from tinykraft.cli.balancing.planner import plan
from tinykraft.cli.client.cluster import Cluster
from tinykraft.cli.client.hidden_topics import may_hide_topics
from tinykraft.cli.failures import Failure
from tinykraft.cli.options import at_least, client_settings, connect, make_parser, run


def main(argv: list[str]) -> int:
    parser = make_parser("rebalance", __doc__)
    add_move_options(parser)
    parser.add_argument("--topic", action="extend", nargs="+", help="count and move only these topics (default: all)")
    parser.add_argument("--replication-factor", type=at_least(1), metavar="N", help="also give each partition N replicas")
    parser.add_argument("--even-bytes", action="store_true", help="copy more replicas if that evens out the brokers' bytes")
    return run(parser, argv, _run)


def _run(options: argparse.Namespace) -> int:
    with connect(options, "rebalance", client_settings(options.command_config, [])) as cluster:
        rebalance(cluster, options)
    return 0


def rebalance(cluster: Cluster, options: argparse.Namespace) -> None:
    """Run the command with its parsed options. Raises Failure or KafkaError."""
    mover = Mover(cluster, options, options.topic)  # Runs the partition reassignments, with a throttle and retries.
    planner = partial(plan, replication_factor=options.replication_factor, even_bytes=options.even_bytes)
    subject = "The topics are" if options.topic else "The cluster is"
    if not options.topic and mover.retried(lambda: may_hide_topics(cluster)):
        print("ACLs may hide topics from this user. Those are neither counted nor moved.")
        subject = "The topics that this user may describe are"
    layout = mover.resume(planner=planner)  # Waits for running reassignments; returns a snapshot of brokers and replicas.
    if targets := plan_within_space(layout, planner):  # The new replicas of the partitions that change, within free disk space.
        mover.carry_out(layout, targets)
    else:
        print("Nothing to move.")
        print_loads(layout, {})
    mover.finish()  # Removes the throttle, and elects the preferred leaders.
    if not options.dry_run:
        print(_verdict(mover.layout() if targets else layout, planner, subject))


def _verdict(layout: Layout, planner: Planner, subject: str) -> str:
    """Return the closing message. It says "balanced" only if the planner finds nothing left to move."""
    with contextlib.suppress(Failure):  # If planning fails now, the cluster has changed.
        if not layout.moves and not planner(layout.brokers, layout.partitions):
            is_limited = any(broker.fenced or broker.cordoned for broker in layout.brokers)  # Down, or closed to new replicas.
            return f"{subject} balanced{', as far as fenced and cordoned brokers allow' if is_limited else ''}."
        if not layout.moves and not plan_within_space(layout, planner):
            return f"{subject} balanced only as far as the free space of the brokers allows."
    return "The plan is carried out, but the cluster has changed meanwhile. Run the command again to balance it."
