"""`tinykraft console-consumer`: records on standard output, with the options and the output of kafka-console-consumer.sh.

Ends after --max-messages, after --timeout-ms without a record, on Ctrl-C and SIGTERM, and when nobody reads its output.
"""

import argparse
import random
import re
import sys
import time
from collections.abc import Callable, Iterable

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError

from tinykraft.cli.client.cluster import Cluster
from tinykraft.cli.client.fetcher import RESETS, Consumed, Fetcher, FetcherSettings
from tinykraft.cli.client.membership import MemberSettings
from tinykraft.cli.client.subscription import GroupSubscription, OnePartition, Source
from tinykraft.cli.commands.console.formatter import Formatter, Unreadable
from tinykraft.cli.failures import UsageError
from tinykraft.cli.options import (
    Parser,
    choice,
    client_settings,
    connect,
    flag,
    hush_stdout,
    key_values,
    make_parser,
    number,
    read_properties,
    reject_both_names,
    run,
)
from tinykraft.metadata.topic_names import INTERNAL

NAME = "console-consumer"
# Options that Kafka has renamed, as current name: older name. Either may be given, but not both.
OLDER_NAMES = {"command_property": "consumer_property", "command_config": "consumer_config", "formatter_property": "property"}
KNOWN = frozenset(  # The consumer properties that this command supports.
    {
        "group.id",
        "group.instance.id",
        "group.protocol",
        "group.remote.assignor",
        "auto.offset.reset",
        "enable.auto.commit",
        "auto.commit.interval.ms",
        "session.timeout.ms",
        "heartbeat.interval.ms",
        "max.poll.interval.ms",
        "fetch.min.bytes",
        "fetch.max.bytes",
        "fetch.max.wait.ms",
        "max.partition.fetch.bytes",
        "isolation.level",
        "allow.auto.create.topics",
        "metadata.max.age.ms",
    }
)
# The settings that each group protocol rejects. With the consumer protocol (KIP-848), the coordinator sets the timeouts.
NOT_WITH_PROTOCOL = {"classic": ("group.remote.assignor",), "consumer": ("session.timeout.ms", "heartbeat.interval.ms")}
FORMATTERS = frozenset({"org.apache.kafka.tools.consumer.DefaultMessageFormatter", "kafka.tools.DefaultMessageFormatter"})
# The longest poll, so that heartbeats, timeouts and commits are checked at least this often.
POLL_MS = 500
UNLIMITED = -1


def main(argv: list[str]) -> int:
    return run(_parser(), argv, _run)


def _parser() -> Parser:
    parser = make_parser(NAME, __doc__)
    parser.add_argument("--topic")
    parser.add_argument("--include", metavar="REGEX", help="read the topics whose whole name matches")
    parser.add_argument("--partition", type=int, help="read this partition only, without a group")
    parser.add_argument("--offset", help="start offset in --partition: a number, earliest or latest (default)")
    parser.add_argument("--from-beginning", action="store_true", help="without a committed offset, start at the earliest one")
    parser.add_argument("--group", help="join this group, and commit offsets")
    parser.add_argument("--max-messages", type=int, default=UNLIMITED, metavar="N", help="exit after this number of records")
    parser.add_argument("--timeout-ms", type=int, default=-1, metavar="MS", help="exit when no record arrives for this time")
    parser.add_argument("--isolation-level", choices=("read_uncommitted", "read_committed"))
    parser.add_argument("--skip-message-on-error", action="store_true", help="skip records that cannot be printed")
    for option in ("--formatter-property", "--property"):
        parser.add_argument(option, action="append", default=[], metavar="KEY=VALUE", help="e.g. print.key=true, key.separator=:")
    parser.add_argument("--formatter-config", metavar="FILE", help="a properties file with formatter properties")
    parser.add_argument("--formatter", help="only the default formatter is supported")
    parser.add_argument("--key-deserializer", metavar="CLASS", help="String, ByteArray, Short, Integer or LongDeserializer")
    parser.add_argument("--value-deserializer", metavar="CLASS", help="as --key-deserializer")
    for option in ("--command-property", "--consumer-property"):
        parser.add_argument(option, action="append", default=[], metavar="KEY=VALUE", help="a consumer property")
    parser.add_argument("--consumer.config", dest="consumer_config", metavar="FILE", help="as --command-config")
    parser.refuse("--enable-systest-events", value=False)
    return parser


