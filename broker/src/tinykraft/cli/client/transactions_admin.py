"""Sends the admin requests of `tinykraft transactions` to the right broker, retrying while a leader or coordinator moves."""

from tinykraft_wire.client.retriable import STALE_COORDINATOR, STALE_METADATA
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.describe_producers import (
    ActiveProducer,
    DescribeProducersRequest,
    DescribeProducersResponse,
    TopicRequest,
)
from tinykraft_wire.protocol.messages.describe_transactions import (
    DescribeTransactionsRequest,
    DescribeTransactionsResponse,
    TransactionState,
)
from tinykraft_wire.protocol.messages.init_producer_id import InitProducerIdRequest, InitProducerIdResponse
from tinykraft_wire.protocol.messages.list_transactions import ListTransactionsRequest, ListTransactionsResponse
from tinykraft_wire.protocol.messages.list_transactions import TransactionState as Listing
from tinykraft_wire.protocol.messages.write_txn_markers import (
    WritableTxnMarker,
    WritableTxnMarkerTopic,
    WriteTxnMarkersRequest,
    WriteTxnMarkersResponse,
)

from tinykraft.cli.client.cluster import Cluster
from tinykraft.cli.client.offsets import TopicPartition, by_leader
from tinykraft.cli.client.retrying import with_retries
from tinykraft.cli.failures import check

LEADER_MOVED = STALE_METADATA - {ErrorCode.UNKNOWN_TOPIC_OR_PARTITION}
# The fencing producer begins no transaction, so it uses a transaction timeout that every broker allows.
FENCING_TIMEOUT_MS = 1


def list_transactions(cluster: Cluster, request: ListTransactionsRequest) -> list[tuple[int, Listing]]:
    """Return the transactions that match the request's filters, each with the node id of its coordinator."""

    def ask() -> list[tuple[int, Listing]]:
        found = []
        for node_id in cluster.node_ids():
            response = cluster.node(node_id).ask(request, ListTransactionsResponse)
            check(response.error_code, f"the transactions of broker {node_id}")
            found += [(node_id, state) for state in sorted(response.transaction_states, key=lambda state: state.transactional_id)]
        return found

    return with_retries(ask, [ErrorCode.COORDINATOR_LOAD_IN_PROGRESS])


def describe_transaction(cluster: Cluster, transactional_id: str) -> tuple[int, TransactionState]:
    """Return the coordinator's node id and the transaction's state. Raises KafkaError for an unknown transactional id."""

    def ask() -> tuple[int, TransactionState]:
        node_id = cluster.transaction_coordinator(transactional_id).node_id
        request = DescribeTransactionsRequest(transactional_ids=[transactional_id])
        found = cluster.node(node_id).ask(request, DescribeTransactionsResponse).transaction_states[0]
        check(found.error_code, f"transactional id '{transactional_id}'")
        return node_id, found

    return with_retries(ask, STALE_COORDINATOR)


def partitions_in(transaction: TransactionState) -> list[TopicPartition]:
    return sorted((topic.topic, index) for topic in transaction.topics for index in topic.partitions)


def fence_producer(cluster: Cluster, transactional_id: str) -> None:
    """Take the id over as a new producer would, and wait until the open transaction is aborted."""

    def ask() -> None:
        request = InitProducerIdRequest(transactional_id=transactional_id, transaction_timeout_ms=FENCING_TIMEOUT_MS)
        coordinator = cluster.node(cluster.transaction_coordinator(transactional_id).node_id)
        check(coordinator.ask(request, InitProducerIdResponse).error_code, f"transactional id '{transactional_id}'")

    with_retries(ask, {*STALE_COORDINATOR, ErrorCode.CONCURRENT_TRANSACTIONS})


def describe_producers(
    cluster: Cluster, partitions: list[TopicPartition], broker_id: int | None
) -> list[tuple[TopicPartition, ActiveProducer]]:
    """Return the active producers of these partitions, according to their leaders or to the replicas on `broker_id`."""

    def ask() -> list[tuple[TopicPartition, ActiveProducer]]:
        names = sorted({topic for topic, _ in partitions})
        if broker_id is None:
            targets = {name: cluster.leaders(name) for name in names}
        else:
            targets = {name: {state.partition_index: broker_id for state in cluster.topic(name).partitions} for name in names}
        found = []
        for node_id, topics in by_leader(partitions, targets).items():
            asked = [TopicRequest(name=name, partition_indexes=indexes) for name, indexes in topics.items()]
            for topic in cluster.node(node_id).ask(DescribeProducersRequest(topics=asked), DescribeProducersResponse).topics:
                for result in topic.partitions:
                    check(result.error_code, f"{topic.name}-{result.partition_index} on broker {node_id}", result.error_message)
                    found += [((topic.name, result.partition_index), producer) for producer in result.active_producers]
        return sorted(found, key=lambda pair: (pair[0], pair[1].producer_id))

    return with_retries(ask, LEADER_MOVED if broker_id is None else ())


def abort_transaction(cluster: Cluster, partition: TopicPartition, producer: ActiveProducer) -> None:
    """Write an abort marker to one partition, without involving the transaction's coordinator."""
    topic, index = partition
    marker = WritableTxnMarker(
        producer_id=producer.producer_id,
        producer_epoch=producer.producer_epoch,
        transaction_result=False,  # False means abort.
        topics=[WritableTxnMarkerTopic(name=topic, partition_indexes=[index])],
        # The epoch is -1 until a producer's first marker. 0 is the lowest valid epoch, so it cannot lock out a coordinator.
        coordinator_epoch=max(producer.coordinator_epoch, 0),
    )

    def ask() -> None:
        (leader,) = by_leader([partition], {topic: cluster.leaders(topic)})
        response = cluster.node(leader).ask(WriteTxnMarkersRequest(markers=[marker]), WriteTxnMarkersResponse)
        check(response.markers[0].topics[0].partitions[0].error_code, f"{topic}-{index}")

    with_retries(ask, LEADER_MOVED)
