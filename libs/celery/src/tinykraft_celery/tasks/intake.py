"""Takes tasks from the queues of one channel: as many as its prefetch count allows, the most urgent first.

A task that kills its worker costs its neighbours a delivery, too, and a broker cannot tell them apart. So a task that was
delivered three times is written again as a suspect, and only the deliveries of a suspect lead to the dead-letter topic. For a
suspect's first seconds the worker takes nothing else. After that it does, since a long task may only have outlived three
deployments; but a suspect's last delivery never shares a worker with another suspect.
"""

import time
from collections import deque
from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import partial

from tinykraft_celery.kafka.groups import require_share_groups
from tinykraft_celery.kafka.member import Member
from tinykraft_celery.kafka.producer import Producer
from tinykraft_celery.kafka.session import HOLDING_WAIT_S, Acquired, Credit, Session
from tinykraft_celery.link import time_left, within
from tinykraft_celery.loop import NEVER, log
from tinykraft_celery.tasks import records
from tinykraft_celery.tasks.in_flight import Custody, Delivery, Lane
from tinykraft_celery.tasks.scheduler import Scheduler
from tinykraft_celery.threads import new_mutex
from tinykraft_celery.topics import DUE, LEVELS, QueueTopics

# In place of a prefetch count of 0, which means no limit.
UNLIMITED = 1000
ORDINARY_DELIVERIES = 3
ISOLATION_S = 3.0
# How long a suspect waits in the delayed topic when it may not run beside another.
PUT_OFF_S = 10.0
# A new cluster makes its internal topics when the first worker joins.
JOIN_TIMEOUT_S = 60.0
CLOSE_TIMEOUT_S = 5.0
# How long a fetch waits when other sessions wait for its credit.
GLANCE_S = 0.01
# A worker with plenty to do lets credit accumulate for this long, and then fetches many tasks at once.
LINGER_S = 0.02
# How long a task that came beyond the prefetch count waits for room, before it is given back.
SURPLUS_S = 1.0


