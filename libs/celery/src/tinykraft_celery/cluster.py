"""The Celery transport's view of a Kafka cluster: cached metadata, a connection pool, and topics created on first use.

All threads share it without a lock, so a fork is always safe. An unavailable broker clears the cached leaders and coordinators.
"""

import logging
import time
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from typing import NamedTuple, TypeVar

from tinykraft_wire.client.security import ClientSecurity, SecurityError
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.message import Request
from tinykraft_wire.protocol.messages.create_topics import (
    CreatableTopic,
    CreatableTopicConfig,
    CreateTopicsRequest,
    CreateTopicsResponse,
)
from tinykraft_wire.protocol.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from tinykraft_wire.protocol.messages.metadata import MetadataRequest, MetadataRequestTopic, MetadataResponse
from tinykraft_wire.protocol.types import UUID

from tinykraft_celery.errors import BadOption, NotAllowed, Refused, Unavailable, check
from tinykraft_celery.link import REQUEST_TIMEOUT_S, Link, R, time_left, within
from tinykraft_celery.options import Address, Options
from tinykraft_celery.threads import socket_owner
from tinykraft_celery.topics import FLUSH_MESSAGES, Topic

log = logging.getLogger("tinykraft_celery")
IDLE_LINKS_MAX = 16
METADATA_AGE_MAX_S = 300  # Partitions that were added to a topic are used after this time.
BACKOFF_S = (0.02, 0.5)  # The first and the longest pause between two attempts.
T = TypeVar("T")


class Placement(NamedTuple):
    """The id of a topic and the addresses of its leaders, as they were at the monotonic time `known_since`."""

    name: str
    id: UUID
    leaders: tuple[Address | None, ...]  # By partition; None while one has no leader.
    known_since: float

    def leader(self, partition: int = 0) -> Address:
        """Return the address of a partition's leader. Raises Unavailable if it has none."""
        address = self.leaders[partition]
        if address is None:
            raise Unavailable(f"partition {partition} of topic {self.name} has no leader")
        return address


