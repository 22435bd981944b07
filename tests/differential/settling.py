"""Waits after a request until the work that it began in the background is done, so that the next answer does not depend on speed.

Each wait is for an exact state. If that never comes, the sequence goes on, and the comparison shows what is amiss.
"""

import time

from differential.messages import Values, errors, find, succeeded
from differential.symbols import Symbols
from differential.target import SHARED_TOPICS, Target, poll
from tinykraft_wire.protocol.errors import ErrorCode

CHANGE_PARTITIONS = {"CreateTopics", "CreatePartitions", "DeleteTopics", "AlterPartitionReassignments", "ElectLeaders"}
CHANGE_METADATA = CHANGE_PARTITIONS | {
    *("AlterConfigs", "IncrementalAlterConfigs", "CreateAcls", "DeleteAcls", "AlterClientQuotas", "AlterUserScramCredentials"),
    *("BrokerRegistration", "UnregisterBroker"),
}
END_TRANSACTIONS = {"EndTxn", "InitProducerId"}
NOT_YET_CREATED = (ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, ErrorCode.LEADER_NOT_AVAILABLE)
DEBUGGING_REPLICA, LATEST = -2, -1


def settle(target: Target, symbols: Symbols, api: str, request: Values, answer: Values) -> None:
    creates_topics = api == "Metadata" and request.get("allow_auto_topic_creation", True) and errors(answer)
    if creates_topics:
        names = {topic["name"] for topic in answer["topics"] if topic["error_code"] in NOT_YET_CREATED}
        poll(lambda: names <= {topic["name"] for topic in target.ask("Metadata", topics=None)["topics"]}, 1)
    if creates_topics or (api in CHANGE_METADATA and not request.get("validate_only")):
        target.await_metadata()
    if api in END_TRANSACTIONS and request["transactional_id"]:
        poll(lambda: _has_written_markers(target, request["transactional_id"]))
    if api == "Produce":
        # With LogAppendTime, two batches of the same millisecond would tie in a search for the largest timestamp.
        appended_ms = max(find(answer, "log_append_time_ms"), default=-1)
        poll(lambda: time.time_ns() // 1_000_000 > appended_ms, 1)
    may_append = api == "Produce" or (api in END_TRANSACTIONS and request["transactional_id"])
    if creates_topics or api in CHANGE_PARTITIONS or (may_append and len(target.nodes) > 1):
        poll(lambda: _replicas_agree(target, symbols))
    if api == "ShareGroupHeartbeat" and succeeded(answer) and answer["member_epoch"] > 0:
        poll(lambda: _has_initialized_shares(target, request), 1)
    if api in ("ShareFetch", "ShareAcknowledge") and request["share_session_epoch"] in (-1, 0):
        # Kafka loads a state, and releases a closed session's records, in the background. These reads queue behind that work.
        groups = [{"group_id": "absent", "topics": [{"topic_name": "shared-b", "partitions": [0]}]}]
        for _ in range(2):
            target.ask("DescribeShareGroupOffsets", groups=groups)


def _has_written_markers(target: Target, transactional_id: str) -> bool:
    answers = [node.ask("DescribeTransactions", transactional_ids=[transactional_id]) for node in target.nodes.values()]
    return not any(state.startswith("Prepare") for answer in answers for state in find(answer, "transaction_state"))


def _replicas_agree(target: Target, symbols: Symbols) -> bool:
    """Whether every replica of the sequence's partitions is in sync, and has the leader's log end as its high watermark."""
    for topic in target.ask("Metadata", topics=None)["topics"]:
        name = topic["name"]
        symbols.learn_topic(name, topic["topic_id"])
        for partition in topic["partitions"] if name.startswith(symbols.prefix) else ():
            index, replicas = partition["partition_index"], partition["replica_nodes"]
            if set(partition["isr_nodes"]) != set(replicas) or partition["leader_id"] not in replicas:
                return False
            latest = [{"name": name, "partitions": [{"partition_index": index, "timestamp": LATEST}]}]
            answer = target.nodes[partition["leader_id"]].ask("ListOffsets", replica_id=DEBUGGING_REPLICA, topics=latest)
            (end,) = find(answer, "offset")
            wanted = {"partition": index, "fetch_offset": end, "current_leader_epoch": partition["leader_epoch"]}
            at_end = [{"topic": name, "partitions": [wanted]}]
            answers = [target.nodes[node].ask("Fetch", 12, topics=at_end) for node in replicas]
            if end < 0 or any(find(answer, "high_watermark") != [end] for answer in answers):
                return False
    return True


def _has_initialized_shares(target: Target, request: Values) -> bool:
    """Whether the group has a state for the subscribed topics. Before that, Kafka assigns none of their partitions."""
    answer = target.ask("DescribeShareGroupOffsets", groups=[{"group_id": request["group_id"], "topics": None}])
    return SHARED_TOPICS.keys() & (request["subscribed_topic_names"] or ()) <= set(find(answer, "topic_name"))
