"""All partitions on this node: applies the metadata to their roles, finds them by name or id, and wakes waiting requests.

Appends and high watermarks wake waiters once per turn of the loop, however many there were. Leaves out: the roles of a
partition (`partition`), the ISR (`leader_state`, `isr_updates`), fetching from a leader (`fetcher`), opening and deleting logs
(`hosting`). A partition that this node leads and cannot read goes to another leader (docs/adr/0017).
Source: ``ReplicaManager``.
"""

import uuid
from collections.abc import Callable, Iterable, Iterator, Mapping

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError

from tinykraft.clock.port import Clock, Timer
from tinykraft.clock.slices import Slices
from tinykraft.config import BrokerConfig, TopicConfig
from tinykraft.log.file_slice import Batches
from tinykraft.log.log_manager import LogManager
from tinykraft.log.partition_log import AppendInfo
from tinykraft.metadata.image import BROKER_RESOURCE, TOPIC_RESOURCE, MetadataImage, PartitionImage, TopicImage
from tinykraft.metadata.topic_names import CONSUMER_OFFSETS
from tinykraft.replication.fetcher import ReplicaFetcher
from tinykraft.replication.figures import PartitionFigures
from tinykraft.replication.follower_session import FollowerSession
from tinykraft.replication.hosting import Hosting
from tinykraft.replication.isr_updates import ControllerChannel, IsrUpdates
from tinykraft.replication.leader_state import NO_BROKER_EPOCH
from tinykraft.replication.partition import ALL_REPLICAS, DivergingEpoch, FollowerFetch, Limits, Partition
from tinykraft.replication.waiting import SWEEP_MS, OnAnswer, ProduceWaiters
from tinykraft.storage.port import Buffer

# A deadline that does not come.
NEVER_MS = 2**62
Key = tuple[str, int]
MakeFetcher = Callable[[int, str, int], ReplicaFetcher]


