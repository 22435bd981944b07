"""Takes snapshots of a whole Kafka cluster, by querying all brokers concurrently and combining their responses.

`take_snapshot` takes one snapshot. A `Watch` takes many: it keeps its connections open, pipelines its requests, and does not
decode a response that has not changed. A broker that does not respond within the timeout is marked in the snapshot, and the
values that only this broker knows are None. A `Conversation` is a connection to a broker, a `Report` has a broker's offsets and
groups, a `Place` is a partition and an offset, and a `Newest` holds the latest result of a repeated query.

A cluster that shows `__consumer_offsets` but no `__transaction_state` has no transactions. Otherwise the last stable offsets are
requested when a log has grown or has an open transaction, and a coordinator's transactions when its log has grown or one of them
is open.

The lag in seconds is the age of the first uncommitted record; `ages` finds it.
"""

import asyncio
import contextlib
import math
import time
from collections import defaultdict
from collections.abc import Mapping
from dataclasses import replace
from functools import partial
from types import TracebackType
from typing import Any, Self

from tinykraft_wire.client.security import PLAINTEXT, ClientSecurity
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError

from tinykraft_cluster import group_details, merging, queries
from tinykraft_cluster.ages import Ages
from tinykraft_cluster.cache import IdentityCache
from tinykraft_cluster.connection import Connection
from tinykraft_cluster.conversation import Address, Conversation, Newest, NoResponse, Query
from tinykraft_cluster.generations import Generations
from tinykraft_cluster.merging import OFFSETS_TOPIC, TRANSACTIONS_TOPIC, Report
from tinykraft_cluster.queries import EARLIEST, LATEST, NO_NAMES, READ_COMMITTED, Coordinated, Names, Overview, Reassignments
from tinykraft_cluster.record_times import Place
from tinykraft_cluster.skips import Skips
from tinykraft_cluster.transactions import NONE_OPEN, Opened, open_transactions
from tinykraft_cluster.values import METADATA_LAG_MAX, Broker, Cluster, Denial, Group, Partition, Quorum, TopicPartition

__all__ = [
    "OFFSETS_TOPIC",
    "RESPONSE_TIMEOUT_SECONDS",
    "TRANSACTIONS_TOPIC",
    "NoResponse",
    "Watch",
    "address_of",
    "take_snapshot",
]

RESPONSE_TIMEOUT_SECONDS = 1.0  # The values shown for a hanging broker can be this old.
SOFT_TIMEOUT_SECONDS = 0.15  # How long a repeated snapshot waits for a broker before it uses that broker's last response.
GUIDE_SECONDS = 0.25  # How long the broker that provides the metadata may take before all brokers are asked for it.
RECENT_SECONDS = 3.0  # For this long after a snapshot, its responses may stand in for those of a slow broker.
# Log start offsets and a healthy quorum seldom change. They are queried this often, and whenever the metadata has changed.
SELDOM_SECONDS = 3.0
# `Watch.pause_seconds` aims at this download rate, within these limits. A longer pause would hide a member's short visit.
POLLING_BYTES_PER_SECOND = 6000
PAUSE_SECONDS_MIN, PAUSE_SECONDS_MAX = 1.0, 4.0
# A repeated snapshot fetches at most this many records from a broker, which bounds its cost. The others follow in later ones.
_FETCHES_MAX = 50
_SETTINGS_SECONDS = 30.0  # How often it is asked again whether a topic is compacted.
_SMALL_LAG = 10  # Up to this lag, it hardly matters whether compaction or retention has removed some of the records.
NO_AGES: dict[Place, float] = {}


async def take_snapshot(
    bootstrap_servers: str,
    answer_seconds: float = RESPONSE_TIMEOUT_SECONDS,
    *,
    with_seconds: bool = True,
    security: ClientSecurity = PLAINTEXT,
) -> Cluster:
    """Connect to a cluster, take one snapshot, and disconnect.

    - `bootstrap_servers`: one or more addresses of the form `host:port`, separated by commas.
    - `answer_seconds`: the timeout for each query to a broker, including the time to connect.
    - `with_seconds`: whether to fill in `Position.seconds_behind`, which requires fetching records.
    - `security`: the settings for TLS and SASL, e.g. `ClientSecurity.from_file("client.properties")`.

    Raises NoResponse if no broker responds, and ValueError if an address is malformed.
    """
    async with Watch(bootstrap_servers, answer_seconds, with_seconds=with_seconds, security=security) as watch:
        return await watch.snapshot()


