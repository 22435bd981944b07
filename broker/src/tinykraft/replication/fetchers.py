"""Maintains one `ReplicaFetcher` for each leader that this node follows, as Kafka's ``ReplicaFetcherManager`` does."""

from collections.abc import Callable, Iterable

from tinykraft.config import BrokerConfig
from tinykraft.metadata.image import MetadataImage  # The cluster's metadata; `partition.image` is one partition's part.
from tinykraft.replication.fetcher import ReplicaFetcher
from tinykraft.replication.partition import Partition

MakeFetcher = Callable[[int, str, int], ReplicaFetcher]


class Fetchers:
    """The fetchers of this node, by leader id. A leader whose address is not known has none.

    `make_fetcher(leader, host, port)` creates one without connecting. `on_fetched` is called with each partition whose log may
    have grown. `wait_ms` maps replica.fetch.wait.max.ms to the maximum wait of the next request.
    """

    def __init__(
        self,
        config: BrokerConfig,
        make_fetcher: MakeFetcher,
        on_fetched: Callable[[Partition], None] = lambda partition: None,
        wait_ms: Callable[[int], int] = lambda configured_ms: configured_ms,
    ) -> None:
        self._on_fetched = on_fetched
        self._wait_ms = wait_ms
        self._config = config
        self._make_fetcher = make_fetcher
        self._fetchers: dict[int, ReplicaFetcher] = {}
        self._addresses: dict[int, tuple[str, int]] = {}

    def update(self, partitions: Iterable[Partition], image: MetadataImage) -> None:
        """Give each followed partition to its leader's fetcher. Close unused fetchers, and those with an outdated address."""
        wanted: dict[int, list[Partition]] = {}
        for partition in partitions:
            if not partition.is_leader and partition.image is not None and partition.image.leader >= 0:
                wanted.setdefault(partition.image.leader, []).append(partition)
        for leader_id, address in list(self._addresses.items()):
            if leader_id not in wanted or self._address(leader_id, image) != address:
                self._fetchers.pop(leader_id).close()
                del self._addresses[leader_id]
        for leader_id, followed in sorted(wanted.items()):
            self.follow(leader_id, followed, image)
        for fetcher in self._fetchers.values():
            fetcher.release_unthrottled()  # The new metadata may have lifted the replication throttle from some partitions.

    def follow(self, leader_id: int, partitions: Iterable[Partition], image: MetadataImage) -> None:
        fetcher = self._fetchers.get(leader_id) or self._open(leader_id, image)
        if fetcher is not None:
            fetcher.follow(partitions)

    def remove(self, partition: Partition) -> None:
        for fetcher in self._fetchers.values():
            fetcher.remove(partition)

    def flushed(self, partition: Partition) -> None:
        fetcher = self._fetchers.get(partition.image.leader) if partition.image is not None else None
        if fetcher is not None:
            fetcher.flushed(partition)  # An fsync has ended, so the partition may be fetched again.

    def start_stored(self, partition: Partition) -> None:
        for fetcher in self._fetchers.values():
            fetcher.start_stored(partition)

    def close(self) -> None:
        for fetcher in self._fetchers.values():
            fetcher.close()
        self._fetchers.clear()
        self._addresses.clear()

    def _address(self, leader_id: int, image: MetadataImage) -> tuple[str, int] | None:
        known = image.brokers.get(leader_id)
        endpoint = known.endpoint(self._config.inter_broker_listener_name) if known is not None else None
        return (endpoint.host, endpoint.port) if endpoint is not None else None

    def _open(self, leader_id: int, image: MetadataImage) -> ReplicaFetcher | None:
        address = self._address(leader_id, image)
        if address is None:
            return None
        self._addresses[leader_id] = address
        self._fetchers[leader_id] = self._make_fetcher(leader_id, *address)
        self._fetchers[leader_id].on_fetched = self._on_fetched
        self._fetchers[leader_id].wait_ms = self._wait_ms
        return self._fetchers[leader_id]
