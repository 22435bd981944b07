"""The command-line options that `tinykraft-monitor` shares with `./board groups` and `./board console`.

This module imports no third-party package, because `./board --help` works before anything is installed.
"""

import argparse

from tinykraft_cluster.monitor.selection import BadPattern, compile_pattern

CHECK_SECONDS_DEFAULT = 60
CHECK_SECONDS_MAX = 24 * 3600
_EXIT_STATUSES = (
    "With --check, the exit status is 0 if every chosen group is healthy, 1 if one is in trouble, 2 for a wrong option, "
    "3 if the cluster cannot be asked, and 4 if a status is undecided or no group matches."
)


def add_cluster_options(command: argparse.ArgumentParser, *, is_required: bool) -> None:
    """Add the options that name a cluster, and choose among its groups."""
    command.add_argument("--bootstrap-server", required=is_required, metavar="HOST:PORT", help="brokers of any Kafka cluster")
    command.add_argument("--command-config", metavar="FILE", help="Kafka's client properties, for TLS and SASL")
    include_help = "only the groups whose whole name matches this regular expression; may be repeated"
    command.add_argument("--include", type=_pattern, action="append", default=[], metavar="PATTERN", help=include_help)
    ignore_help = "leave out the groups that match, such as 'console-consumer-.*'; may be repeated"
    command.add_argument("--ignore", type=_pattern, action="append", default=[], metavar="PATTERN", help=ignore_help)


def add_groups_options(command: argparse.ArgumentParser) -> None:
    """Add the options of `groups` that choose its output."""
    command.epilog = _EXIT_STATUSES
    command.add_argument("group", nargs="?", metavar="GROUP", help="only this consumer group")
    mode = command.add_mutually_exclusive_group()
    mode.add_argument("--watch", action="store_true", help="keep updating, with status, rates and recent lag")
    mode.add_argument("--check", action="store_true", help="watch for a while, and fail unless every group is then healthy")
    command.add_argument(
        "--seconds", type=_seconds, metavar="N", help=f"how long --check watches (default {CHECK_SECONDS_DEFAULT})"
    )
    command.add_argument(
        "--json", action="store_true", help="print JSON, with status and rates; with --watch, a line for each poll"
    )


def _pattern(text: str) -> str:
    try:
        compile_pattern(text)
    except BadPattern as error:
        raise argparse.ArgumentTypeError(str(error)) from error
    return text


def _seconds(text: str) -> int:
    if not (text.isascii() and text.isdigit()) or not 1 <= int(text) <= CHECK_SECONDS_MAX:
        raise argparse.ArgumentTypeError(f"{text!r} is not a whole number of seconds from 1 to {CHECK_SECONDS_MAX}")
    return int(text)
