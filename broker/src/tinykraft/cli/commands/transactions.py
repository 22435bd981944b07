"""`tinykraft transactions`: look at transactions and end them, with the options and the output of kafka-transactions.sh.

A transaction hangs when a partition has it open and its coordinator does not. Nothing ends it then, and `read_committed`
consumers stop at its first offset: `find-hanging` shows such transactions, and `abort` ends one.
"""

import argparse
import time
from collections.abc import Callable, Iterator

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.describe_producers import ActiveProducer
from tinykraft_wire.protocol.messages.list_transactions import ListTransactionsRequest

from tinykraft.cli.client import transactions_admin as admin
from tinykraft.cli.client.cluster import Cluster
from tinykraft.cli.client.offsets import TopicPartition
from tinykraft.cli.failures import Failure, UsageError
from tinykraft.cli.options import Parser, client_settings, connect, make_parser, run
from tinykraft.cli.risks import checked, warn
from tinykraft.cli.tables import print_tabbed_table
from tinykraft.controller.risks import Risk, of_abort

# Here and in the rows, `*(…)` only keeps several columns on one source line.
LIST_HEADER = ("TransactionalId", "Coordinator", "ProducerId", "TransactionState")
DESCRIBE_HEADER = (
    *("CoordinatorId", "TransactionalId", "ProducerId", "ProducerEpoch", "TransactionState", "TransactionTimeoutMs"),
    *("CurrentTransactionStartTimeMs", "TransactionDurationMs", "TopicPartitions"),
)
PRODUCERS_HEADER = (
    *("ProducerId", "ProducerEpoch", "LatestCoordinatorEpoch"),
    *("LastSequence", "LastTimestamp", "CurrentTransactionStartOffset"),
)
HANGING_HEADER = (
    *("Topic", "Partition", "ProducerId", "ProducerEpoch"),
    *("CoordinatorEpoch", "StartOffset", "LastTimestamp", "Duration(min)"),
)
MINUTE_MS = 60_000
Command = Callable[[Cluster, argparse.Namespace], None]


def main(argv: list[str]) -> int:
    return run(_parser(), argv, _run)


def _parser() -> Parser:
    parser = make_parser("transactions", __doc__)
    commands = parser.add_subparsers(title="commands", metavar="COMMAND", required=True)

    def command(name: str, action: Command, text: str) -> Parser:
        subparser = commands.add_parser(name, help=text, description=text, allow_abbrev=False)
        subparser.set_defaults(action=action)
        return subparser

    short, integer, long = _whole_number(16), _whole_number(32), _whole_number(64)
    listing = command("list", _list, "list the transactional ids of all coordinators")
    listing.add_argument("--duration-filter", type=long, default=-1, metavar="MS", help="only transactions that began longer ago")
    listing.add_argument("--transactional-id-pattern", metavar="REGEX", help="only ids that match")
    describing = command("describe", _describe, "describe a transactional id as its coordinator knows it")
    describing.add_argument("--transactional-id", required=True, metavar="ID")
    producers = command("describe-producers", _describe_producers, "describe the producers that a partition remembers")
    producers.add_argument("--broker-id", type=integer, metavar="ID", help="ask this replica, not the leader")
    abort = command("abort", _abort, "abort a hanging transaction in one partition")
    for subparser in (producers, abort):
        subparser.add_argument("--topic", required=True)
        subparser.add_argument("--partition", type=integer, required=True)
    abort.add_argument("--start-offset", type=long, metavar="OFFSET", help="where the transaction begins")
    abort.add_argument("--producer-id", type=long, metavar="ID", help="instead of --start-offset, with both epochs")
    abort.add_argument("--producer-epoch", type=short, metavar="EPOCH")
    abort.add_argument("--coordinator-epoch", type=integer, metavar="EPOCH")
    hanging = command(
        "find-hanging", _find_hanging, "find transactions that are open in a partition and not at their coordinator"
    )
    hanging.add_argument("--broker-id", type=integer, metavar="ID", help="search the replicas of this broker")
    hanging.add_argument("--topic", help="search this topic")
    hanging.add_argument("--partition", type=integer, help="search this partition of --topic")
    hanging.add_argument(
        "--max-transaction-timeout", type=integer, default=15, metavar="MINUTES", help="only those idle for longer (default: 15)"
    )
    terminating = command(
        "forceTerminateTransaction", _terminate, "fence the producer of a transactional id, and abort its transaction"
    )
    terminating.add_argument("--transactionalId", dest="transactional_id", required=True, metavar="ID")
    return parser


def _whole_number(bits: int) -> Callable[[str], int]:
    """Return an argparse `type` for a signed integer of this many bits."""
    limit = 1 << bits - 1

    def number(text: str) -> int:
        if not -limit <= int(text) < limit:
            raise argparse.ArgumentTypeError(f"{text} is not between {-limit} and {limit - 1}")
        return int(text)

    return number


def _run(options: argparse.Namespace) -> int:
    with connect(options, "transactions", client_settings(options.command_config, [])) as cluster:
        options.action(cluster, options)
    return 0


# Commands that ask the transaction coordinators.


def _list(cluster: Cluster, options: argparse.Namespace) -> None:
    request = ListTransactionsRequest(
        duration_filter=max(options.duration_filter, -1), transactional_id_pattern=options.transactional_id_pattern or None
    )
    listed = admin.list_transactions(cluster, request)
    rows = [(state.transactional_id, node, state.producer_id, state.transaction_state) for node, state in listed]
    print_tabbed_table(LIST_HEADER, rows)


