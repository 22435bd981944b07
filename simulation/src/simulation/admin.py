"""Simulated Kafka admin clients: `Admin` changes topics, and `Observer` checks that acknowledged changes persist.

Both report to the oracle, which records what the brokers have acknowledged. Their methods are generators that yield the steps
they wait for (see `script`): `yield self.send_request(request)` gives the response, or an exception object if the request
failed. They raise InvariantBroken for a response that a correct broker never gives. A topic is *doomed* once its deletion has
been requested. `oracle.responses_lag` is true while brokers may respond with outdated metadata. `note` writes to the run's trace.
"""

from collections.abc import Callable, Mapping, Sequence
from uuid import UUID

from tinykraft_wire.client.retriable import RETRIABLE, error_of
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.create_partitions import CreatePartitionsRequest, CreatePartitionsTopic
from tinykraft_wire.protocol.messages.delete_records import (
    DeleteRecordsPartition,
    DeleteRecordsRequest,
    DeleteRecordsResponse,
    DeleteRecordsTopic,
)
from tinykraft_wire.protocol.messages.delete_topics import DeleteTopicsRequest, DeleteTopicState
from tinykraft_wire.protocol.messages.describe_configs import DescribeConfigsRequest, DescribeConfigsResource
from tinykraft_wire.protocol.messages.incremental_alter_configs import (
    AlterableConfig,
    AlterConfigsResource,
    IncrementalAlterConfigsRequest,
)
from tinykraft_wire.protocol.messages.metadata import MetadataRequest, MetadataResponse
from tinykraft_wire.protocol.messages.offset_fetch import OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchResponse

from simulation.oracle import NO_OFFSET, InvariantBroken, Oracle, Topic
from simulation.script import RETRY_MS, STOPPING, CheckedClient, Script
from simulation.world import Simulation

TOPIC_RESOURCE = 2  # Kafka's resource type for topics.
SET = 0  # The operation of IncrementalAlterConfigs that sets a value.
NAMED_UNTIL = 9  # The last version of OffsetFetch that identifies topics by name.


