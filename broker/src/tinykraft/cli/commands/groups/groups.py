"""`tinykraft groups`: list the groups of all types, with the options and the output of kafka-groups.sh."""

import argparse

from tinykraft_wire.protocol.messages.list_groups import ListedGroup

from tinykraft.cli.client.groups import CONSUMER_PROTOCOL_TYPES, list_all_groups
from tinykraft.cli.failures import UsageError
from tinykraft.cli.options import Parser, client_settings, connect, make_parser, run

NAME = "groups"
TYPES = ("classic", "consumer", "share", "streams")
COLUMN_WIDTH = 20


def main(argv: list[str]) -> int:
    return run(_parser(), argv, _run)


def _parser() -> Parser:
    parser = make_parser(NAME, "List the groups of all types, as kafka-groups.sh does.")
    parser.add_argument("--list", action="store_true", required=True)
    parser.add_argument("--group-type", type=str.lower, choices=TYPES, help="only groups of this type")
    parser.add_argument("--protocol", help="only groups with this protocol type, such as consumer or connect")
    kind = parser.add_mutually_exclusive_group()
    kind.add_argument("--consumer", action="store_true", help="only groups of consumers, classic or not")
    kind.add_argument("--share", action="store_true", help="only share groups")
    kind.add_argument("--streams", action="store_true", help="only streams groups")
    return parser


def _run(options: argparse.Namespace) -> int:
    if (options.consumer or options.share or options.streams) and (options.group_type or options.protocol is not None):
        raise UsageError("--consumer, --share and --streams cannot be used with --group-type or --protocol")
    with connect(options, NAME, client_settings(options.command_config, [])) as cluster:
        found = [group for group in list_all_groups(cluster) if _is_wanted(group, options)]
    rows = [
        ("GROUP", "TYPE", "PROTOCOL"),
        *((group.group_id, group.group_type.capitalize(), group.protocol_type) for group in found),
    ]
    width = max(COLUMN_WIDTH, *(len(cell) for row in rows for cell in row))
    for row in rows:
        print(" ".join(cell.ljust(width) for cell in row))
    return 0


def _is_wanted(group: ListedGroup, options: argparse.Namespace) -> bool:
    if options.consumer:
        return group.protocol_type in CONSUMER_PROTOCOL_TYPES
    kind = "share" if options.share else "streams" if options.streams else options.group_type
    return kind in (None, group.group_type.lower()) and options.protocol in (None, group.protocol_type)