class Cluster:
    """The metadata cache and connection pool for one cluster. Pass it to `admin.Queue`, and call `close` when you are done.

    It connects on first use. Its methods make one attempt, and raise Unavailable if that fails; `persist` adds retries. The
    constructor raises BadOption if the security settings are invalid.
    """

    def __init__(self, options: Options) -> None:
        self.options = options
        try:
            self._security = ClientSecurity.of(dict(options.security))
        except SecurityError as error:
            raise BadOption(str(error)) from None
        self._addresses = list(options.servers)  # The broker that responded last comes first.
        self._broker_count = 0
        self.outage_at = 0.0  # When a background thread last failed in an outage, by the monotonic clock.
        self._idle: dict[tuple[int, Address], deque[Link]] = {}  # The pool, by broker and by the thread that may use the socket.
        self._placements: dict[str, Placement] = {}
        self._coordinators: dict[str, Address] = {}

    def link(self, address: Address) -> Link:
        """Return a new connection outside the pool, for long polls. The caller must close it."""
        return Link(address, self._security, lambda: self._ask_last(address))

    def _ask_last(self, address: Address) -> None:
        """Move a broker that failed to the end of the list, so that the next metadata request does not time out on it too."""
        self._addresses = sorted(self._addresses, key=lambda known: known == address)

    def ask(self, address: Address, request: Request, response: type[R]) -> R:
        """Send a request to one broker over a pooled connection, and return its response."""
        idle = self._idle.setdefault((socket_owner(), address), deque())
        try:
            link = idle.pop()
        except IndexError:
            link = self.link(address)
        try:
            result = link.ask(request, response)
        except Unavailable:
            _close(idle)  # the other pooled connections are probably broken too
            raise
        if len(idle) < IDLE_LINKS_MAX:
            idle.append(link)
        else:
            link.close()
        return result

    def ask_any(self, request: Request, response: type[R]) -> R:
        """Send a request to one broker after another until one responds, beginning with the one that responded last."""
        failures = []
        for address in self._addresses:
            others = [other for other in self._addresses if other != address]
            try:
                result = self.ask(address, request, response)
            except Unavailable as error:
                failures.append(str(error))
                if time_left() <= 0:
                    break
            else:
                self._addresses = [address, *others]
                return result
        raise Unavailable("; ".join(failures))

    def persist(self, attempt: Callable[[], T], seconds: float | None = None) -> T:
        """Call `attempt`, and retry Unavailable with exponential backoff for `seconds` (default: `send_timeout`)."""
        pause_s = BACKOFF_S[0]
        with within(self.options.send_timeout if seconds is None else seconds):
            while True:
                try:
                    return attempt()
                except Unavailable:
                    self.forget()
                    if time_left() <= 2 * pause_s:
                        raise
                time.sleep(pause_s)
                pause_s = min(2 * pause_s, BACKOFF_S[1])

    def forget(self) -> None:
        """Drop the cached leaders and coordinators."""
        self._placements, self._coordinators = {}, {}

    def close(self) -> None:
        """Close the idle connections. The next request opens one again."""
        for key in [key for key in list(self._idle) if key[0] == socket_owner()]:
            _close(self._idle[key])

    def metadata(self, *names: str) -> MetadataResponse:
        """Request the metadata of these topics, and update the list of brokers, keeping the order of the known ones."""
        request = MetadataRequest(topics=[MetadataRequestTopic(name=name) for name in names], allow_auto_topic_creation=False)
        response = self.ask_any(request, MetadataResponse)
        current = [*((broker.host, broker.port) for broker in response.brokers), *self.options.servers]
        self._addresses = list(dict.fromkeys([*(known for known in self._addresses if known in current), *current]))
        self._broker_count = max(self._broker_count, len(response.brokers))
        return response

    def find(self, topic: Topic) -> Placement | None:
        """Return a topic's placement, or None. It may exist under `fallback_name`, if its name collides with another topic's."""
        known = self._placements.get(topic.name)
        if known is not None and time.monotonic() - known.known_since < METADATA_AGE_MAX_S:
            return known
        found = self._look_up(topic.name)
        if found is None and topic.fallback_name:
            with suppress(NotAllowed):  # per-topic ACLs do not list a fallback name that is not in use
                found = self._look_up(topic.fallback_name)
        if found is not None:
            self._placements[topic.name] = found
        return found

    def _look_up(self, name: str) -> Placement | None:
        response = self.metadata(name)
        if not response.brokers or not response.topics:
            raise Unavailable("the cluster is starting")
        found = response.topics[0]
        if found.error_code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
            return None
        check(found.error_code, "Describe", f"topic {name}")
        brokers = {broker.node_id: (broker.host, broker.port) for broker in response.brokers}
        partitions = sorted(found.partitions, key=lambda partition: partition.partition_index)
        leaders = tuple(brokers.get(partition.leader_id) for partition in partitions)
        return Placement(name, found.topic_id, leaders, time.monotonic())

    def place(self, topic: Topic) -> Placement:
        """Return a topic's placement, creating the topic if it is missing. Raises Refused if creating it is not allowed."""
        found = self.find(topic)
        if found is None:
            self._create(topic)
            found = self.find(topic)
        if found is None:
            raise Unavailable(f"topic {topic.name} is being created")
        return found

    def _create(self, topic: Topic) -> None:
        fix = "create it with `tinykraft-celery URL create QUEUE` as a user who may"
        if not self.options.create:
            raise Refused(f"topic {topic.name} does not exist, and the option create is false; {fix}")
        replicas = self.options.replication_factor or min(3, self._broker_count)
        configs = [*topic.configs, ("min.insync.replicas", "2" if replicas > 2 else "1")]
        if topic.is_durable:
            configs.append((FLUSH_MESSAGES, "1"))
        wanted = CreatableTopic(
            name=topic.name,
            num_partitions=1,
            replication_factor=replicas,
            configs=[CreatableTopicConfig(name=name, value=value) for name, value in configs],
        )
        request = CreateTopicsRequest(topics=[wanted], timeout_ms=int(REQUEST_TIMEOUT_S * 1000))
        result = self.ask_any(request, CreateTopicsResponse).topics[0]
        if result.error_code == ErrorCode.INVALID_TOPIC_EXCEPTION and topic.fallback_name:
            self._create(replace(topic, name=topic.fallback_name, fallback_name=""))
        elif result.error_code in (ErrorCode.POLICY_VIOLATION, ErrorCode.INVALID_CONFIG) and topic.is_durable:
            self._create(replace(topic, is_durable=False))  # A hosted cluster may keep this setting to itself.
            log.warning("Topic %s lacks flush.messages=1, so a power cut may lose tasks: %s", topic.name, result.error_message)
        elif result.error_code != ErrorCode.TOPIC_ALREADY_EXISTS:
            try:
                check(result.error_code, "Create", f"topic {topic.name}", result.error_message)
            except NotAllowed as error:
                raise NotAllowed(f"{error}, or {fix}") from None

    def coordinator(self, group: str) -> Address:
        address = self._coordinators.get(group)
        if address is None:
            found = self.ask_any(FindCoordinatorRequest(coordinator_keys=[group]), FindCoordinatorResponse).coordinators[0]
            check(found.error_code, "Read", f"group {group}", found.error_message)
            address = self._coordinators[group] = (found.host, found.port)
        return address


def _close(idle: deque[Link]) -> None:
    with suppress(IndexError):
        while True:
            idle.pop().close()