class Admin(CheckedClient):
    """Creates, changes and deletes topics, retrying until the broker acknowledges, and records each change in the oracle."""

    def create_topic(self, name: str, partitions: int = 3, settings: Mapping[str, str] | None = None) -> Script:
        try:
            topic_id = yield from super().create_topic(name, partitions, settings)
        except KafkaError as error:
            raise InvariantBroken(str(error)) from error
        self.oracle.topic_made(topic_id, Topic(name, partitions, dict(settings or {})))
        self.note(f"made topic {name}")
        return topic_id

    def id_of(self, name: str) -> Script:
        """Return a topic's id. A lagging broker may return the id of a deleted topic of that name; then ask again."""
        while True:
            topic_id = yield from super().id_of(name)
            if not self.oracle.responses_lag or topic_id not in self.oracle.doomed:
                return topic_id
            yield self.sleep(*RETRY_MS)

    def delete_topic(self, topic_id: UUID) -> Script:
        self.oracle.doomed.add(topic_id)
        request = DeleteTopicsRequest(topics=[DeleteTopicState(topic_id=topic_id)], timeout_ms=10_000)
        # An unknown id is a success: an earlier attempt deleted the topic.
        while True:
            response = yield self.send_request(request)
            code = error_of(response.responses[0].error_code) if not isinstance(response, Exception) else None
            if code in (ErrorCode.NONE, ErrorCode.UNKNOWN_TOPIC_ID):
                break
            self.note(f"deleting {self.oracle.topics[topic_id].name}: {code.name if code is not None else response}")
            if code is not None:
                self.ask_another()
            yield self.sleep(*RETRY_MS)
        self.oracle.topic_deleted(topic_id)
        self.note(f"deleted topic {self.oracle.topics[topic_id].name}")

    def set_config(self, topic_id: UUID, name: str, value: str) -> Script:
        topic = self.oracle.topics[topic_id]
        # Until the response, both the old and the new value are valid, so the oracle forgets the setting meanwhile.
        topic.settings.pop(name, None)
        resource = AlterConfigsResource(
            resource_type=TOPIC_RESOURCE,
            resource_name=topic.name,
            configs=[AlterableConfig(name=name, config_operation=SET, value=value)],
        )
        request = IncrementalAlterConfigsRequest(resources=[resource], validate_only=False)
        response, code = yield from self.retried(f"{name} of {topic.name}", lambda: request, lambda r: r.responses[0].error_code)
        if code is not ErrorCode.NONE:
            raise InvariantBroken(f"setting {name} of {topic.name} ended in {code.name}: {response.responses[0].error_message}")
        topic.settings[name] = value
        self.note(f"set {name} of {topic.name} to {value}")

    def add_partitions(self, topic_id: UUID, count: int) -> Script:
        topic = self.oracle.topics[topic_id]
        grown = CreatePartitionsTopic(name=topic.name, count=count, assignments=None)
        request = CreatePartitionsRequest(topics=[grown], timeout_ms=4000)
        _, code = yield from self.retried(
            f"partitions of {topic.name}", lambda: request, lambda r: r.results[0].error_code, also=STOPPING
        )
        # INVALID_PARTITIONS: an earlier request, whose response was lost, has already added them.
        if code not in (ErrorCode.NONE, ErrorCode.INVALID_PARTITIONS):
            raise InvariantBroken(f"more partitions for {topic.name} ended in {code.name}")
        topic.partitions = count
        self.note(f"topic {topic.name} has {count} partitions")

    def delete_records(self, topic_id: UUID, index: int, offset: int) -> Script:
        """Delete a partition's records below an offset, and wait until every live replica has done so."""
        topic = self.oracle.topics[topic_id]
        self.oracle.records_doomed(topic.name, index, offset)
        partition = DeleteRecordsPartition(partition_index=index, offset=offset)
        request = DeleteRecordsRequest(topics=[DeleteRecordsTopic(name=topic.name, partitions=[partition])], timeout_ms=3000)
        while True:
            leader = yield from self.leader_of(topic_id, index)
            response = (yield self.send_request(request, host=leader.host)) if leader is not None else None
            if isinstance(response, DeleteRecordsResponse):
                result = response.topics[0].partitions[0]
                code = error_of(result.error_code)
                if code is ErrorCode.NONE:
                    break
                if code is ErrorCode.OFFSET_OUT_OF_RANGE and self.oracle.machine_deaths:  # A power cut may lose records.
                    self.note(f"{topic.name}-{index} may have lost the records before {offset}")
                    return
                # OFFSET_OUT_OF_RANGE is retried too, because a new leader may not know the high watermark yet.
                if code not in RETRIABLE | {ErrorCode.OFFSET_OUT_OF_RANGE}:
                    raise InvariantBroken(f"deleting records of {topic.name}-{index} ended in {code.name}")
                self.note(f"deleting records of {topic.name}-{index}: {code.name}")
            self.routes.doubt(topic_id, index)  # Look the partition's leader up again.
            yield self.sleep(*RETRY_MS)
        if result.low_watermark < offset:
            raise InvariantBroken(
                f"{topic.name}-{index}: records before {offset} were deleted, and a replica begins at {result.low_watermark}"
            )
        self.note(f"{topic.name}-{index} begins at {result.low_watermark}")

    def churn(
        self, on_topic: Callable[[str, UUID, int], None], stopping: Callable[[], bool], settings: Mapping[str, str]
    ) -> Script:
        """Until `stopping()`, create a topic, pass it to `on_topic`, change it, delete records and delete it again."""
        number = 0
        while not stopping():
            name = f"brief-{number % 2}"  # Two names alternate, so that topics reuse the names of deleted ones.
            number += 1
            topic_id = yield from self.create_topic(name, self.rng.randint(1, 3), dict(settings))
            count = self.oracle.topics[topic_id].partitions
            on_topic(name, topic_id, count)
            for _ in range(self.rng.randint(0, 3)):
                yield self.sleep(100, 1500)
                if self.rng.randrange(3):
                    yield from self.set_config(topic_id, "retention.ms", str(self.rng.randint(10**8, 10**9)))
                else:
                    yield from self.add_partitions(topic_id, self.oracle.topics[topic_id].partitions + 1)
            yield self.sleep(100, 1500)
            index = self.rng.randrange(count)
            end_offset = max(self.oracle.partition(topic_id, index).acknowledged, default=-1) + 1
            yield from self.delete_records(topic_id, index, self.rng.randint(0, end_offset))
            yield self.sleep(100, 1500)
            yield from self.delete_topic(topic_id)