def _describe(cluster: Cluster, options: argparse.Namespace) -> None:
    node, found = admin.describe_transaction(cluster, options.transactional_id)
    start_ms = found.transaction_start_time_ms
    row = (
        *(node, found.transactional_id, found.producer_id, found.producer_epoch),
        *(found.transaction_state, found.transaction_timeout_ms),
        *((start_ms, _now_ms() - start_ms) if start_ms >= 0 else (None, None)),
        ",".join(f"{topic}-{index}" for topic, index in admin.partitions_in(found)),
    )
    print_tabbed_table(DESCRIBE_HEADER, [row])


def _terminate(cluster: Cluster, options: argparse.Namespace) -> None:
    # Fail for an unknown id. Kafka's tool creates it instead, so a misspelt id looks like a success.
    admin.describe_transaction(cluster, options.transactional_id)
    admin.fence_producer(cluster, options.transactional_id)


# Commands that ask the partitions.


def _describe_producers(cluster: Cluster, options: argparse.Namespace) -> None:
    rows = []
    for _, state in admin.describe_producers(cluster, [(options.topic, options.partition)], options.broker_id):
        identity = (state.producer_id, state.producer_epoch, state.coordinator_epoch)
        start_offset = state.current_txn_start_offset if state.current_txn_start_offset >= 0 else None
        rows.append((*identity, state.last_sequence, state.last_timestamp, start_offset))
    print_tabbed_table(PRODUCERS_HEADER, rows)


def _abort(cluster: Cluster, options: argparse.Namespace) -> None:
    partition = (options.topic, options.partition)
    if options.start_offset is not None:
        producers = admin.describe_producers(cluster, [partition], None)
        found = next((state for _, state in producers if 0 <= state.current_txn_start_offset == options.start_offset), None)
        if found is None:
            raise Failure(
                f"no open transaction begins at offset {options.start_offset} of {options.topic}-{options.partition}; "
                "describe-producers shows the open ones"
            )
    elif None in (options.producer_id, options.producer_epoch, options.coordinator_epoch):
        raise UsageError("abort needs --start-offset, or all of --producer-id, --producer-epoch and --coordinator-epoch")
    else:
        found = ActiveProducer(
            producer_id=options.producer_id, producer_epoch=options.producer_epoch, coordinator_epoch=options.coordinator_epoch
        )
    risks = checked(_risks_of_abort(cluster, partition, found.producer_id))  # Worked out before the abort, printed after it.
    admin.abort_transaction(cluster, partition, found)
    warn(risks)


def _risks_of_abort(cluster: Cluster, partition: TopicPartition, producer_id: int) -> Iterator[Risk]:
    """Yield a warning if the coordinator still has this transaction open. Aborting one that hangs is safe: nobody commits it."""
    yield from of_abort(awaited for _, awaited in _awaiting_markers(cluster, [producer_id]) if awaited == partition)


# Comparing the partitions with the coordinators.


def _find_hanging(cluster: Cluster, options: argparse.Namespace) -> None:
    if options.topic is None and options.broker_id is None:
        raise UsageError("find-hanging needs --topic or --broker-id, to limit the search")
    if options.topic is None and options.partition is not None:
        raise UsageError("--partition needs --topic")
    producers = admin.describe_producers(cluster, list(_partitions_to_search(cluster, options)), options.broker_id)
    now_ms = _now_ms()
    idle = [
        (partition, producer)
        for partition, producer in producers
        if producer.current_txn_start_offset >= 0  # -1 means that no transaction is open.
        and now_ms - producer.last_timestamp > options.max_transaction_timeout * MINUTE_MS
    ]
    awaited = set(_awaiting_markers(cluster, sorted({producer.producer_id for _, producer in idle}))) if idle else set()
    rows = [
        (
            *(*partition, producer.producer_id, producer.producer_epoch, producer.coordinator_epoch),
            *(producer.current_txn_start_offset, producer.last_timestamp, (now_ms - producer.last_timestamp) // MINUTE_MS),
        )
        for partition, producer in idle
        if (producer.producer_id, partition) not in awaited
    ]
    print_tabbed_table(HANGING_HEADER, rows)


def _partitions_to_search(cluster: Cluster, options: argparse.Namespace) -> Iterator[TopicPartition]:
    if options.partition is not None:
        yield options.topic, options.partition
        return
    for topic in cluster.metadata(None).topics if options.topic is None else [cluster.topic(options.topic)]:
        for partition in topic.partitions:
            if options.broker_id is None or options.broker_id in partition.replica_nodes:
                yield topic.name or "", partition.partition_index


def _awaiting_markers(cluster: Cluster, producer_ids: list[int]) -> Iterator[tuple[int, TopicPartition]]:
    """Yield each producer id with the partitions to which its coordinator will still send a transaction marker."""
    for _, listed in admin.list_transactions(cluster, ListTransactionsRequest(producer_id_filters=producer_ids)):
        try:
            _, found = admin.describe_transaction(cluster, listed.transactional_id)
        except KafkaError as error:
            # It may have expired since it was listed.
            if error.code is not ErrorCode.TRANSACTIONAL_ID_NOT_FOUND:
                raise
        else:
            yield from ((listed.producer_id, partition) for partition in admin.partitions_in(found))


def _now_ms() -> int:
    return time.time_ns() // 1_000_000
