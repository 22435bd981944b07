"""`tinykraft rebalance`: spread replicas, leaders and bytes over brokers and racks, with as few copies as possible.

Fenced and cordoned brokers keep their replicas and get no new ones. If the command is interrupted, run it again.
It also works on Apache Kafka.
"""

import argparse

from tinykraft.cli.layout import print_loads
from tinykraft.cli.mover import Mover, add_move_options
from tinykraft.cli.options import at_least, client_settings, connect, make_parser, run
from tinykraft.cli.planner import plan


def main(argv: list[str]) -> int:
    parser = make_parser("rebalance", __doc__)
    add_move_options(parser)
    parser.add_argument("--topic", action="extend", nargs="+", help="count and move only these topics (default: all)")
    parser.add_argument("--replication-factor", type=at_least(1), metavar="N", help="also give each partition N replicas")
    parser.add_argument("--even-bytes", action="store_true", help="copy more replicas if that evens out the brokers' bytes")
    return run(parser, argv, _run)


def _run(options: argparse.Namespace) -> int:
    with connect(options, "rebalance", client_settings(options.command_config, [])) as cluster:
        mover = Mover(cluster, options, options.topic)
        layout = mover.resume()
        factor = options.replication_factor
        if targets := plan(layout.brokers, layout.partitions, replication_factor=factor, even_bytes=options.even_bytes):
            mover.carry_out(layout, targets)
        else:
            print("Nothing to move.")
            print_loads(layout, {})
        mover.finish()
    if not options.dry_run:
        limited = any(one.fenced or one.cordoned for one in layout.brokers)
        skipped = ", as far as fenced and cordoned brokers allow" if limited else ""
        print(f"{'The topics are' if options.topic else 'The cluster is'} balanced{skipped}.")
    return 0