def _check_options(options: argparse.Namespace) -> None:
    reject_both_names(options, OLDER_NAMES)
    if (options.topic is None) == (options.include is None):
        raise UsageError("exactly one of --topic and --include is needed")
    if options.partition is None and options.offset is not None:
        raise UsageError("--offset needs --partition")
    if options.partition is not None:
        if options.topic is None:
            raise UsageError("--partition needs --topic")
        if options.from_beginning and options.offset is not None:
            raise UsageError("--from-beginning and --offset cannot be used together")
    if options.formatter is not None and options.formatter not in FORMATTERS:
        raise UsageError(f"--formatter {options.formatter} is not supported, only the DefaultMessageFormatter is")


def _formatter(options: argparse.Namespace) -> Formatter:
    properties = read_properties(options.formatter_config)
    for name in ("key", "value"):
        if getattr(options, f"{name}_deserializer"):
            properties[f"{name}.deserializer"] = getattr(options, f"{name}_deserializer")
    return Formatter(properties | key_values(options.formatter_property + options.property, "--formatter-property"))


def _settings(options: argparse.Namespace) -> dict[str, str]:
    """Merge the consumer's properties with the options that imply one. Raises UsageError if they conflict."""
    pairs = options.command_property + options.consumer_property
    settings = client_settings(options.command_config or options.consumer_config, pairs, KNOWN)
    settings["group.protocol"] = settings.get("group.protocol", "classic").strip().lower()
    protocol = choice(settings, "group.protocol", "classic", NOT_WITH_PROTOCOL)
    if unused := [name for name in NOT_WITH_PROTOCOL[protocol] if name in settings]:
        raise UsageError(f"{' and '.join(unused)} cannot be used with group.protocol={protocol}")
    reset = choice(settings, "auto.offset.reset", "earliest" if options.from_beginning else "latest", {*RESETS, "none"})
    if options.from_beginning and reset != "earliest":
        raise UsageError(f"--from-beginning and auto.offset.reset={reset} cannot be used together")
    group = settings.get("group.id")
    if options.group and group and options.group != group:
        raise UsageError(f"--group {options.group} and group.id={group} do not match")
    if options.group:
        settings["group.id"] = options.group
    if options.partition is not None and "group.id" in settings:
        raise UsageError("--group and --partition cannot be used together")
    if options.isolation_level:
        settings["isolation.level"] = options.isolation_level
    return {"client.id": NAME} | settings | {"auto.offset.reset": reset}


def fetcher_settings(settings: dict[str, str]) -> FetcherSettings:
    """Parse the consumer properties that control fetching. Raises UsageError for an invalid value."""
    default = FetcherSettings()
    isolation = choice(settings, "isolation.level", "read_uncommitted", ("read_uncommitted", "read_committed"))
    return FetcherSettings(
        auto_offset_reset=settings["auto.offset.reset"],
        min_bytes=number(settings, "fetch.min.bytes", default.min_bytes, 0),
        max_bytes=number(settings, "fetch.max.bytes", default.max_bytes, 0),
        partition_max_bytes=number(settings, "max.partition.fetch.bytes", default.partition_max_bytes, 0),
        max_wait_ms=number(settings, "fetch.max.wait.ms", default.max_wait_ms, 0),
        read_committed=isolation == "read_committed",
    )


def member_settings(settings: dict[str, str]) -> MemberSettings:
    """Parse the consumer properties that control group membership. Raises UsageError for an invalid value."""
    default = MemberSettings()
    return MemberSettings(
        session_timeout_ms=number(settings, "session.timeout.ms", default.session_timeout_ms, 1),
        heartbeat_interval_ms=number(settings, "heartbeat.interval.ms", default.heartbeat_interval_ms, 1),
        max_poll_interval_ms=number(settings, "max.poll.interval.ms", default.max_poll_interval_ms, 1),
        group_instance_id=settings.get("group.instance.id"),
        group_protocol=choice(settings, "group.protocol", default.group_protocol, NOT_WITH_PROTOCOL),
        group_remote_assignor=settings.get("group.remote.assignor"),
    )


def _run(options: argparse.Namespace) -> int:
    _check_options(options)
    formatter = _formatter(options)
    settings = _settings(options)
    with connect(options, NAME, settings) as cluster:
        printer = Printer(formatter, options.max_messages, options.timeout_ms, skips=options.skip_message_on_error)
        source = _source(cluster, options, settings)
        try:
            printer.run(source.poll)
        except BrokenPipeError:
            hush_stdout()  # The reader of the output has gone, as with `| head`.
        finally:
            try:
                source.close()
            finally:
                print(f"Processed a total of {printer.count} messages", file=sys.stderr)
    return 0