def address_of(text: str) -> Address:
    """Parse `host:port` or `[IPv6 address]:port` into host and port. Raises ValueError if the text is malformed."""
    host, _, port = text.strip().rpartition(":")
    if not host or not (port.isascii() and port.isdigit()) or not 0 < int(port) < 65536:
        raise ValueError(f"bootstrap server {text.strip()!r} is not of the form host:port, e.g. localhost:9092")
    return host.strip("[]"), int(port)


class Watch:
    """Takes repeated snapshots of one cluster over connections that stay open.

    Use it as an asynchronous context manager, which closes the connections on exit. It takes the same arguments as
    `take_snapshot`.

    `disturbed` is an `asyncio.Event` that is set when a broker closes its connection, and cleared when the next snapshot begins.
    Wait for it between two snapshots to notice a dead broker before the polling interval is over.
    """

    def __init__(
        self,
        bootstrap_servers: str,
        answer_seconds: float = RESPONSE_TIMEOUT_SECONDS,
        *,
        with_seconds: bool = True,
        security: ClientSecurity = PLAINTEXT,
    ) -> None:
        self.disturbed = asyncio.Event()
        self._bootstrap = [address_of(server) for server in bootstrap_servers.split(",")]
        self._timeout_seconds = answer_seconds
        self._with_seconds = with_seconds
        self._security = security
        self._conversations: dict[Address, Conversation] = {}
        self._metadata_source: Conversation | None = None  # The broker that provided the metadata last time.
        self._reports: dict[int, Newest[Report]] = defaultdict(Newest)
        self._quorum: Newest[Quorum] = Newest()
        self._reassignments: Newest[Reassignments] = Newest()
        # A second connection to the metadata source, because a query that is forwarded to the controller blocks its connection.
        self._quorum_source: Conversation | None = None
        self._ages = Ages()
        self._generations = Generations()
        self._skips = Skips()  # Finds the transaction markers and aborted records, which do not count as lag.
        # A broker asks the share coordinators for these offsets, which may block the connection. So they get their own.
        self._share_sources: dict[Address, Conversation] = {}
        self._share_offsets: dict[int, Newest[group_details.ShareOffsets]] = defaultdict(Newest)
        self._compaction: Newest[dict[str, bool | None]] = Newest()
        self._asked_compaction_at = -math.inf
        self._leaders_of_backlogs: set[int] = set()
        self._is_quorum_denied = False
        self._fetch_limit: int | None = None  # The first snapshot is complete, since it may be the only one.
        self._cache = IdentityCache()  # `of(f, *args)` is `f(*args)`, cached by the identity of the arguments.
        self._snapshot_at = -math.inf
        self._snapshot_bytes = 0  # What the last snapshot downloaded, without records.
        # When the values that seldom change (SELDOM_SECONDS) were last queried too, and the metadata at that time.
        self._asked_all_at = -math.inf
        self._asked_all_of: Overview | None = None
        self._is_polling = False  # The previous snapshot was at most a pause ago, so what it found to hang is not waited for.
        self._soft_timeout: float | None = None  # None means waiting until every query has ended.

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        running: tuple[Newest[Any], ...] = (self._quorum, self._reassignments, *self._reports.values())
        fetches = (*self._ages.queries.values(), *self._generations.queries.values())
        for query in (*running, *fetches, self._compaction, *self._share_offsets.values()):
            query.close()
        self._skips.close()
        for conversation in self._all_conversations():
            conversation.close()

    def _all_conversations(self) -> list[Conversation]:
        conversations = (*self._conversations.values(), *self._share_sources.values(), self._quorum_source)
        return [conversation for conversation in conversations if conversation is not None]

    def pause_seconds(self) -> float:
        """Return how long to sleep before the next snapshot, so that polling causes little traffic. It is 1 to 4 seconds."""
        return min(max(PAUSE_SECONDS_MIN, self._snapshot_bytes / POLLING_BYTES_PER_SECOND), PAUSE_SECONDS_MAX)

    async def snapshot(self) -> Cluster:
        """Return the present state of the cluster. Raises NoResponse if no broker responds.

        The first call waits for every broker, up to the timeout. A call within `RECENT_SECONDS` of the previous one waits only
        `SOFT_TIMEOUT_SECONDS` for each round of requests, and uses the last response of a slower broker until its request times
        out.
        """
        # Without a recent snapshot the last responses are outdated, so wait for new ones.
        elapsed_seconds = time.monotonic() - self._snapshot_at
        self._soft_timeout = SOFT_TIMEOUT_SECONDS if elapsed_seconds <= RECENT_SECONDS else None
        self._is_polling = elapsed_seconds <= PAUSE_SECONDS_MAX + RECENT_SECONDS
        self._cache.evict_unused()  # Results from before the last snapshot hold outdated copies of every partition and group.
        metadata = await self.overview()
        reports = await self._ask_each(metadata)
        if self._reassignments.result:
            metadata = self._cache.of(merging.with_reassignments, metadata, self._reassignments.result)
        partitions = self._cache.of(merging.with_offsets, metadata, *reports)
        behind = self._cache.of(merging.next_records, partitions, *reports)  # by leader: where lagging groups read next
        self._leaders_of_backlogs = self._cache.of(_leaders_of_backlogs, behind, partitions)
        skips, ages = await self._read_records(metadata, partitions, behind, reports)
        groups = self._cache.of(merging.with_groups, partitions, ages, *reports)
        visits = self._generations.ask(groups, partitions, lambda node_id: self._to(metadata.brokers[node_id]))
        await self._wait(visits + self._ask_share_offsets(metadata, reports) + self._ask_compaction(groups))
        if self._compaction.result and any(self._compaction.result.values()):
            groups = self._cache.of(merging.with_compaction, groups, self._compaction.result)
        groups = self._generations.added_to(groups)
        self._snapshot_at, self._fetch_limit = time.monotonic(), _FETCHES_MAX
        self._snapshot_bytes = sum(conversation.take_received_bytes() for conversation in self._all_conversations())
        responded = {report.node_id for report in reports}
        return Cluster(
            metadata.cluster_id,
            {
                node_id: replace(broker, answers=node_id in responded, hangs=self._reports[node_id].hangs)
                for node_id, broker in sorted(metadata.brokers.items())
            },
            self._quorum.result,
            partitions,
            merging.with_skips(groups, partitions, skips) if skips else groups,
            self._has_all_groups(metadata, partitions, reports),
            self._cache.of(merging.with_transactions, partitions, *reports),
            self._cache.of(merging.has_all_transactions, partitions, *reports),
            {
                name: merging.with_share_offsets(group, partitions, self._share_offsets[group.coordinator].result or {})
                for name, group in self._cache.of(merging.with_share_groups, partitions, *reports).items()
            },
            self._denials(metadata, reports),
            self._failures(reports),
            self._has_quorum(),
        )

    def _has_quorum(self) -> bool:
        return self._quorum.failure is None or not self._quorum.failure.unsupported

    def _failures(self, reports: list[Report]) -> tuple[str, ...]:
        """Return a sentence for each failed query. Of a broker without a report, only that failure is named."""
        failures = {
            f"the offsets and groups of broker {node_id}": query.failure for node_id, query in sorted(self._reports.items())
        }
        for report in reports:
            node_id = report.node_id
            if report.groups_error is not None:
                failures[f"the groups of broker {node_id}"] = NoResponse(f"it responds with {report.groups_error.name}")
            failures[f"the share groups' offsets on broker {node_id}"] = self._share_offsets[node_id].take_failure()
            failures[f"the transaction markers on broker {node_id}"] = self._skips.queries[node_id].take_failure()
            failures[f"the timestamps of records on broker {node_id}"] = self._ages.queries[node_id].take_failure()
            failures[f"the groups' generations on broker {node_id}"] = self._generations.queries[node_id].take_failure()
        failures["the topics' settings"] = self._compaction.take_failure()
        if self._has_quorum():  # With ZooKeeper there is no quorum, and only the controller lists the reassignments.
            failures["the metadata quorum"] = self._quorum.failure
            failures["the reassignments"] = self._reassignments.take_failure()
        return tuple(f"The query for {what} failed: {error}." for what, error in failures.items() if error and not error.denied)

    def _has_all_groups(self, metadata: Overview, partitions: Mapping[TopicPartition, Partition], reports: list[Report]) -> bool:
        if (OFFSETS_TOPIC, 0) in partitions:
            return self._cache.of(merging.has_all_groups, partitions, *reports)
        # The topic may be hidden from this client, and then any broker may be a coordinator.
        listed = {report.node_id for report in reports if report.groups is not None}
        return all(broker.fenced or node_id in listed for node_id, broker in metadata.brokers.items())

    def _denials(self, metadata: Overview, reports: list[Report]) -> tuple[Denial, ...]:
        groups = [group for report in reports for group in report.groups or ()]
        compacted = self._compaction.result or {}
        denials = {Denial("Describe", "group", group.group_id) for group in groups if group.is_denied}
        denials |= {Denial("Read", "topic", topic) for topic in self._ages.unreadable_topics if (topic, 0) in metadata.partitions}
        denials |= {Denial("DescribeConfigs", "topic", topic) for topic in compacted if compacted[topic] is None}
        if self._is_quorum_denied:
            denials.add(Denial("Describe", "cluster"))
        return tuple(sorted(denials))

    async def _describe_quorum(self, connection: Connection) -> Quorum:
        try:
            quorum = await queries.quorum(connection)
        except KafkaError as error:
            self._is_quorum_denied = error.code == ErrorCode.CLUSTER_AUTHORIZATION_FAILED
            raise
        self._is_quorum_denied = False
        return quorum

    def _ask_share_offsets(self, metadata: Overview, reports: list[Report]) -> list["asyncio.Task[None]"]:
        tasks = []
        for report in reports:
            if not report.names.share:
                continue
            address = self._to(metadata.brokers[report.node_id]).address
            if address not in self._share_sources:
                self._share_sources[address] = Conversation(address, self._timeout_seconds, lambda: None, self._security)
            query = partial(group_details.share_offsets, report.names.share)
            tasks += self._share_offsets[report.node_id].ask(partial(self._share_sources[address].ask, query))
        return tasks

    def _ask_compaction(self, groups: Mapping[str, Group]) -> list["asyncio.Task[None]"]:
        """Ask whether the topics are compacted in which records wait for a group without members."""
        positions = [position for group in groups.values() if not group.members for position in group.positions]
        topics = {position.topic for position in positions if (position.lag or 0) > _SMALL_LAG}
        are_known = topics.issubset(self._compaction.result or ())
        is_due = time.monotonic() - self._asked_compaction_at >= (_SETTINGS_SECONDS if are_known else SELDOM_SECONDS)
        if not topics or not is_due or self._metadata_source is None:
            return []
        self._asked_compaction_at = time.monotonic()
        return self._compaction.ask(partial(self._metadata_source.ask, partial(group_details.compaction, topics)))

    async def overview(self) -> Overview:
        """Return only the brokers and partitions, without offsets or groups. Raises NoResponse if no broker responds."""
        self.disturbed.clear()
        if self._metadata_source is not None:
            with contextlib.suppress(NoResponse, TimeoutError):
                async with asyncio.timeout(GUIDE_SECONDS):
                    return await self._metadata_source.ask(queries.overview)
        return await self._first_overview()

    async def _first_overview(self) -> Overview:
        """Query all known brokers. The first one that responds gets the metadata requests from now on."""
        conversations = [self._conversation(address) for address in {*self._bootstrap, *self._conversations}]
        tasks = {asyncio.create_task(conversation.ask(queries.overview)): conversation for conversation in conversations}
        failures: list[NoResponse] = []
        pending_tasks = set(tasks)
        try:
            while pending_tasks:
                done, pending_tasks = await asyncio.wait(pending_tasks, return_when=asyncio.FIRST_COMPLETED)
                for task in done:
                    try:
                        metadata = task.result()
                    except NoResponse as error:
                        failures.append(error)
                    else:
                        self._metadata_source = tasks[task]
                        return metadata
        finally:
            for task in pending_tasks:
                task.cancel()
            # Await the finished tasks too, because asyncio logs any exception that was never retrieved.
            await asyncio.gather(*tasks, return_exceptions=True)
        self._metadata_source = None
        raise NoResponse(
            "; ".join(map(str, failures)),
            hangs=any(error.hangs for error in failures),
            refused=any(error.refused for error in failures),
        )

    def _conversation(self, address: Address) -> Conversation:
        if address not in self._conversations:
            self._conversations[address] = Conversation(address, self._timeout_seconds, self.disturbed.set, self._security)
        return self._conversations[address]

    def _to(self, broker: Broker) -> Conversation:
        return self._conversation((broker.host, broker.port))

    def _forget_others(self, metadata: Overview) -> None:
        """Close the connections to brokers that have left the cluster or changed their address."""
        addresses = {*self._bootstrap, *((broker.host, broker.port) for broker in metadata.brokers.values())}
        for address in self._conversations.keys() - addresses:
            self._conversations.pop(address).close()
        for address in self._share_sources.keys() - addresses:
            self._share_sources.pop(address).close()
        for node_id in self._reports.keys() - metadata.brokers.keys():
            self._reports.pop(node_id).close()

    async def _ask_each(self, metadata: Overview) -> list[Report]:
        """Query all brokers and the quorum. Returns the newest report of each responding broker, by node id."""
        self._forget_others(metadata)
        asks_all = metadata is not self._asked_all_of or time.monotonic() - self._asked_all_at >= SELDOM_SECONDS
        if asks_all:
            self._asked_all_at, self._asked_all_of = time.monotonic(), metadata
        tasks = []
        if asks_all or not (self._is_quorum_denied or self._is_healthy()):
            tasks = self._quorum.ask(partial(self._quorum_conversation().ask, self._describe_quorum))
        if self._cache.of(merging.may_be_moving, metadata):
            tasks += self._reassignments.ask(partial(self._quorum_conversation().ask, queries.reassignments))
        else:
            self._reassignments.result = None
        if self._is_polling:
            # Do not wait for the quorum, which nobody describes while there is no controller. The next snapshot uses the result.
            tasks = []
        # If this client does not see the internal topics, they may be hidden from it, and there may be transactions.
        with_transactions = merging.knows_transactions(metadata) or (OFFSETS_TOPIC, 0) not in metadata.partitions
        for node_id, broker in metadata.brokers.items():
            report_query = self._reports[node_id]
            led = self._cache.of(merging.led_by, node_id, metadata)
            # Retention may overtake a backlog. The loss can be told from reading only if the log's start is as new as the commit.
            needs_all = asks_all or node_id in self._leaders_of_backlogs
            query = _report(node_id, led, report_query.result, asks_all=needs_all, with_transactions=with_transactions)
            new_tasks = report_query.ask(partial(self._to(broker).ask, query))
            # A broker that is known to hang is queried again, but only a first snapshot waits for it.
            if not report_query.hangs or not self._is_polling:
                tasks += new_tasks
        await self._wait(tasks)
        results = [self._reports[node_id].result for node_id in sorted(metadata.brokers)]
        return [report for report in results if report is not None]

    def _is_healthy(self) -> bool:
        """Return whether every broker responded last time, and no voter was behind."""
        quorum = self._quorum.result
        all_responded = all(report.result is not None for report in self._reports.values())
        return all_responded and quorum is not None and all(voter.lag <= METADATA_LAG_MAX for voter in quorum.voters)

    def _quorum_conversation(self) -> Conversation:
        """Return the second connection to the broker that provides the metadata."""
        assert self._metadata_source is not None
        if self._quorum_source is None or self._quorum_source.address != self._metadata_source.address:
            if self._quorum_source is not None:
                self._quorum_source.close()
            self._quorum_source = Conversation(self._metadata_source.address, self._timeout_seconds, lambda: None, self._security)
        return self._quorum_source

    async def _wait(self, tasks: list["asyncio.Task[None]"]) -> None:
        """Wait for the queries: until all have ended in a first snapshot, and for SOFT_TIMEOUT_SECONDS in later ones."""
        if tasks:
            await asyncio.wait(tasks, timeout=self._soft_timeout)

    async def _read_records(
        self,
        metadata: Overview,
        partitions: Mapping[TopicPartition, Partition],
        behind: dict[int, list[Place]],
        reports: list[Report],
    ) -> tuple[dict[Place, int], dict[Place, float]]:
        """Return the offset after the markers at each place that has some, and the age of the next record at each place."""

        def to(node_id: int) -> Conversation:
            return self._to(metadata.brokers[node_id])

        if any(report.stable is not None for report in reports):
            await self._wait(self._skips.ask(behind, partitions, to, self._fetch_limit))
        skips = self._skips.known()
        if not self._with_seconds:
            return skips, NO_AGES
        self._ages.update(behind, partitions, skips)
        await self._wait(self._ages.ask(behind, to, self._fetch_limit))
        return skips, self._ages.known() or NO_AGES  # The same object lets the cache reuse the groups.


