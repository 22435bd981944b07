"""Takes snapshots of a whole Kafka cluster, by querying all brokers concurrently and combining their responses.

`take_snapshot` takes one snapshot. A `Watch` takes many: it keeps its connections open, pipelines its requests, and does not
decode a response that has not changed. A broker that does not respond within the timeout is marked in the snapshot, and the
values that only this broker knows are None. A `Conversation` is a connection to a broker, a `Report` has a broker's offsets and
groups, a `Place` is a partition and an offset, and a `Newest` holds the latest result of a repeated query.

A cluster without the topic `__transaction_state` gets no requests about transactions. Otherwise the last stable offsets are
requested when a log has grown or has an open transaction, and a coordinator's transactions when its log has grown or one of them
is open.

The lag in seconds is the age of the first uncommitted record, which is fetched from the partition's leader. Estimating it from
earlier log ends would save that request, but the first snapshot of a process would then have no estimate.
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
from tinykraft_wire.protocol.errors import KafkaError

from tinykraft_cluster import merging, queries
from tinykraft_cluster.cache import IdentityCache
from tinykraft_cluster.connection import Connection
from tinykraft_cluster.conversation import Address, Conversation, Newest, NoResponse, Query
from tinykraft_cluster.merging import OFFSETS_TOPIC, TRANSACTIONS_TOPIC, Report
from tinykraft_cluster.queries import EARLIEST, LATEST, NO_NAMES, READ_COMMITTED, Coordinated, Names, Overview, Reassignments
from tinykraft_cluster.record_times import Place, record_times
from tinykraft_cluster.skips import Skips
from tinykraft_cluster.transactions import NONE_OPEN, Opened, open_transactions
from tinykraft_cluster.values import METADATA_LAG_MAX, Broker, Cluster, Partition, Quorum, TopicPartition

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
# How long a snapshot waits for a broker that has responded before, and (GUIDE) for the broker that provides the metadata.
SOFT_TIMEOUT_SECONDS, GUIDE_SECONDS = 0.15, 0.25
RECENT_SECONDS = 3.0  # For this long after a snapshot, its responses may stand in for those of a slow broker.
# Log start offsets and a healthy quorum seldom change. They are queried this often, and whenever the metadata has changed.
SELDOM_SECONDS = 3.0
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
        # A second connection to that broker, because a query that it forwards to the controller blocks its connection.
        self._quorum_source: Conversation | None = None
        # The timestamps of records in ms, or None for those that cannot be read: the queries by leader, and all their results.
        self._times: dict[int, Newest[dict[Place, int | None]]] = defaultdict(Newest)
        self._timestamps: dict[Place, int | None] = {}
        self._skips = Skips()  # Finds the transaction markers and aborted records, which do not count as lag.
        self._cache = IdentityCache()
        self._snapshot_at = -math.inf
        # When everything was last queried, and the metadata at that time.
        self._asked_all_at = -math.inf
        self._asked_all_of: Overview | None = None
        self._soft_timeout: float | None = None  # None means waiting until every query has ended.

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        running: tuple[Newest[Any], ...] = (self._quorum, self._reassignments, *self._reports.values(), *self._times.values())
        for query in running:
            query.close()
        self._skips.close()
        for conversation in (*self._conversations.values(), self._quorum_source):
            if conversation is not None:
                conversation.close()

    async def snapshot(self) -> Cluster:
        """Return the present state of the cluster. Raises NoResponse if no broker responds.

        The first call waits for every broker, up to the timeout. A call within `RECENT_SECONDS` of the previous one waits only
        `SOFT_TIMEOUT_SECONDS` for each round of requests, and uses the last response of a slower broker until its request times
        out.
        """
        # Without a recent snapshot the last responses are outdated, so wait for new ones.
        is_recent = time.monotonic() - self._snapshot_at <= RECENT_SECONDS
        self._soft_timeout = SOFT_TIMEOUT_SECONDS if is_recent else None
        metadata = await self.overview()
        reports = await self._ask_each(metadata)
        if self._reassignments.result:
            metadata = self._cache.of(merging.with_reassignments, metadata, self._reassignments.result)
        partitions = self._cache.of(merging.with_offsets, metadata, *reports)
        behind = self._cache.of(merging.next_records, partitions, *reports)  # by leader: where lagging groups read next
        if merging.knows_transactions(metadata):
            await self._wait(self._skips.ask(behind, partitions, lambda node_id: self._to(metadata.brokers[node_id])))
        skips = self._skips.known()
        ages = await self._ages(metadata, partitions, behind, skips) if behind and self._with_seconds else NO_AGES
        groups = self._cache.of(merging.with_groups, partitions, ages, *reports)
        self._snapshot_at = time.monotonic()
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
            self._cache.of(merging.has_all_groups, partitions, *reports),
            self._cache.of(merging.with_transactions, partitions, *reports),
            self._cache.of(merging.has_all_transactions, partitions, *reports),
            self._cache.of(merging.with_share_groups, partitions, *reports),
        )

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
        known = [self._conversation(address) for address in {*self._bootstrap, *self._conversations}]
        asked = {asyncio.create_task(conversation.ask(queries.overview)): conversation for conversation in known}
        failures: list[NoResponse] = []
        left = set(asked)
        try:
            while left:
                done, left = await asyncio.wait(left, return_when=asyncio.FIRST_COMPLETED)
                for task in done:
                    try:
                        metadata = task.result()
                    except NoResponse as error:
                        failures.append(error)
                    else:
                        self._metadata_source = asked[task]
                        return metadata
        finally:
            for task in left:
                task.cancel()
            # Await the finished tasks too, because asyncio logs any exception that was never retrieved.
            await asyncio.gather(*asked, return_exceptions=True)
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
        for node_id in self._reports.keys() - metadata.brokers.keys():
            self._reports.pop(node_id).close()

    async def _ask_each(self, metadata: Overview) -> list[Report]:
        """Query all brokers and the quorum. Returns the newest report of each responding broker, by node id."""
        self._forget_others(metadata)
        asks_all = metadata is not self._asked_all_of or time.monotonic() - self._asked_all_at >= SELDOM_SECONDS
        if asks_all:
            self._asked_all_at, self._asked_all_of = time.monotonic(), metadata
        asked = []
        if asks_all or not self._is_healthy():
            asked = self._quorum.ask(partial(self._quorum_conversation().ask, queries.quorum))
        if self._cache.of(merging.may_be_moving, metadata):
            asked += self._reassignments.ask(partial(self._quorum_conversation().ask, queries.reassignments))
        else:
            self._reassignments.result = None
        if self._soft_timeout is not None:
            # Do not wait for the quorum, which nobody describes while there is no controller. The next snapshot uses the result.
            asked = []
        for node_id, broker in metadata.brokers.items():
            newest = self._reports[node_id]
            led = self._cache.of(merging.led_by, node_id, metadata)
            query = _report(
                node_id, led, newest.result, asks_all=asks_all, with_transactions=merging.knows_transactions(metadata)
            )
            task = newest.ask(partial(self._to(broker).ask, query))
            # A broker that is known to hang is queried again, but only a first snapshot waits for it.
            if not newest.hangs or self._soft_timeout is None:
                asked += task
        await self._wait(asked)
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

    async def _wait(self, asked: list["asyncio.Task[None]"]) -> None:
        """Wait for the queries: until all have ended in a first snapshot, and for SOFT_TIMEOUT_SECONDS in later ones."""
        if asked:
            await asyncio.wait(asked, timeout=self._soft_timeout)

    async def _ages(
        self,
        metadata: Overview,
        partitions: Mapping[TopicPartition, Partition],
        behind: dict[int, list[Place]],
        skips: Mapping[Place, int],
    ) -> dict[Place, float]:
        """Return the age in seconds of the next record at each place. Known timestamps are not fetched again."""
        after_skips = {place: (place[0], skips.get(place, place[1])) for places in behind.values() for place in places}
        records = {place: record for place, record in after_skips.items() if record[1] < (partitions[record[0]].log_end or 0)}
        wanted = {leader: [records[place] for place in places if place in records] for leader, places in behind.items()}
        asked = []
        for leader, places in wanted.items():
            new = [place for place in places if place not in self._timestamps]
            if new:
                asked += self._times[leader].ask(partial(self._to(metadata.brokers[leader]).ask, _times(new)))
        await self._wait(asked)
        for newest in self._times.values():
            self._timestamps |= newest.result or {}
        self._timestamps = {
            place: self._timestamps.get(place) for places in wanted.values() for place in places if place in self._timestamps
        }
        now_ms = time.time() * 1000
        times = {place: self._timestamps.get(record) for place, record in records.items()}
        return {place: max(0.0, (now_ms - at) / 1000) for place, at in times.items() if at is not None}


def _report(
    node_id: int, led: tuple[TopicPartition, ...], last: Report | None, *, asks_all: bool, with_transactions: bool
) -> Query[Report]:
    """Return the query for one broker's report. Without `asks_all`, it reuses the values of `last` that rarely change."""
    known = None if asks_all else last

    async def log_starts(connection: Connection) -> Mapping[TopicPartition, int]:
        if known is not None and known.starts.keys() == set(led):
            return known.starts
        return await queries.offsets(connection, led, EARLIEST)

    async def last_stable(connection: Connection, ends: Mapping[TopicPartition, int]) -> Mapping[TopicPartition, int] | None:
        if known is not None and known.stable == ends:
            return known.stable
        return await queries.offsets(connection, led, LATEST, READ_COMMITTED)

    async def opened(connection: Connection, ends: Mapping[TopicPartition, int]) -> Opened:
        logs = [key for key in led if key[0] == TRANSACTIONS_TOPIC]
        is_quiet = known is not None and known.opened is NONE_OPEN and all(known.ends.get(key) == ends.get(key) for key in logs)
        return NONE_OPEN if is_quiet or not logs else await open_transactions(connection, node_id)

    async def ask(connection: Connection) -> Report:
        starts, ends, (names, groups) = await asyncio.gather(
            log_starts(connection),
            queries.offsets(connection, led, LATEST),
            _groups(connection, NO_NAMES if last is None else last.names),
        )
        # Query these after the ends: an older last stable offset would make every growing log seem to have an open transaction.
        more = await asyncio.gather(last_stable(connection, ends), opened(connection, ends)) if with_transactions else ()
        return connection.cache.of(Report, node_id, starts, ends, names, groups, *more)

    return ask


async def _groups(connection: Connection, expected: Names) -> tuple[Names, tuple[Coordinated, ...] | None]:
    try:
        return await queries.groups(connection, expected)
    except KafkaError:
        # The broker is still loading its groups.
        return NO_NAMES, None


def _times(places: list[Place]) -> Query[dict[Place, int | None]]:
    async def ask(connection: Connection) -> dict[Place, int | None]:
        return await record_times(connection, places)

    return ask