class Intake:
    """For any thread. `on_ready` is called, in any thread, when `next` may have something."""

    def __init__(self, producer: Producer, on_ready: Callable[[], None]) -> None:
        self._producer, self._cluster, self._on_ready = producer, producer.cluster, on_ready
        self._mutex = new_mutex()
        self._custody = Custody(producer, self._mutex, lambda queue: self._schedulers[queue].held_by_all())
        self._custody.loop.start()
        # By group.
        self._lanes: dict[str, Lane] = {}
        self._schedulers: dict[str, Scheduler] = {}
        self._consumed: set[str] = set()
        self._inbox: dict[int, deque[Delivery]] = {level: deque() for level in (DUE, *reversed(LEVELS))}
        self._limit = UNLIMITED
        self._suspect: Delivery | None = None
        self._isolated_until = NEVER
        # Tasks that have died of their deliveries, with the reason. The channel takes them and tells the result backend.
        self.dead: deque[tuple[Delivery, str]] = deque()
        # Suspects come in a row, and all but one of a fetch would have to be given back.
        self._one_by_one = False
        self._closing = False

    # What the channel calls.

    def consume(self, queue: str) -> None:
        if queue not in self._schedulers:
            topics = QueueTopics.of(self._cluster.options, queue)
            self._cluster.persist(lambda: self._prepare(queue, topics), JOIN_TIMEOUT_S)
            on_level = partial(self._add_lane, queue, topics=topics)
            self._schedulers[queue] = Scheduler(self._producer, topics, on_level, partial(self._has_backlog, queue))
            self._schedulers[queue].loop.start()
        with self._mutex:
            self._consumed.add(queue)
            self._wake_sessions()

    def _prepare(self, queue: str, topics: QueueTopics) -> None:
        require_share_groups(self._cluster)
        for topic in topics.always:
            self._cluster.place(topic)
        for level, topic in topics.waiting.items():
            if level == 0 or (level != DUE and self._cluster.find(topic) is not None):
                self._add_lane(queue, level, topics)

    def _add_lane(self, queue: str, level: int, topics: QueueTopics) -> None:
        # The group has the name that the topic really has, which may be its fallback name.
        topic = replace(topics.waiting[level], name=self._cluster.place(topics.waiting[level]).name, fallback_name="")
        if topic.name not in self._lanes:
            member = Member(self._cluster, topic, self, self._mutex)
            member.join()
            with self._mutex:
                if not self._closing:
                    self._lanes[topic.name] = Lane(queue, level, topics, member)
                    member.start()

    def _has_backlog(self, queue: str) -> bool:
        """Whether tasks may be waiting: this worker has not just seen the queue empty."""
        with self._mutex:
            return any(self._may_have_tasks(lane) for lane in self._lanes.values() if lane.queue == queue)

    def _may_have_tasks(self, lane: Lane) -> bool:
        return lane.member.is_starting or any(session.promising for session in lane.member.sessions.values())

    def cancel(self, queue: str) -> None:
        """Take no more from it. What `next` has given out can still be settled."""
        with self._mutex:
            self._consumed.discard(queue)
            for delivery in [
                delivery for waiting in self._inbox.values() for delivery in waiting if delivery.lane.queue == queue
            ]:
                self._inbox[delivery.lane.level].remove(delivery)
                self._custody.give_back(delivery)
            self._wake_sessions()

    def limit_to(self, prefetch_count: int) -> None:
        with self._mutex:
            self._limit = prefetch_count or UNLIMITED
            self._made_room()

    def next(self) -> Delivery | None:
        with self._mutex:
            if len(self._custody.deliveries) - sum(map(len, self._inbox.values())) < self._limit:
                for waiting in self._inbox.values():
                    if waiting and not self._is_held_back(waiting[0]):
                        if waiting[0] is self._suspect:
                            self._isolated_until = time.monotonic() + ISOLATION_S
                        return waiting.popleft()
            return None

    def _is_held_back(self, delivery: Delivery) -> bool:
        """A suspect waits until the tasks that came with it are safely given back."""
        return delivery is self._suspect and not self._is_settled() and time.monotonic() < delivery.since + CLOSE_TIMEOUT_S

    def finish(self, delivery: Delivery) -> None:
        self._settle(delivery, self._custody.finish)

    def requeue(self, delivery: Delivery) -> None:
        self._settle(delivery, self._custody.requeue)

    def bury(self, delivery: Delivery, reason: str) -> None:
        self._settle(delivery, lambda dead: self._custody.bury(dead, reason))

    def _settle(self, delivery: Delivery, how: Callable[[Delivery], None]) -> None:
        with self._mutex:
            if delivery in self._custody.deliveries:
                how(delivery)
                self._made_room()

    def _made_room(self) -> None:
        # The topic of due tasks is mostly empty, so a busy worker looks there only a few times a second.
        for session in (one for lane in self._lanes.values() if lane.level == DUE for one in lane.member.sessions.values()):
            session.promising |= not session.fetching and time.monotonic() > session.fetched_at + HOLDING_WAIT_S
        self._wake_sessions(LINGER_S if self._has_plenty() else 0)
        if any(self._inbox.values()):
            self._on_ready()

    def close(self) -> None:
        """Give back all tasks and leave the groups. If the brokers do not respond in time, they release the tasks themselves."""
        with within(CLOSE_TIMEOUT_S):
            for scheduler in self._schedulers.values():
                scheduler.stop()
            with self._mutex:
                self._closing = True
                self._consumed.clear()
                # A fetch of ours that still waits would acquire what we release.
                self._mutex.wait_for(lambda: not any(map(_ends_soon, self._sessions())), time_left())
                for waiting in self._inbox.values():
                    waiting.clear()
                for delivery in list(self._custody.deliveries):
                    self._custody.give_back(delivery)
                if not self._mutex.wait_for(self._is_settled, time_left()):
                    log.warning("Stopping before the brokers have confirmed every task; some may run twice")
            self._custody.loop.stop()
            for lane in self._lanes.values():
                lane.member.close()
            for loop in (self._custody.loop, *(scheduler.loop for scheduler in self._schedulers.values())):
                loop.join(time_left())

    def _is_settled(self) -> bool:
        return not self._custody.moves and not any(lane.member.locks.settled for lane in self._lanes.values())

    # What sessions call, with the mutex held.

    def credit(self, session: Session) -> Credit:
        lane = self._lanes[session.membership.group]
        pause_s = self._give_back_surplus()
        if self._suspect is not None and self._suspect in self._inbox[self._suspect.lane.level]:
            self._on_ready()
            pause_s = min(pause_s, LINGER_S if self._is_held_back(self._suspect) else HOLDING_WAIT_S)
        free = self._limit - len(self._custody.deliveries)
        if is_isolating := self._is_isolating():
            pause_s = min(pause_s, HOLDING_WAIT_S)
        if lane.queue not in self._consumed or free <= 0 or is_isolating:
            session.promising |= lane.level != DUE
            return Credit(0, pause_s)
        if self._has_plenty() and (linger_s := session.fetched_at + LINGER_S - time.monotonic()) > 0:
            return Credit(0, linger_s)
        if len(lane.member.sessions) == len(self._lanes) == 1:
            return Credit(1 if self._one_by_one else free, self._cluster.options.idle_wait)
        return self._share_of(session, lane, free)

    def _share_of(self, session: Session, lane: Lane, free: int) -> Credit:
        """Sessions that have something take turns, unless one goes before the other."""
        sessions = list(self._sessions())
        if self._is_outranked(lane):
            session.promising = True
            return Credit(0, HOLDING_WAIT_S)
        if not session.promising:
            # Every empty queue is watched at once, so this may bring one task each beyond the limit.
            return Credit(1, self._cluster.options.idle_wait)
        free -= sum(other.fetching.records for other in sessions if other.fetching and other.promising)
        if free <= 0 or any(other.fetched_at < session.fetched_at and self._wants_to_fetch(other) for other in sessions):
            return Credit(0, HOLDING_WAIT_S)
        return Credit(1 if self._one_by_one else free, GLANCE_S)

    def _has_plenty(self) -> bool:
        return len(self._custody.deliveries) > self._limit / 2

    def _is_outranked(self, lane: Lane) -> bool:
        return any(
            other.queue in self._consumed and self._goes_before(other, lane) and self._may_have_tasks(other)
            for other in self._lanes.values()
        )

    def _goes_before(self, one: Lane, other: Lane) -> bool:
        """Due tasks go first. Priorities count within a queue, and across queues if those have an order."""
        strategy = self._cluster.options.queue_order_strategy
        if one.level != other.level:
            return one.level > other.level and (one.queue == other.queue or one.level == DUE or strategy != "round_robin")
        if strategy == "priority":
            order = [lane.queue for lane in self._lanes.values()]
            return order.index(one.queue) < order.index(other.queue)
        return strategy == "sorted" and one.queue < other.queue

    def _wants_to_fetch(self, session: Session) -> bool:
        lane = self._lanes[session.membership.group]
        return session.promising and not session.fetching and lane.queue in self._consumed and not self._is_outranked(lane)

    def _give_back_surplus(self) -> float:
        """Another worker may be idle. The seconds until this is to be done again."""
        for waiting in reversed(self._inbox.values()):
            while waiting and len(self._custody.deliveries) > self._limit:
                if (pause_s := waiting[-1].since + SURPLUS_S - time.monotonic()) > 0:
                    return pause_s
                self._custody.give_back(waiting.pop())
        return NEVER

    def fetched(self, session: Session, acquired: list[Acquired]) -> None:
        lane = self._lanes[session.membership.group]
        fit = [delivery for one in acquired if (delivery := self._examine(lane, one))]
        if fit and not self._is_isolating():
            self._suspect = next((one for one in fit if self._is_suspect(one) and not self._must_keep_apart(one)), None)
            self._one_by_one, self._isolated_until = self._suspect is not None, NEVER
        for delivery in fit:
            if self._must_keep_apart(delivery):
                self._custody.put_off(delivery, PUT_OFF_S)
            elif lane.queue in self._consumed and self._suspect in (None, delivery):
                self._custody.take(delivery)
                self._inbox[lane.level].append(delivery)
            else:
                self._custody.give_back(delivery)
        if fit:
            self._on_ready()
        for other in self._sessions():
            if other is not session and other.promising:
                other.loop.wake()
        self._mutex.notify_all()

    def _examine(self, lane: Lane, acquired: Acquired) -> Delivery | None:
        """None for a task that was delivered too often to be run as it is."""
        before = records.number(acquired.record, "deliveries")
        delivery = Delivery(lane, acquired.position, acquired.record.value or b"", before, before + acquired.delivery_count)
        # After this delivery the broker would drop the record.
        is_last = acquired.delivery_count >= lane.member.limits.deliveries
        if not self._is_suspect(delivery) and (is_last or delivery.count > self._ordinary_deliveries):
            self._custody.write_again(delivery, self._ordinary_deliveries)
        elif is_last or delivery.count > self._cluster.options.max_deliveries:
            reason = f"it was delivered {delivery.count - 1} times and never finished"
            self._custody.bury(delivery, reason, then=partial(self._report_dead, delivery, reason))
        else:
            return delivery
        return None

    def _report_dead(self, delivery: Delivery, reason: str) -> None:
        self.dead.append((delivery, reason))
        self._on_ready()

    def _is_isolating(self) -> bool:
        return self._suspect in self._custody.deliveries and time.monotonic() < self._isolated_until

    def _must_keep_apart(self, delivery: Delivery) -> bool:
        """Whether one suspect could cause the death of another."""
        if not self._is_suspect(delivery):
            return False
        counts = [other.count for other in self._custody.deliveries if self._is_suspect(other)]
        return bool(counts) and max(delivery.count, *counts) >= self._cluster.options.max_deliveries

    @property
    def _ordinary_deliveries(self) -> int:
        return min(ORDINARY_DELIVERIES, self._cluster.options.max_deliveries - 2)

    def _is_suspect(self, delivery: Delivery) -> bool:
        return delivery.before >= self._ordinary_deliveries

    def _sessions(self) -> Iterator[Session]:
        return (session for lane in self._lanes.values() for session in lane.member.sessions.values())

    def _wake_sessions(self, within_s: float = 0) -> None:
        for session in self._sessions():
            session.loop.wake(within_s)


def _ends_soon(session: Session) -> bool:
    """A longer fetch belongs to a session that holds nothing, and is cut off."""
    return session.fetching is not None and session.fetching.wait_s <= 2 * HOLDING_WAIT_S