def _leaders_of_backlogs(behind: Mapping[int, list[Place]], partitions: Mapping[TopicPartition, Partition]) -> set[int]:
    """Return the ids of the brokers that lead a partition in which a group has more than a small lag."""
    return {
        leader
        for leader, places in behind.items()
        if any((partitions[key].log_end or 0) - offset > _SMALL_LAG for key, offset in places)
    }


def _report(
    node_id: int, led: tuple[TopicPartition, ...], last: Report | None, *, asks_all: bool, with_transactions: bool
) -> Query[Report]:
    """Return the query for one broker's report. Without `asks_all`, it reuses the values of `last` that rarely change."""
    previous = None if asks_all else last  # the report whose values may be reused

    async def log_starts(connection: Connection) -> Mapping[TopicPartition, int]:
        if previous is not None and previous.starts.keys() == set(led):
            return previous.starts
        return await queries.offsets(connection, led, EARLIEST)

    async def last_stable(connection: Connection, ends: Mapping[TopicPartition, int]) -> Mapping[TopicPartition, int] | None:
        if previous is not None and previous.stable == ends:  # No log has grown, and none had an open transaction.
            return previous.stable
        return await queries.offsets(connection, led, LATEST, READ_COMMITTED)

    async def opened(connection: Connection, ends: Mapping[TopicPartition, int]) -> Opened:
        logs = [(topic, index) for topic, index in led if topic == TRANSACTIONS_TOPIC]
        if previous and previous.opened is NONE_OPEN and all(previous.ends.get(key) == ends.get(key) for key in logs):
            return NONE_OPEN  # None was open, and no transaction log has grown since.
        return await open_transactions(connection, node_id) if logs else NONE_OPEN

    async def ask(connection: Connection) -> Report:
        starts, ends, (names, groups, groups_error) = await asyncio.gather(
            log_starts(connection),
            queries.offsets(connection, led, LATEST),
            _groups(connection, NO_NAMES if last is None else last.names),
        )
        # Query these after the ends: an older last stable offset would make every growing log seem to have an open transaction.
        stable, transactions = None, NONE_OPEN
        if with_transactions:
            stable, transactions = await asyncio.gather(last_stable(connection, ends), opened(connection, ends))
        return connection.cache.of(Report, node_id, starts, ends, names, groups, stable, transactions, groups_error)

    return ask


async def _groups(connection: Connection, expected: Names) -> tuple[Names, tuple[Coordinated, ...] | None, ErrorCode | None]:
    try:
        return *await queries.groups(connection, expected), None
    except KafkaError as error:  # Usually the broker is still loading its groups.
        return NO_NAMES, None, error.code
