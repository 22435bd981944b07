"""Run test brokers, and print one line of JSON with bootstrap_servers, client_properties, control_url and token.

The command ends, and removes its data, when its standard input closes or it gets a signal. The control API kills nodes and
injects faults. `curl -H "Authorization: Bearer TOKEN" CONTROL_URL` lists its calls; see docs/test-cluster.md.
"""

import argparse
import re
import sys
from typing import Any

from tinykraft.cli.failures import UsageError
from tinykraft.cli.options import Parser, at_least
from tinykraft.testing.command import worker
from tinykraft.testing.command.supervisor import PROGRAM, say
from tinykraft.testing.security import MECHANISMS, PROTOCOLS

if sys.platform == "win32":
    from tinykraft.testing.command.windows import supervise
else:
    from tinykraft.testing.command.supervisor import supervise

TOPIC_FORM = "NAME[:PARTITIONS[:REPLICAS]][:KEY=VALUE]..."


def main(argv: list[str]) -> int:
    try:
        options = _parser().parse_args(argv)
    except UsageError as error:
        say(str(error))
        return 1
    # `worker.start` runs the cluster in a temporary directory, which `supervise` cleans up however the command ends.
    return supervise(lambda directory: worker.start(options, directory), watch_stdin=not options.ignore_stdin)


def _parser() -> Parser:
    parser = Parser(prog=PROGRAM, description=__doc__, allow_abbrev=False)
    add = parser.add_argument
    add("--brokers", type=at_least(1), default=1, metavar="N", help="the number of brokers (default: 1)")
    add("--port", type=at_least(0), default=0, help="the first broker's port; the others follow it (default: free ports)")
    add("--topic", type=_topic, action="append", default=[], help=f"a topic to create: {TOPIC_FORM}")
    add("--setting", action="append", default=[], metavar="KEY=VALUE", help="a setting of every node")
    add("--security", type=str.upper, choices=PROTOCOLS, help="secure all listeners, with ACLs and the super user admin")
    add("--mechanism", type=str.upper, choices=MECHANISMS, help=f"the SASL mechanism (default: {MECHANISMS[0]})")
    add("--user", action="append", default=[], metavar="NAME[=RIGHTS]", help="a user, as in 'shop=write topic orders'")
    add("--password", action="append", default=[], metavar="NAME=PASSWORD", help="a user's password (default: NAME-secret)")
    add(
        "--controllers", type=at_least(0), default=0, metavar="N", help="controller-only nodes (default: brokers are controllers)"
    )
    add("--racks", type=lambda text: text.split(","), metavar="A,B,...", help="the rack of each broker")
    add("--dynamic-quorum", action=argparse.BooleanOptionalAction, help="controllers can change (default: with several brokers)")
    add("--partitionable", action="store_true", help="allow cutting the network between nodes; no node can then be added")
    add("--ignore-stdin", action="store_true", help="end only on a signal")
    return parser


def _topic(text: str) -> dict[str, Any]:
    """Return the fields of `POST /topics` for a value of --topic."""
    head, *configs = re.split(r":(?=[\w.]+=)", text)  # split at each colon that is followed by KEY=
    if not re.fullmatch("[^:]+(:[0-9]{1,9}){0,2}", head):  # NAME[:PARTITIONS[:REPLICAS]]
        raise argparse.ArgumentTypeError(f"{text!r} is not of the form {TOPIC_FORM}, as in orders:3:cleanup.policy=compact")
    name, *numbers = head.split(":")
    counts = dict(zip(("partitions", "replicas"), map(int, numbers), strict=False))
    return {"name": name, "configs": dict(config.split("=", 1) for config in configs), **counts}
