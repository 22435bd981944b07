"""The entry point of `tinykraft-monitor`: parses the arguments, and runs `groups` or `serve` for any Kafka cluster."""

import argparse
import asyncio
import io
import logging
import re
import sys
from functools import partial

from tinykraft_wire import __version__

from tinykraft_cluster.command_options import CannotConnect, Unreachable, checked_target
from tinykraft_cluster.monitor import groups, options, serving
from tinykraft_cluster.monitor.errors import MonitorError
from tinykraft_cluster.monitor.polling import poll_groups
from tinykraft_cluster.monitor.selection import GroupFilter
from tinykraft_cluster.monitor.text import printable

log = logging.getLogger(__name__)
PROGRAM = "tinykraft-monitor"
LOOPBACK, PORT = "127.0.0.1", 8901
_PORT_MAX = 65535
_INTERRUPTED = 130  # 128 + SIGINT, as shells report it.
# PORT, HOST:PORT or [IPV6]:PORT.
_ADDRESS = re.compile(r"(?:\[(?P<ipv6>[0-9A-Fa-f:.]+)\]:|(?P<host>[A-Za-z0-9.-]+):)?(?P<port>[0-9]{1,5})")


def main(argv: list[str] | None = None) -> int:
    arguments = build_parser().parse_args(argv)
    if isinstance(sys.stdout, io.TextIOWrapper):
        sys.stdout.reconfigure(errors="backslashreplace")  # The locale's encoding may lack the characters of a group's name.
    try:
        if arguments.command == "groups":
            return groups.run(arguments, partial(groups.connect, arguments), PROGRAM)
        return _serve(arguments)
    except MonitorError as error:
        sys.stderr.write(f"{PROGRAM}: {printable(str(error))}\n")
        return 1
    except KeyboardInterrupt:
        return _INTERRUPTED


def build_parser() -> argparse.ArgumentParser:
    description = "Says which consumer groups of a Kafka cluster are in trouble, and why. It only reads."
    parser = argparse.ArgumentParser(prog=PROGRAM, description=description)
    parser.add_argument("--version", action="version", version=__version__)
    commands = parser.add_subparsers(dest="command", required=True, metavar="COMMAND")

    summary = "Show each consumer group's offsets and lag, follow their statuses, or check them."
    groups_command = commands.add_parser("groups", help=summary, description=summary)
    options.add_groups_options(groups_command)
    options.add_cluster_options(groups_command, is_required=True)

    summary = "Serve the groups' statuses to Prometheus at /metrics, and as JSON at /groups."
    serve_command = commands.add_parser("serve", help=summary, description=summary)
    options.add_cluster_options(serve_command, is_required=True)
    listen_help = f"default {LOOPBACK}:{PORT}; there is no login, so 0.0.0.0:{PORT} shows the groups to the whole network"
    serve_command.add_argument("--listen", type=_address, default=(LOOPBACK, PORT), metavar="[HOST:]PORT", help=listen_help)
    return parser


def _address(text: str) -> tuple[str, int]:
    match = _ADDRESS.fullmatch(text)
    if match is None or int(match["port"]) > _PORT_MAX:
        raise argparse.ArgumentTypeError(f"{text!r} is no address; write one such as {PORT}, 0.0.0.0:{PORT} or [::1]:{PORT}")
    return match["ipv6"] or match["host"] or LOOPBACK, int(match["port"])


def _serve(arguments: argparse.Namespace) -> int:
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(message)s")
    try:
        target = checked_target(arguments.bootstrap_server, arguments.command_config)
    except Unreachable as error:  # A monitor that starts during an outage must report it, and not end.
        log.warning("%s", error)
        target = error.target
    except CannotConnect as error:
        raise MonitorError(str(error)) from error
    group_filter = GroupFilter.of(arguments.include, arguments.ignore)
    polls = poll_groups(target.bootstrap_servers, target.security, group_filter)
    asyncio.run(serving.serve(polls, group_filter, *arguments.listen))
    return 0
