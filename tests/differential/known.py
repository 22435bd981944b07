"""The one list of known differences from Apache Kafka. It is the source of "Differences that can hide a bug" in the manual.

Being more lenient than Kafka is no reason for an entry, unless a released program or a promise depends on it.
"""

import re
from collections.abc import Callable
from dataclasses import dataclass
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Any

from differential.comparison import Difference
from differential.messages import Values, errors, find
from differential.target import BROKER_CONFIG
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.types import ZERO_UUID

MANUAL = Path(__file__).parents[2] / "docs" / "testing.md"
TABLE_HEADER = "| here | Apache Kafka | what to do |\n|---|---|---|\n"
ACL_CODES = (
    *("resource_type", "resource_type_filter", "resource_pattern_type", "pattern_type_filter"),
    *("operation", "permission_type"),
)


@dataclass(frozen=True)
class Known:
    """A difference that stays. Its first three fields are a row of the manual. One without advice is left out there."""

    here: str
    kafka: str
    advice: str = ""
    # Patterns for the kinds of difference that it explains, and a further condition. Differences of timing or of settings have
    # none, because the sequences wait for exact states and run with equal settings.
    kinds: tuple[str, ...] = ()
    when: Callable[[Difference], bool] = lambda difference: True
    # Why it is not mended, for an entry with `kinds`. Without advice: why it hides no bug, or which row warns of it.
    reason: str = ""


def _deliveries(ranges: list[Values]) -> dict[int, int]:
    return {offset: each["delivery_count"] for each in ranges for offset in range(each["first_offset"], each["last_offset"] + 1)}


def _sent(difference: Difference, *names: str) -> list[Any]:
    return find(difference.step.values, *names)


def _replaces_a_refused_partition(difference: Difference) -> bool:
    """Whether a partition got a refused one's room in a small response, or its right to one batch over the limit (KIP-74)."""
    if ErrorCode.NOT_LEADER_OR_FOLLOWER not in errors(difference.our_response) or len(_sent(difference, "partition")) < 2:
        return False
    is_one_batch = "records: more here" in difference.kind and not difference.kafka and len(difference.ours) == 1
    # On Kafka that batch does not fit, and so its aborted transactions are null.
    is_one_batch |= "aborted_transactions" in difference.kind and difference.kafka is None
    return difference.step.values["max_bytes"] < 1000 or (is_one_batch and min(_sent(difference, "partition_max_bytes")) < 1000)


def _continues_a_session(difference: Difference) -> bool:
    """Whether a Fetch also asks for what earlier requests of its session have named."""
    return bool(difference.step.values.get("session_epoch", -1) > 0)


def _raises_the_epoch_for_an_assignor(difference: Difference) -> bool:
    """Whether a heartbeat that names an assignor got one more epoch here. Its assignment may then differ too."""
    names_one = difference.step.values["server_assignor"] is not None
    return names_one and difference.our_response["member_epoch"] == difference.kafka_response["member_epoch"] + 1