class Observer(CheckedClient):
    """Periodically reads topics, settings and committed offsets, and checks them against the oracle."""

    def __init__(
        self, simulation: Simulation, oracle: Oracle, name: str, brokers: str | Sequence[str], groups: list[str]
    ) -> None:
        super().__init__(simulation, oracle, name, brokers)
        self.groups = groups
        self.checks = 0
        self.spawn(self._run())

    def _run(self) -> Script:
        while True:
            yield self.sleep(200, 1500)
            yield from self._check_topics()
            for group in self.groups:
                yield from self._check_group(group)

    def _check_topics(self) -> Script:
        # Changes acknowledged before now must be visible; those requested meanwhile may or may not be.
        expected_topics = {topic_id: (topic.partitions, dict(topic.settings)) for topic_id, topic in self.oracle.topics.items()}
        deleted_ids = set(self.oracle.deleted)
        response = yield self.send_request(MetadataRequest(topics=None))
        if not isinstance(response, MetadataResponse):
            return
        listed_topics = {topic.topic_id: (topic.name or "", len(topic.partitions)) for topic in response.topics}
        self.oracle.described(listed_topics, {topic_id: count for topic_id, (count, _) in expected_topics.items()}, deleted_ids)
        self.checks += 1
        for topic_id, (_, settings) in expected_topics.items():
            if settings and topic_id not in self.oracle.doomed and not self.oracle.responses_lag:
                yield from self._check_settings(topic_id, settings)

    def _check_settings(self, topic_id: UUID, settings: dict[str, str]) -> Script:
        topic = self.oracle.topics[topic_id]
        resource = DescribeConfigsResource(
            resource_type=TOPIC_RESOURCE, resource_name=topic.name, configuration_keys=list(settings)
        )
        response = yield self.send_request(DescribeConfigsRequest(resources=[resource]))
        if isinstance(response, Exception) or topic_id in self.oracle.doomed:
            return
        actual_settings = {config.name: config.value for config in response.results[0].configs}
        for name, value in settings.items():
            if topic.settings.get(name) == value and actual_settings.get(name) != value:  # Skips settings changed meanwhile.
                raise InvariantBroken(f"topic {topic.name}: {name} was set to {value}, and is {actual_settings.get(name)}")

    def _check_group(self, group: str) -> Script:
        host = self.host if self.is_alone else (yield from self.coordinator_of(group))  # `is_alone`: there is only one broker.
        if host is None:
            return
        # By (group, topic, partition): the serial number of the last acknowledged commit. The response must not be older.
        last_commits = {key: commits.settled for key, commits in self.oracle.commits.items()}
        request = OffsetFetchRequest(groups=[OffsetFetchRequestGroup(group_id=group, topics=None)])
        epoch = self.oracle.asks(host, group)  # The coordinator's epoch at the time of the request.
        response = yield self.send_request(request, version_max=NAMED_UNTIL, host=host)
        if not isinstance(response, OffsetFetchResponse) or response.groups[0].error_code:
            return
        # A partition missing from the response has no committed offset. Deleting a topic also deletes its offsets.
        doomed = {topic.name for topic_id, topic in self.oracle.topics.items() if topic_id in self.oracle.doomed}
        offsets = {(group, name, i): NO_OFFSET for owner, name, i in last_commits if owner == group and name not in doomed}
        for topic in response.groups[0].topics:
            offsets |= {(group, topic.name, entry.partition_index): entry.committed_offset for entry in topic.partitions}
        for key, offset in offsets.items():
            self.oracle.committed(*key, offset, since=last_commits.get(key, -1), host=host, asked=epoch)