def _source(cluster: Cluster, options: argparse.Namespace, settings: dict[str, str]) -> Source:
    create = flag(settings, "allow.auto.create.topics", True)
    if options.partition is not None:
        count = len(cluster.topic(options.topic, create=create).partitions)
        if not 0 <= options.partition < count:
            text = f"topic '{options.topic}' has no partition {options.partition}, it has 0 to {count - 1}"
            raise KafkaError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, text)
        offset, reset = _start_position(options, settings["auto.offset.reset"])
        fetcher = Fetcher(cluster, fetcher_settings(settings | {"auto.offset.reset": reset}))
        return OnePartition(fetcher, (options.topic, options.partition), offset)
    group = settings.get("group.id")
    # Without a group id, the consumer joins a random group and by default commits no offsets.
    commits = flag(settings, "enable.auto.commit", group is not None)
    interval_ms = number(settings, "auto.commit.interval.ms", 5000, 0)
    return GroupSubscription(
        cluster,
        group or f"{NAME}-{random.randrange(100_000)}",
        member_settings(settings),
        Fetcher(cluster, fetcher_settings(settings)),
        _topics(cluster, options, create=create),
        commit_interval_ms=interval_ms if commits else None,
        metadata_max_age_ms=number(settings, "metadata.max.age.ms", 300_000, 0),
    )


def _start_position(options: argparse.Namespace, reset: str) -> tuple[int | None, str]:
    """Return the start offset for --partition (None if there is no explicit one) and the auto.offset.reset policy."""
    if options.offset is None:
        return None, reset
    if options.offset.lower() in RESETS:
        return None, options.offset.lower()
    if not (options.offset.isascii() and options.offset.isdigit()):
        raise UsageError(f"--offset {options.offset} is neither a non-negative number nor earliest nor latest")
    return int(options.offset), reset


def _topics(cluster: Cluster, options: argparse.Namespace, *, create: bool) -> Callable[[], set[str]]:
    """Return a function that lists the topics which currently match --topic or --include."""
    if options.topic is not None:
        topic: str = options.topic

        def named() -> set[str]:
            cluster.topic(topic, create=create)
            return {topic}

        named()  # Fail early if the topic does not exist.
        return named
    try:
        pattern = re.compile(options.include)
    except re.error as error:
        raise UsageError(f"--include {options.include} is not a valid regular expression: {error}") from None
    return lambda: {
        topic.name or ""
        for topic in cluster.metadata(None).topics
        if topic.name not in INTERNAL and pattern.fullmatch(topic.name or "")
    }


class Printer:
    """Prints records. `skips` is the value of --skip-message-on-error, or None for a command without that option."""

    def __init__(self, formatter: Formatter, max_messages: int, timeout_ms: int, *, skips: bool | None = None) -> None:
        self._formatter, self._max_messages, self._timeout_ms, self._skips = formatter, max_messages, timeout_ms, skips
        self._out = sys.stdout.buffer
        self.count = 0

    def run(self, poll: Callable[[int], Iterable[Consumed]]) -> None:
        """Print until --max-messages or --timeout-ms is reached. Raises BrokenPipeError if standard output is closed."""
        limit, timeout_ms = self._max_messages, self._timeout_ms
        last = time.monotonic()
        while limit == UNLIMITED or self.count < limit:
            left_ms = POLL_MS if timeout_ms < 0 else int(timeout_ms - (time.monotonic() - last) * 1000)
            before = self.count
            try:
                for consumed in poll(max(0, min(POLL_MS, left_ms))):
                    self._write(consumed)
                    if self.count == limit:
                        break
            finally:
                self._out.flush()
            if self.count > before:
                last = time.monotonic()
            elif left_ms <= 0:
                return

    def _write(self, consumed: Consumed) -> None:
        self.count += 1
        try:
            self._out.write(self._formatter.format(consumed))
        except Unreadable as error:
            where = f"{consumed.topic}-{consumed.partition} at offset {consumed.record.offset}"
            if not self._skips:
                remedy = "" if self._skips is None else "; --skip-message-on-error skips such records"
                raise Unreadable(f"{where}: {error}{remedy}") from None
            print(f"tinykraft {NAME}: {where}: {error}", file=sys.stderr)