KNOWN = (
    Known(
        "Other brokers than the fixtures, `test-cluster` and the image's default command accept "
        "[a few more requests](broker.md#strict-requests), and send whole batches.",
        "It refuses them, and cuts batches.",
        "Set `request.strict.enable=true`.",
    ),
    Known(
        "With one broker, a new topic is known at once.",
        "Metadata may lag.",
        '`fail("Metadata", "UNKNOWN_TOPIC_OR_PARTITION", topic=topic, times=3)`',
    ),
    Known(
        "A killed leader is replaced within a second.",
        "It takes about 10 s.",
        '`pause` the leader, which is then replaced after about 9 s. Test timeouts with `delay("Produce", 10)`.',
    ),
    Known(
        "Coordinators load within milliseconds.",
        "They take longer.",
        '`fail("FindCoordinator", "COORDINATOR_NOT_AVAILABLE", times=3)`, `fail("OffsetFetch", '
        '"COORDINATOR_LOAD_IN_PROGRESS", times=3)`',
    ),
    Known(
        "A waiting write fails once the ISR is too small.",
        "It times out.",
        '`fail("Produce", "REQUEST_TIMED_OUT")`',
    ),
    Known(
        "A transaction waits for the previous one's markers.",
        "The client retries.",
        '`fail("AddPartitionsToTxn", "CONCURRENT_TRANSACTIONS")`',
    ),
    Known(
        "A new classic group starts at once, and [other groups](groups.md#differences-from-apache-kafka) assign partitions "
        "sooner.",
        "It waits 3 s, and the others take a heartbeat of 5 s.",
        "Set `group.initial.rebalance.delay.ms=3000`, and wait for the assignment, not for a fixed time.",
    ),
    Known(
        "[Share consumers](groups.md#where-share-groups-differ-from-apache-kafka) never get transaction markers.",
        "librdkafka can stall on one.",
        "Test on Kafka too.",
    ),
    Known(
        "No batch overtakes a [refused one](reliability.md#a-refused-first-batch) of its idempotent producer.",
        "It can overtake the first, which librdkafka then reports as delivered.",
        "Check that each delivery report has an offset.",
        kinds=(
            "Produce *error_code: NONE on Kafka, NOT_ENOUGH_REPLICAS here",
            "Produce *error_code: OUT_OF_ORDER_SEQUENCE_NUMBER on Kafka, NOT_ENOUGH_REPLICAS here",
        ),
        when=lambda difference: max(_sent(difference, "base_sequence"), default=0) > 0,
        reason="A bug in Kafka (KAFKA-15591), which loses acknowledged records (ADR 0197).",
    ),
    Known(
        "A share group reads an [added partition](broker.md#bugs-of-apache-kafka-43) from its start.",
        "With `latest`, it skips the first records.",
        "Set `share.auto.offset.reset=earliest`.",
        reason="A bug in Kafka (KAFKA-20742). Sequences add no partition to a share group's topic; tests/conformance does.",
    ),
    Known(
        "A static KIP-848 member can repeat its join.",
        "It gets the fatal `UNRELEASED_INSTANCE_ID`.",
        "Restart such a consumer after its session timeout.",
        kinds=("ConsumerGroupHeartbeat error_code: UNRELEASED_INSTANCE_ID on Kafka, NONE here",),
        # Each member of the family has an instance id of its own. Any other member must still be refused.
        when=lambda difference: difference.step.values["instance_id"] == f"instance-{difference.step.values['member_id']}",
        reason="A bug in Kafka (its pull request 23542), by which one lost response stops a consumer.",
    ),
    Known(
        "A group whose members change their `group.remote.assignor` is assigned anew.",
        "Static members keep the old assignment.",
        "Let a member join or leave afterwards.",
        kinds=("ConsumerGroupHeartbeat member_epoch: differs", "ConsumerGroupHeartbeat assignment*"),
        when=_raises_the_epoch_for_an_assignor,
        reason="A bug in Kafka (KAFKA-20434).",
    ),
    Known(
        "A commit after the transaction's timeout gets `PRODUCER_FENCED`.",
        "Java's gets `INVALID_TXN_STATE`.",
        "Create a new producer after either.",
        kinds=("EndTxn error_code: INVALID_TXN_STATE on Kafka, PRODUCER_FENCED here",),
        when=lambda difference: difference.step.version >= 5 and difference.step.values["committed"],
        reason="A bug in Kafka (KAFKA-20785). Both refuse a commit in the epoch of an aborted transaction.",
    ),
    Known(
        "A follower refuses a consumer that names neither a leader epoch nor a rack, unless a replica selector is set.",
        "It serves it from Fetch version 11 on.",
        "Expect a client without leader epochs to stay with a former leader, and to get records later there.",
        kinds=(
            "Fetch*NOT_LEADER_OR_FOLLOWER here",
            "Fetch *: more here",
            "Fetch node_endpoints.node_id: differs",
            "Fetch: waits on Kafka, *",
            "Fetch responses.partitions.records.*: differs",
            "Fetch responses.partitions.aborted_transactions: differs",
        ),
        when=lambda difference: (
            difference.step.version >= 11
            and (min(_sent(difference, "current_leader_epoch"), default=0) < 0 or _continues_a_session(difference))
            and not difference.step.values["rack_id"]
            and max(_sent(difference, "replica_id")) < 0
            and (
                "node_endpoints" in difference.kind
                or ErrorCode.NOT_LEADER_OR_FOLLOWER in errors(difference.ours)
                or _replaces_a_refused_partition(difference)
            )
        ),
        reason="The released Celery transport and command line tools name no epoch, and find a new leader through this error.",
    ),
    Known(
        "A Produce request with null for its records gets an error.",
        "It is never answered.",
        kinds=("Produce: waits on Kafka, *",),
        when=lambda difference: None in _sent(difference, "records"),
        reason="Kafka fails with a NullPointerException, also in its handling of that failure. Neither stores anything.",
    ),
    Known(
        "An empty AddPartitionsToTxn, and WriteTxnMarkers with a repeated partition or an empty marker, are answered.",
        "They are never answered.",
        kinds=("AddPartitionsToTxn: waits on Kafka, *", "WriteTxnMarkers: waits on Kafka, *"),
        when=lambda difference: (
            difference.step.values.get("transactions") == []
            or any(not marker["topics"] for marker in difference.step.values.get("markers", [])[1:])
            or len(indexes := _sent(difference, "partition_indexes")) > len(set(indexes))
        ),
        reason="Kafka waits for a number of results that never comes. Only brokers and tools send these requests.",
    ),
    Known(
        "A Fetch with a negative size or an unknown isolation level gets `INVALID_REQUEST` for each partition.",
        "It fails with an exception, for a size only if there are records to read.",
        kinds=(
            "Fetch*INVALID_REQUEST here",
            "Fetch responses*: more here",
            "Fetch node_endpoints: fewer here",
            "Fetch error_code: UNKNOWN_SERVER_ERROR on Kafka, NONE here",
        ),
        when=lambda difference: (
            (bool(errors(difference.ours)) or "node_endpoints" in difference.kind)
            and (
                min(_sent(difference, "max_bytes", "partition_max_bytes")) < 0
                or _sent(difference, "isolation_level")[0] not in (0, 1)
            )
        ),
        reason="Both refuse such a client, and bad input gets a clear error here.",
    ),
    Known(
        "A fetch skips batches that compaction has emptied.",
        "A response may have only such batches.",
        "Test compacted topics on Kafka too; KafkaJS and kafka-go can stall.",
        reason="Our compaction leaves more of them, so clients would stall where they do not on Kafka (ADR 0030).",
    ),
    Known(
        "A record from before 1970 is compacted.",
        "It stops its partition's compaction, so deleted values stay readable.",
        "Send no negative timestamps.",
    ),
    Known(
        "A batch with too many rejected records gets its error without a list of them.",
        "The list has no bound.",
        reason="Clients then fail every record of the batch, and no ordinary request has so many (ADR 0170).",
    ),
    Known(
        "A batch that the broker compresses has the size that our codecs give it.",
        "It can be some bytes larger or smaller.",
        reason="No client can predict either size. Sequences cut no such batch.",
    ),
    Known(
        "A reassignment that names a partition twice raises its leader epoch once.",
        "It raises it twice.",
        reason="Clients only compare epochs. Sequences that remove replicas name each partition once.",
    ),
    Known(
        "DescribeTopicPartitions refuses only the topic with an empty name.",
        "Without an authorizer, the whole request fails with an exception.",
        kinds=("DescribeTopicPartitions topics.error_code: UNKNOWN_SERVER_ERROR on Kafka, NONE here",),
        when=lambda difference: "" in _sent(difference, "name"),
        reason="Both refuse that name, and bad input gets a clear error here.",
    ),
    Known(
        "A waiting fetch ends as soon as its leader epoch is outdated, or its offset is deleted.",
        "If the leader stays, it gets the same error only with further records, or when its wait is over.",
        kinds=("Fetch: waits on Kafka, FENCED_LEADER_EPOCH here", "Fetch: waits on Kafka, OFFSET_OUT_OF_RANGE here"),
        when=lambda difference: difference.step.resumes is not None,
        reason="The client must handle the same error on both.",
    ),
    Known(
        "A client that may not write gets the authorization error even for a batch of an unknown format.",
        "It gets `CORRUPT_MESSAGE`.",
        kinds=("Produce *: CORRUPT_MESSAGE on Kafka, *_AUTHORIZATION_FAILED here",),
        reason="Both refuse the batch. Kafka fails while it looks for transactional batches, before it asks its authorizer.",
    ),
    Known(
        "A checked batch with stray bytes after its compressed data, or a wrong lz4 content checksum, is refused.",
        "It is often stored.",
        reason="Our codecs cannot read it, so compaction and searches by time would fail on it later.",
    ),
    Known(
        "A Fetch with the topic id zero gets `UNKNOWN_TOPIC_ID`.",
        "It fails with an exception.",
        kinds=("Fetch error_code: UNKNOWN_SERVER_ERROR on Kafka, NONE here",),
        when=lambda difference: (
            str(ZERO_UUID) in find(difference.ours, "topic_id")  # An earlier request of the session may have named it.
            and ErrorCode.UNKNOWN_TOPIC_ID in errors(difference.ours)
        ),
        reason="Both refuse the request, and bad input gets a clear error here.",
    ),
    Known(
        "A Fetch may close a session with any id.",
        "The eight largest ids fail with an exception.",
        kinds=("Fetch error_code: UNKNOWN_SERVER_ERROR on Kafka, NONE here", "Fetch: UNKNOWN_SERVER_ERROR on Kafka, waits here"),
        when=lambda difference: difference.step.values.get("session_id") == 2**31 - 1,
        reason="Kafka looks for a ninth shard of its session cache, which has eight. A client sends only ids that it was given.",
    ),
    Known(
        "Lists keep their order, and Metadata its controller.",
        "Both can vary.",
        "Match results by name, never by position.",
    ),
    Known(
        r"Under the flag `i`, the pattern `\p{Ll}` matches capital letters too.",
        "It does not.",
        reason="A bug in RE2/J, which docs/groups.md lists.",
    ),
    Known(
        "Three brokers default to three replicas and `min.insync.replicas=2`.",
        "Both default to 1.",
        "Use your production settings, also for `num.partitions` and `auto.create.topics.enable`.",
    ),
    Known(
        "Only byte quotas apply.",
        "Request rates are throttled too.",
        "`delay` the requests.",
    ),
    Known(
        "An unclean election picks the most complete log.",
        "It may pick a shorter one.",
        "Do not conclude that unclean elections are safe.",
    ),
    Known(
        "The fixtures and the image accept [more SCRAM logins](security.md#logins-that-kafka-4-refuses).",
        "They fail.",
        "Set `sasl.scram.strict.enable=true`.",
    ),
    Known(
        "A JWKS URL alone enables signature checks, and JAAS entries need no listener prefix.",
        "It needs [a handler class](security.md#oauthbearer) and the prefix.",
        "Try your broker configuration on Kafka.",
    ),
    Known(
        "Most [run-time changes](broker.md#changing-settings-at-run-time) of listeners, SASL and TLS are "
        "refused, and Java classes are not loaded.",
        "It validates and applies them.",
        "Give such settings at start-up.",
    ),
    Known(
        "A member that waits for partitions is told to ask again within 250 ms.",
        "It gets the usual heartbeat interval.",
        kinds=("*GroupHeartbeat heartbeat_interval_ms: differs",),
        when=lambda difference: difference.ours == 250,
        reason="Rebalances end sooner (ADR 0065). The row on groups that assign partitions sooner warns of it.",
    ),
    Known(
        "A classic group accepts a malformed subscription, and refuses a member whose protocols are all listed twice.",
        "Either can stall the rebalance for good.",
        "Use the assignors of a client library, or test on Kafka too.",
        reason="Kafka means to ignore such a subscription, but fails with an exception. Sequences send neither.",
    ),
    Known(
        "A search by time finds the batch of a record whose offset lies before the log's start.",
        "It skips that batch.",
        reason="Both accept a negative offset delta, which no client sends. Here the search cannot tell that from a wrong "
        "maximum timestamp (ADR 0137). Sequences do not search by time after such a record.",
    ),
    Known(
        "A search by time continues past deleted records.",
        "It can find nothing.",
        "Handle the offset -1.",
        reason="Kafka searches one segment, even if its matches are deleted. Sequences with both do not search by time.",
    ),
    Known(
        "A batch that is a duplicate or out of sequence begins no new segment.",
        "It can, and a Fetch then ends there.",
        reason="A response may end at any batch on both. Sequences begin segments only with valid batches.",
    ),
    Known(
        "Joining without a subscription is harmless.",
        "All members can lose their partitions.",
        "Subscribe first.",
        reason="Just after a member has left, Kafka takes all subscriptions for equal. Sequences do not join so at that moment.",
    ),
    Known(
        "A share group's first member gets its partitions on joining.",
        "It gets them with its next heartbeat.",
        kinds=("ShareGroupHeartbeat assignment.topic_partitions: more here",),
        when=lambda difference: difference.step.values["member_epoch"] == 0 and not difference.kafka,
        reason="It saves a heartbeat interval (ADR 0065). The row on groups that assign partitions sooner warns of it.",
    ),
    Known(
        "A classic member that changes its instance id keeps its partitions.",
        "It gets none at first.",
        reason="A bug in Kafka, which sequences avoid. The row on groups that assign partitions sooner warns of it.",
    ),
    Known(
        "The first of `group.consumer.assignors` wins a tie.",
        "Either may win.",
        "Give all members one assignor.",
        reason="Kafka's choice depends on the history of a hash map. Sequences have no ties.",
    ),
    Known(
        "Of members with equal claims, the uniform assignor gives a spare partition to the lowest member id.",
        "The hashes of the ids decide.",
        reason="Clients draw their ids at random, so either member gets it on both. Sequences have no such tie.",
    ),
    Known(
        "Share groups redeliver promptly, in merged ranges, and never a finished record.",
        "None of that is certain.",
        "Expect duplicates, delays and single offsets.",
    ),
    Known(
        "A delayed write or initialization of a share partition's state cannot undo progress.",
        "It can lower the start offset, or make a finished record available.",
        reason="Finished records stay finished (ADR 0066). Sequences send no such request. The row on redelivery warns of it.",
    ),
    Known(
        "Neighbouring records that are delivered again form one range.",
        "After a partial acknowledgement or acquisition, each has its own.",
        kinds=("ShareFetch responses.partitions.acquired_records: fewer here",),
        when=lambda difference: _deliveries(difference.kafka) == _deliveries(difference.ours),
        reason="The same records are acquired, with the same delivery counts. The row on redelivery warns of it.",
    ),
    Known(
        "In a share fetch, only the first batch may exceed its partition's part of `max_bytes`.",
        "A second one may, if Kafka has cached the log positions of some partitions and reads the others separately.",
        reason="A client must take a response beyond its limit on both. Sequences fetch one partition.",
    ),
    Known(
        "A share fetch takes a `batch_size` below 1 for 1.",
        "Ranges can be invalid.",
        "Send a positive one.",
        kinds=("ShareFetch responses.partitions.acquired_records: fewer here",),
        when=lambda difference: any(each["first_offset"] > each["last_offset"] for each in difference.kafka),
        reason="A bug in Kafka, if the start offset lies within a batch.",
    ),
    Known(
        "A share fetch with an unknown acquire mode gets `INVALID_REQUEST`, even if its session is wrong too.",
        "It gets the session's error.",
        kinds=(
            "ShareFetch error_code: INVALID_SHARE_SESSION_EPOCH on Kafka, INVALID_REQUEST here",
            "ShareFetch error_code: SHARE_SESSION_NOT_FOUND on Kafka, INVALID_REQUEST here",
        ),
        when=lambda difference: (
            (request := difference.step.values).get("share_acquire_mode", 0) not in (0, 1)
            and request["share_session_epoch"] != -1
            and not request["is_renew_ack"]
        ),
        reason="Both refuse the request. We validate it first, so that an invalid request does not advance the session's epoch.",
    ),
    Known(
        "The end of a share session releases all of its member's records.",
        "Those of a partition that is no longer in the session stay locked until the lock expires.",
        reason="The row on redelivery warns of it. Sequences keep a partition with acquired records in the session.",
    ),
    Known(
        "A reset of a share group's offsets raises the group's epoch.",
        "The epoch stays.",
        reason="The new epoch fences leaders that have the old state (ADR 0066). Sequences compare no epochs after a reset.",
    ),
    Known(
        "A recreated share group starts above the deleted one's epoch.",
        "It starts at 1 again.",
        reason="The new epoch fences leaders that have the old state (ADR 0066). Sequences compare no epochs after a deletion.",
    ),
    Known(
        "Resetting a negative partition of a share group gets `UNKNOWN_TOPIC_OR_PARTITION`.",
        "The whole request fails with an exception.",
        kinds=("AlterShareGroupOffsets error_code: UNKNOWN_SERVER_ERROR on Kafka, NONE here",),
        when=lambda difference: min(find(difference.step.values, "partition_index"), default=0) < 0,
        reason="Both refuse the partition. Kafka checks only the upper bound.",
    ),
    Known(
        "A share group's offset in a partition that does not exist is described at once, as -1.",
        "The same answer comes after several retries.",
        kinds=("DescribeShareGroupOffsets: waits on Kafka, NONE here",),
        when=lambda difference: any(index > 0 for index in find(difference.ours, "partition_index")),  # Its topic has one.
        reason="Kafka's client of the share coordinator takes the partition for one whose metadata is late.",
    ),
    Known(
        "An unknown topic id in a share session gets `UNKNOWN_TOPIC_ID`.",
        "The whole request fails with an exception.",
        kinds=("Share[FA]* error_code: UNKNOWN_SERVER_ERROR on Kafka, NONE here",),
        when=lambda difference: not all(symbol.startswith("<id of") for symbol in find(difference.step.values, "topic_id")),
        reason="Kafka means to answer as we do, but first asks its authorizer about a topic without a name. "
        "The row on errors warns of it.",
    ),
    Known(
        "A share group's start offset and lag are current.",
        "They are -1 until an acknowledgement, then trail.",
        "Treat -1 as unknown.",
        kinds=("DescribeShareGroupOffsets *.start_offset: differs", "DescribeShareGroupOffsets *.lag: differs"),
        when=lambda difference: difference.kafka == -1 or (difference.ours > difference.kafka) == ("start" in difference.kind),
        reason="See ADR 0066.",
    ),
    Known(
        "The feature `streams.version` is not supported.",
        "It is.",
        kinds=(
            "ApiVersions supported_features: fewer here",
            "UpdateFeatures error_code: NONE on Kafka, INVALID_UPDATE_VERSION here",
        ),
        when=lambda difference: "streams.version" in find(difference.step.values, "feature") + find(difference.kafka, "name"),
        reason="Streams groups are not served, and feature levels name only what is built (ADR 0009).",
    ),
    Known(
        "A group's `streams.*` settings are stored even outside the broker's bounds for them.",
        "They are refused.",
        reason="Streams groups are not served, so these settings have no effect (ADR 0056). Sequences do not send them.",
    ),
    Known(
        "OffsetCommit's largest retention time keeps the offset.",
        "It overflows, and the offset expires.",
        "Send -1.",
    ),
    Known(
        "`__share_group_state` ignores `log.retention.bytes`.",
        "It applies.",
        "Give that topic `retention.bytes=-1`.",
    ),
    Known(
        "Errors name their cause.",
        "Messages differ or are null; whole requests can get `UNKNOWN_SERVER_ERROR`.",
        "Check the top-level code; never parse messages.",
        kinds=("*error_code: UNKNOWN_SERVER_ERROR on Kafka, *",),
        when=lambda difference: not difference.kind.endswith(" NONE here"),
        reason="Both refuse the request, and bad input gets a clear error here.",
    ),
    Known(
        "FetchSnapshot gets an error for its partition.",
        "The whole request fails with `UNKNOWN_SERVER_ERROR`.",
        kinds=("FetchSnapshot error_code: UNKNOWN_SERVER_ERROR on Kafka, NONE here",),
        when=lambda difference: bool(errors(difference.ours)),
        reason="Both refuse the request, and Kafka does it by an exception.",
    ),
    Known(
        "An ACL or a filter with the code UNKNOWN fails the whole request with `INVALID_REQUEST`.",
        "The connection is closed.",
        kinds=("*Acls: closes on Kafka, INVALID_REQUEST here", "*Acls: closes on Kafka, CLUSTER_AUTHORIZATION_FAILED here"),
        when=lambda difference: 0 not in find(difference.ours, "error_code") and 0 in find(difference.step.values, *ACL_CODES),
        reason="Neither changes anything. Kafka fails with an exception while it parses the request.",
    ),
    Known(
        "AlterConfigs refuses a resource that is named twice.",
        "It may never answer.",
        kinds=("AlterConfigs: waits on Kafka, INVALID_REQUEST here",),
        when=lambda difference: difference.step.change == "resources: repeated",
        reason="Kafka decides on the same error, but its response is lost.",
    ),
    Known(
        "The name of a broker setting has 1 to 255 characters.",
        "Any name is stored.",
        kinds=("*AlterConfigs responses.error_code: * on Kafka, INVALID_REQUEST here",),
        when=lambda difference: (
            difference.step.change
            in ("resources.configs.name: empty", "resources.configs.name: long", "resources.configs: unknown")
            and difference.kafka["resource_type"] == BROKER_CONFIG
            and difference.kind.split()[2] in ("NONE", "INVALID_CONFIG")
        ),
        reason="Unknown names are stored and logged, so they have a bound (docs/broker.md). No setting has such a name.",
    ),
    Known(
        "A cursor beyond a topic's last partition gives no next cursor for it.",
        "The largest partition number gives a negative one.",
        kinds=("DescribeTopicPartitions next_cursor: differs", "DescribeTopicPartitions topics: more here"),
        when=lambda difference: difference.step.change == "cursor.partition_index: maximum",
        reason="An integer overflows in Kafka.",
    ),
    Known(
        "GetTelemetrySubscriptions can be repeated at once.",
        "It is refused until the push interval has passed.",
        kinds=("GetTelemetrySubscriptions error_code: THROTTLING_QUOTA_EXCEEDED on Kafka, NONE here",),
        reason="Telemetry is not built, so no client instance is remembered. Clients are not offered the API (ADR 0056).",
    ),
    Known(
        "A quorum request from a node that is no voter, or for another voter, is refused as such, whatever its epoch.",
        "A stale epoch is refused first.",
        kinds=(
            "Vote error_code: NONE on Kafka, INVALID_VOTER_KEY here",
            "BeginQuorumEpoch error_code: NONE on Kafka, INVALID_VOTER_KEY here",
            *(
                f"{api} topics.partitions.error_code: FENCED_LEADER_EPOCH on Kafka, {code} here"
                for api in ("Vote", "*QuorumEpoch")
                for code in ("INCONSISTENT_VOTER_SET", "INVALID_VOTER_KEY")
            ),
        ),
        when=lambda difference: bool(errors(difference.kafka)),
        reason="Both refuse. A released node adopts the epoch in FENCED_LEADER_EPOCH, even if it is another quorum's.",
    ),
    Known(
        "A broker's session begins with its registration, so another process cannot take its id at once.",
        "It begins with the first heartbeat.",
        kinds=("BrokerRegistration error_code: * on Kafka, DUPLICATE_BROKER_REGISTRATION here",),
        reason="A real broker sends its first heartbeat at once, so on Kafka the second process only wins a race.",
    ),
    Known(
        "A broker that has shut down can register again at once.",
        "It is refused until its former session has expired.",
        reason="Released fixtures and drills restart a broker within a second. Sequences unregister such a broker.",
    ),
    Known(
        "A static quorum does not register a controller that is not among its voters.",
        "It registers any.",
        kinds=("ControllerRegistration error_code: NONE on Kafka, INCONSISTENT_VOTER_SET here",),
        reason="Released nodes rely on this error to report that controller.quorum.voters differs between nodes.",
    ),
)


def has_reason(difference: Difference) -> bool:
    return any(fnmatchcase(difference.kind, kind) and known.when(difference) for known in KNOWN for kind in known.kinds)


def with_table(manual: str) -> str:
    """Return the manual's page with the table that follows from the list."""
    rows = "".join(f"| {known.here} | {known.kafka} | {known.advice} |\n" for known in KNOWN if known.advice)
    page, tables = re.subn(re.escape(TABLE_HEADER) + r"(\|.*\n)*", lambda _: TABLE_HEADER + rows, manual)
    assert tables == 1, f"{MANUAL} must have one table that begins with {TABLE_HEADER!r}"
    return page