class ReplicaManager:
    """See the module. `apply` is subscribed to the metadata publisher; `make_fetcher(leader, host, port)` opens nothing yet."""

    def __init__(
        self,
        config: BrokerConfig,
        clock: Clock,
        logs: LogManager,
        controller: ControllerChannel,
        *,
        slices: Slices,
        own_epoch: Callable[[], int],
        make_fetcher: MakeFetcher,
    ) -> None:
        self._config = config
        self._clock = clock
        self._logs = logs
        self._make_fetcher = make_fetcher
        self._isr_updates = IsrUpdates(config.node_id, clock, controller, own_epoch, self._settled)
        self.partitions: dict[Key, Partition] = {}
        self.figures = PartitionFigures()
        self.topic_configs: dict[str, TopicConfig] = {}
        self._image = MetadataImage()
        self._dynamic: Mapping[str, str] = {}
        self._begun = False
        self._slices = slices
        self._hosting = Hosting(logs, slices)
        logs.on_unreadable, logs.on_torn = self._hand_over, self._take_offline
        # New partitions whose turn has not come yet.
        self._later: dict[Key, None] = {}
        self._fetchers: dict[int, ReplicaFetcher] = {}
        self._fetcher_addresses: dict[int, tuple[str, int]] = {}
        # The latest session of each broker that follows here.
        self._sessions: dict[int, FollowerSession] = {}
        # Whom to wake at the end of this turn: consumers, followers.
        self._woken_consumers: dict[Partition, None] = {}
        self._woken_followers: dict[Partition, None] = {}
        # Partitions with requests that wait for their replicas.
        self._waited_for: dict[Partition, None] = {}
        self._sweep_timer: Timer | None = None
        self._lag_timer: Timer | None = None
        self._stopped = False

    def start(self) -> None:
        self._schedule_lag_check()

    def stop(self) -> None:
        """Stop fetching and answer all waiting requests."""
        self._stopped = True
        for timer in (self._sweep_timer, self._lag_timer):
            if timer is not None:
                timer.cancel()
        for fetcher in self._fetchers.values():
            fetcher.close()
        self._fetchers.clear()
        self._fetcher_addresses.clear()
        self._later.clear()
        self._hosting.finish()
        for partition in self.partitions.values():
            partition.produces.fail(ErrorCode.NOT_LEADER_OR_FOLLOWER)
            partition.deletions.fail(ErrorCode.NOT_LEADER_OR_FOLLOWER)

    # Metadata.

    def apply(self, before: MetadataImage, after: MetadataImage) -> None:
        """Follow a new image: logs for new partitions, none for deleted topics, roles and settings for all.

        The first one is all that was agreed on before this node started: what else is on its disk is set aside.
        """
        self._image = after
        dynamic = dynamic_broker_settings(after, self._config.node_id)
        for name, topic in before.topics.items():
            kept = after.topics.get(name)
            if kept is None or kept.topic_id != topic.topic_id:
                self._forget(topic)
        for name, topic in after.topics.items():
            changed = after.config(TOPIC_RESOURCE, name) != before.config(TOPIC_RESOURCE, name)
            if topic is not before.topics.get(name) or changed or dynamic != self._dynamic:
                self._update(topic, after, dynamic)
        self._dynamic = dynamic
        for replica_id in before.brokers.keys() - after.brokers.keys():
            self._sessions.pop(replica_id, None)
        self._check_fetchers()
        if not self._begun:
            self._begun = True
            self._logs.set_strays_aside({(topic.name, index) for topic in after.topics.values() for index in topic.partitions})

    def _update(self, topic: TopicImage, image: MetadataImage, dynamic: Mapping[str, str]) -> None:
        config = TopicConfig.from_overrides(self._config, image.config(TOPIC_RESOURCE, topic.name), dynamic)
        self.topic_configs[topic.name] = config
        for index, state in topic.partitions.items():
            is_new = self._config.node_id in state.replicas and (topic.name, index) not in self.partitions
            if is_new and not self._may_open(topic.name):
                self._open_later([(topic.name, index)])
            else:
                self._update_partition(topic, index, config)

    def _update_partition(self, topic: TopicImage, index: int, config: TopicConfig) -> None:
        state = topic.partitions[index]
        partition = self.partitions.get((topic.name, index))
        if partition is None:
            if self._config.node_id not in state.replicas:
                return
            partition = self._open(topic, index, config)
            if partition is None:
                return
        if partition.log.config is not config:
            partition.log.configure(config)
            partition.limits.min_insync_replicas = config.min_insync_replicas
        if state is not partition.image:
            self._change_role(partition, state)

    def _may_open(self, topic: str) -> bool:
        """Whether this turn has time for it. Nothing waits at the start, and no group coordinator for its partition."""
        return self._slices.take_step() or not self._begun or topic == CONSUMER_OFFSETS

    def _open_later(self, keys: Iterable[Key]) -> None:
        is_under_way = bool(self._later)
        self._later |= dict.fromkeys(keys)
        if not is_under_way:
            self._slices.add(self._open_rest())

    def _open_rest(self) -> Iterator[None]:
        """The partitions whose turn had not come yet."""
        while self._later:
            name, index = key = next(iter(self._later))
            del self._later[key]
            self._update_partition(self._image.topics[name], index, self.topic_configs[name])
            partition = self.partitions.get(key)
            if partition is not None and partition.image is not None and not partition.is_leader:
                self._fetch_from(partition.image.leader, [partition])
            yield

    def _open(self, topic: TopicImage, index: int, config: TopicConfig) -> Partition | None:
        """None when its log cannot be opened now."""
        key = (topic.name, index)
        opened = self._hosting.open(topic, index, config)
        if opened is None:
            return None
        partition = self.partitions[key] = Partition(
            topic.name,
            topic.topic_id,
            index,
            opened,
            self._config.node_id,
            limits=Limits(config.min_insync_replicas, self._config.replica_lag_time_max_ms),
            eligible=self._is_eligible,
            high_watermark=self._logs.high_watermarks.get(key, 0),
        )
        return partition

    def _change_role(self, partition: Partition, state: PartitionImage) -> None:
        before = partition.image
        epoch_changed = before is None or before.leader_epoch != state.leader_epoch
        if state.leader == self._config.node_id:
            self._stop_fetching(partition)
            partition.lead(state, self._clock.monotonic_ms())
            if before is not None:
                self.figures.led(before, state)
            self._progressed(partition)
            self._hurry_followers(partition)
        else:
            partition.follow(state)
            if epoch_changed:
                self._stop_fetching(partition)
        if epoch_changed and before is not None:
            # Waiting requests learn of the new leader.
            self._wake_soon(self._woken_consumers, partition)
            self._wake_soon(self._woken_followers, partition)

    def _forget(self, topic: TopicImage) -> None:
        config = self.topic_configs.pop(topic.name, None)
        delay = config.file_delete_delay_ms if config is not None else 0
        for index in topic.partitions:
            key = (topic.name, index)
            self._later.pop(key, None)
            partition = self.partitions.pop(key, None)
            if partition is not None:
                self._stop_fetching(partition)
                partition.close()
                # Not now: a woken request may need partitions of the new image that this node has not opened yet.
                self._wake_soon(self._woken_consumers, partition)
                self._wake_soon(self._woken_followers, partition)
            if partition is not None or key in self._hosting.refused:
                self._hosting.delete(key, delay)

    # Partitions that the disk fails to read.

    def _hand_over(self, key: Key) -> None:
        """Let another member of the ISR lead, which may have what was asked for; alone, this node serves what can be read."""
        partition = self.partitions.get(key)
        if partition is not None and partition.leader is not None:
            isr = partition.leader.isr_without_leader()
            if isr is not None:
                self._isr_updates.propose(partition, isr)

    def _take_offline(self, key: Key) -> None:
        """What is known of a follower's log does not fit with its files: open it again, as soon as that is possible."""
        partition = self.partitions.pop(key)
        self._stop_fetching(partition)
        partition.close()
        self._logs.close_torn(key, partition.high_watermark)
        self._hosting.refused[key] = 0

    def _is_eligible(self, broker_id: int, broker_epoch: int) -> bool:
        """Whether the metadata lets a replica into an ISR (KIP-841, KIP-903); -1: it does not say its epoch."""
        known = self._image.brokers.get(broker_id)
        if known is None or known.fenced or known.in_controlled_shutdown:
            return False
        return broker_epoch in (NO_BROKER_EPOCH, known.epoch)

    # Fetchers.

    def _stop_fetching(self, partition: Partition) -> None:
        for fetcher in self._fetchers.values():
            fetcher.remove(partition)

    def _check_fetchers(self) -> None:
        """One fetcher per leader that can be reached; each followed partition is with its leader's."""
        wanted: dict[int, list[Partition]] = {}
        for partition in self.partitions.values():
            if not partition.is_leader and partition.image is not None and partition.image.leader >= 0:
                wanted.setdefault(partition.image.leader, []).append(partition)
        for leader_id, address in list(self._fetcher_addresses.items()):
            if leader_id not in wanted or self._address(leader_id) != address:
                self._fetchers.pop(leader_id).close()
                del self._fetcher_addresses[leader_id]
        for leader_id, partitions in sorted(wanted.items()):
            self._fetch_from(leader_id, partitions)

    def _fetch_from(self, leader_id: int, partitions: Iterable[Partition]) -> None:
        fetcher = self._fetchers.get(leader_id) or self._open_fetcher(leader_id)
        if fetcher is not None:
            fetcher.follow(partitions)

    def _address(self, leader_id: int) -> tuple[str, int] | None:
        known = self._image.brokers.get(leader_id)
        endpoint = known.endpoint(self._config.inter_broker_listener_name) if known is not None else None
        return (endpoint.host, endpoint.port) if endpoint is not None else None

    def _open_fetcher(self, leader_id: int) -> ReplicaFetcher | None:
        address = self._address(leader_id)
        if address is None:
            return None
        self._fetcher_addresses[leader_id] = address
        self._fetchers[leader_id] = self._make_fetcher(leader_id, *address)
        return self._fetchers[leader_id]

    # Lookup.

    def name_of(self, topic_id: uuid.UUID) -> str | None:
        return self._image.names_by_id.get(topic_id)

    def find(self, topic: str, index: int) -> Partition:
        """KafkaError: UNKNOWN_TOPIC_OR_PARTITION when there is no such partition, NOT_LEADER_OR_FOLLOWER when it is elsewhere."""
        partition = self.partitions.get((topic, index))
        if partition is None:
            if (topic, index) in self._hosting.refused:
                raise KafkaError(ErrorCode.KAFKA_STORAGE_ERROR, f"failed to open {topic}-{index}")
            known = self._image.topics.get(topic)
            elsewhere = known is not None and index in known.partitions
            raise KafkaError(ErrorCode.NOT_LEADER_OR_FOLLOWER if elsewhere else ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
        return partition

    # Appending.

    def append(self, partition: Partition, batch: Buffer, required_acks: int) -> AppendInfo:
        """Append for a client. KafkaError when it is refused. Whether it is committed, `when_committed` says."""
        info = partition.append(batch, required_acks, self._clock.monotonic_ms(), self._clock.wall_ms())
        self.figures.appended(info, len(batch))
        self._appended(partition)
        return info

    def append_own(self, partition: Partition, batch: Buffer) -> AppendInfo:
        """Append what this node made itself, to be acknowledged by all."""
        info = partition.append_own(batch, ALL_REPLICAS, self._clock.monotonic_ms(), self._clock.wall_ms())
        self.figures.appended(info, len(batch))
        self._appended(partition)
        return info

    def _appended(self, partition: Partition) -> None:
        partition.mark()
        if partition.sessions:
            self._wake_soon(self._woken_followers, partition)
        if partition.leader is not None and len(partition.sessions) < len(partition.leader.followers):
            self._hurry_followers(partition)
        self._progressed(partition)

    def _hurry_followers(self, partition: Partition) -> None:
        """Answer the fetches of followers that wait without asking for this partition: by now they may know that they should."""
        for replica_id in partition.leader.followers if partition.leader is not None else ():
            session = self._sessions.get(replica_id)
            answer = session.hurry() if session is not None and replica_id not in partition.sessions else None
            if answer is not None:
                self._clock.call_soon(answer)

    def when_committed(self, partition: Partition, info: AppendInfo, timeout_ms: int, answer: OnAnswer) -> None:
        """`answer(NONE)` when the records are below the high watermark: at once, or when the followers have them."""
        end_offset = info.last_offset + 1
        if partition.high_watermark >= end_offset:
            answer(ErrorCode.NONE)
            return
        self._wait(partition, partition.produces, end_offset, timeout_ms, answer)

    def on_commit(self, partition: Partition, end_offset: int, committed: Callable[[], None]) -> None:
        """Call `committed` when everything below `end_offset` is; never when this node stops to lead before."""
        if partition.high_watermark >= end_offset:
            committed()
        else:
            partition.commits.add(end_offset, NEVER_MS, lambda code: committed() if code is ErrorCode.NONE else None)

    def delete_before(self, partition: Partition, offset: int) -> None:
        """Let the log of a partition that this node leads begin at `offset`. Followers do the same when they hear of it."""
        partition.log.advance_start(offset)
        partition.mark()

    def when_deleted(self, partition: Partition, timeout_ms: int, answer: OnAnswer) -> None:
        """`answer(NONE)` when every live replica begins where this one does now, or later."""
        self._wait(partition, partition.deletions, partition.log.log_start_offset, timeout_ms, answer)
        partition.answer_deletions()

    def _wait(self, partition: Partition, waiters: ProduceWaiters, offset: int, timeout_ms: int, answer: OnAnswer) -> None:
        waiters.add(offset, self._clock.monotonic_ms() + timeout_ms, answer)
        self._waited_for[partition] = None
        if self._sweep_timer is None:
            self._schedule_sweep()

    def _schedule_sweep(self) -> None:
        self._sweep_timer = self._clock.call_at(self._clock.monotonic_ms() + SWEEP_MS, self._sweep)

    def _sweep(self) -> None:
        """Answer requests that have timed out. A replica they wait for may have died."""
        now = self._clock.monotonic_ms()
        for partition in list(self._waited_for):
            partition.produces.expire(now)
            partition.answer_deletions()
            partition.deletions.expire(now)
            if not partition.produces and not partition.deletions:
                del self._waited_for[partition]
        self._sweep_timer = None
        if self._waited_for:
            self._schedule_sweep()

    # Followers.

    def read_as_follower(
        self, partition: Partition, fetch: FollowerFetch, leader_epoch: int, max_bytes: int, *, at_least_one: bool
    ) -> Batches | DivergingEpoch | None:
        """The records that a follower lacks, or where its log diverges. KafkaError."""
        leader = partition.leading(leader_epoch)
        follower = leader.followers.get(fetch.replica_id)
        if follower is None:
            raise KafkaError(ErrorCode.NOT_LEADER_OR_FOLLOWER, f"broker {fetch.replica_id} is not a replica of {partition}")
        known = self._image.brokers.get(fetch.replica_id)
        registered = known.epoch if known is not None else NO_BROKER_EPOCH
        if follower.is_stale(fetch.broker_epoch) or NO_BROKER_EPOCH < fetch.broker_epoch < registered:
            why = f"broker {fetch.replica_id} fetches with the stale broker epoch {fetch.broker_epoch}"
            raise KafkaError(ErrorCode.NOT_LEADER_OR_FOLLOWER, why)
        return partition.read_as_follower(fetch, max_bytes, at_least_one=at_least_one)

    def observe_follower(self, partition: Partition, fetch: FollowerFetch) -> None:
        """A fetch was served: the follower has all before its offset. Its log agrees with this one up to there."""
        leader = partition.leader
        follower = leader.followers.get(fetch.replica_id) if leader is not None else None
        if leader is None or follower is None:
            return
        now = self._clock.monotonic_ms()
        follower.observe_fetch(fetch.offset, fetch.log_start_offset, fetch.broker_epoch, partition.log.log_end_offset, now)
        if partition.advance(now):
            self._progressed(partition)
        partition.answer_deletions()
        isr = leader.expanded_isr(fetch.replica_id, partition.high_watermark)
        if isr is not None:
            self._isr_updates.propose(partition, isr)

    def open_session(self, replica_id: int, *, by_id: bool) -> FollowerSession:
        """Open a follower's session; an earlier one of the same id ends.

        Any client can claim any id: only those of registered brokers are remembered.
        """
        session = FollowerSession(replica_id, by_id=by_id)
        if replica_id in self._image.brokers:
            self._sessions[replica_id] = session
        return session

    def is_informed(self, session: FollowerSession) -> bool:
        """Whether no later session of this follower has taken its place."""
        if session.replica_id in self._image.brokers:
            return self._sessions.setdefault(session.replica_id, session) is session
        return True

    def _schedule_lag_check(self) -> None:
        interval_ms = max(1, self._config.replica_lag_time_max_ms // 2)
        self._lag_timer = self._clock.call_at(self._clock.monotonic_ms() + interval_ms, self._check_lag)

    def _check_lag(self) -> None:
        """Remove lagging followers from ISRs."""
        now = self._clock.monotonic_ms()
        for partition in self.partitions.values():
            if partition.leader is not None:
                isr = partition.leader.shrunk_isr(partition.log.log_end_offset, now)
                if isr is not None:
                    self._isr_updates.propose(partition, isr)
        self._schedule_lag_check()

    def _settled(self, partition: Partition) -> None:
        """An ISR changed."""
        partition.advance(self._clock.monotonic_ms())
        self._progressed(partition)

    # Waking.

    def _progressed(self, partition: Partition) -> None:
        """The high watermark may have moved, or the ISR changed."""
        partition.answer_produces()
        if partition.consumers:
            self._wake_soon(self._woken_consumers, partition)

    def _wake_soon(self, woken: dict[Partition, None], partition: Partition) -> None:
        if not self._woken_consumers and not self._woken_followers:
            self._clock.call_soon(self._wake_all)
        woken[partition] = None

    def _wake_all(self) -> None:
        consumers, self._woken_consumers = self._woken_consumers, {}
        followers, self._woken_followers = self._woken_followers, {}
        for session in {session: None for partition in followers for session in partition.sessions.values()}:
            session.wake()
        for waiter in {waiter: None for partition in consumers for waiter in partition.take_consumers()}:
            waiter()

    # Upkeep.

    def checkpoint_high_watermarks(self) -> None:
        refused = self._hosting.refused
        if refused and not self._stopped:
            self._open_later(refused)
        kept = {key: self._logs.high_watermarks[key] for key in refused if key in self._logs.high_watermarks}
        self._logs.write_high_watermarks(kept | {key: partition.high_watermark for key, partition in self.partitions.items()})

    def apply_retention(self) -> None:
        self._logs.apply_retention(self.high_watermark_of)
        for partition in self.partitions.values():
            partition.mark()

    def high_watermark_of(self, key: Key) -> int:
        partition = self.partitions.get(key)
        return partition.high_watermark if partition is not None else 0

    def is_under_replicated(self, key: Key) -> bool:
        """Whether a replica is outside the ISR; also when this node does not know."""
        partition = self.partitions.get(key)
        return partition is None or partition.image is None or len(partition.image.isr) < len(partition.image.replicas)


def dynamic_broker_settings(image: MetadataImage, node_id: int) -> Mapping[str, str]:
    """Broker settings changed at run time: those of all brokers, and over them those of this one."""
    return {**image.config(BROKER_RESOURCE, ""), **image.config(BROKER_RESOURCE, str(node_id))}
