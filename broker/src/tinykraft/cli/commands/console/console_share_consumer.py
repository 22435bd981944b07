"""`tinykraft console-share-consumer`: a share group's records, with the options and output of kafka-console-share-consumer.sh.

Each printed record is accepted, unless --release or --reject is given. Ends as `tinykraft console-consumer` does.
"""

import argparse
import sys

from tinykraft_wire.protocol.messages.share_acknowledge import AcknowledgeType

from tinykraft.cli.client.share_consumer import ShareConsumer
from tinykraft.cli.commands.console.console_consumer import UNLIMITED, Printer
from tinykraft.cli.commands.console.formatter import Formatter
from tinykraft.cli.options import (
    Parser,
    at_least,
    client_settings,
    connect,
    hush_stdout,
    key_values,
    make_parser,
    read_properties,
    run,
)

NAME = "console-share-consumer"


def main(argv: list[str]) -> int:
    return run(_parser(), argv, _run)


def _parser() -> Parser:
    parser = make_parser(NAME, __doc__)
    parser.add_argument("--topic", required=True)
    parser.add_argument("--group", default=NAME, help=f"the share group (default: {NAME})")
    parser.add_argument("--max-messages", type=at_least(-1), default=UNLIMITED, metavar="N", help="exit after this many records")
    parser.add_argument("--timeout-ms", type=int, default=-1, metavar="MS", help="exit when no record arrives for this time")
    outcome = parser.add_mutually_exclusive_group()
    outcome.add_argument("--release", action="store_true", help="give each record back, so that it is delivered again")
    outcome.add_argument("--reject", action="store_true", help="reject each record, so that it is not delivered again")
    parser.add_argument("--formatter-property", action="append", default=[], metavar="KEY=VALUE", help="e.g. print.delivery=true")
    parser.add_argument("--formatter-config", metavar="FILE", help="a properties file with formatter properties")
    parser.add_argument("--command-property", action="append", default=[], metavar="KEY=VALUE", help="a client setting")
    parser.refuse("--property", "--key-deserializer", "--value-deserializer", why="use --formatter-property")
    parser.refuse("--consumer-property", why="use --command-property")
    parser.refuse("--consumer-config", why="use --command-config")
    parser.refuse("--formatter")
    parser.refuse("--reject-message-on-error", "--enable-systest-events", value=False)
    return parser


def _run(options: argparse.Namespace) -> int:
    properties = read_properties(options.formatter_config) | key_values(options.formatter_property, "--formatter-property")
    printer = Printer(Formatter(properties), options.max_messages, options.timeout_ms)
    outcome = AcknowledgeType.RELEASE if options.release else AcknowledgeType.REJECT if options.reject else AcknowledgeType.ACCEPT
    limit = None if options.max_messages == UNLIMITED else options.max_messages
    with connect(options, NAME, client_settings(options.command_config, options.command_property)) as cluster:
        consumer = ShareConsumer(cluster, options.group, options.topic, outcome, limit)
        try:
            printer.run(consumer.poll)
            consumer.acknowledge()  # After an error this is skipped, because some of the records may not have been printed.
        except BrokenPipeError:
            hush_stdout()  # The reader of the output has gone, as with `| head`.
        finally:
            consumer.close()
            print(f"Processed a total of {printer.count} messages", file=sys.stderr)
    return 0
