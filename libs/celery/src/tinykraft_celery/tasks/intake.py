"""Prefetches Celery tasks from the queues of one kombu channel, up to its prefetch count and in order of priority.

Queues are read by share groups (KIP-932), in which the broker locks single records for a worker and counts their deliveries.
Flow control: each share session (a fetching thread per topic and broker) asks for credit, the number of records it may fetch.
Each priority level of a queue is a topic; the top level DUE has delayed tasks that are due. Giving back means requeueing.

Poison messages: a task that kills its worker also raises the delivery count of the other tasks there. So a task that was
delivered three times is written to its queue again as a suspect, and only a suspect's deliveries lead to the dead-letter topic.
The worker takes no other task during a suspect's first seconds, but does afterwards, since a long task may only have been
interrupted by three deployments. A suspect's last delivery never shares a worker with another suspect.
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
from tinykraft_celery.tasks.in_flight import Delivery, InFlightTasks, Subscription
from tinykraft_celery.tasks.janitor import Janitor
from tinykraft_celery.tasks.scheduler import Scheduler
from tinykraft_celery.threads import new_mutex
from tinykraft_celery.topics import DUE, LEVELS, QueueTopics

UNLIMITED = 1000  # The limit that replaces a prefetch count of 0, which means unlimited.
ORDINARY_DELIVERIES = 3  # After this many deliveries a task becomes a suspect.
ISOLATION_S = 3.0  # How long a suspect runs before the worker takes other tasks.
PUT_OFF_S = 10.0  # How long a suspect waits in the delayed topic when it may not run beside another.
JOIN_TIMEOUT_S = 60.0  # A new cluster makes its internal topics when the first worker joins.
CLOSE_TIMEOUT_S = 5.0
SHORT_FETCH_S = 0.01  # How long a fetch waits when other sessions wait for its credit.
# A worker whose prefetch buffer is half full lets credit accumulate for this long, and then fetches many tasks at once.
LINGER_S = 0.02
SURPLUS_S = 1.0  # How long a task that came beyond the prefetch count waits for room, before it is given back.


class Intake:
    """The task consumer of one channel. It is thread-safe, and calls `on_ready` from any thread when `next` may have a task."""

    def __init__(self, producer: Producer, on_ready: Callable[[], None]) -> None:
        self._producer, self._cluster, self._on_ready = producer, producer.cluster, on_ready
        self._mutex = new_mutex()
        self._in_flight = InFlightTasks(producer, self._mutex, lambda queue: self._schedulers[queue].held_by_all())
        self._in_flight.loop.start()
        self._subscriptions: dict[str, Subscription] = {}  # The key is the name of the share group.
        self._schedulers: dict[str, Scheduler] = {}  # By queue. Each moves delayed tasks to its queue when they are due.
        self._janitor = Janitor(self._cluster)
        self._janitor.loop.start()
        self._consumed: set[str] = set()
        self._prefetched: dict[int, deque[Delivery]] = {level: deque() for level in (DUE, *reversed(LEVELS))}
        self._limit = UNLIMITED
        self._suspect: Delivery | None = None  # The suspect that is being run in isolation.
        self._isolated_until = NEVER
        # Tasks that exceeded the delivery limit, with the reason. The channel reports them to the result backend.
        self.dead: deque[tuple[Delivery, str]] = deque()
        # After a suspect, fetch single records: more suspects tend to follow, and all but one would have to be given back.
        self._one_by_one = False
        self._closing = False

    # The channel calls these methods.

    def consume(self, queue: str) -> None:
        if queue not in self._schedulers:
            topics = QueueTopics.of(self._cluster.options, queue)
            self._cluster.persist(lambda: self._prepare(queue, topics), JOIN_TIMEOUT_S)
            on_level = partial(self._subscribe, queue, topics=topics)
            self._schedulers[queue] = Scheduler(self._producer, topics, on_level, partial(self._has_backlog, queue))
            self._schedulers[queue].loop.start()
            self._janitor.add(topics)
        with self._mutex:
            self._consumed.add(queue)
            self._wake_sessions()

    def _prepare(self, queue: str, topics: QueueTopics) -> None:
        require_share_groups(self._cluster)
        for topic in topics.always:
            self._cluster.place(topic)  # creates the topic if it is missing
        for level, topic in topics.waiting.items():
            if level == 0 or (level != DUE and self._cluster.find(topic) is not None):  # The scheduler joins other levels later.
                self._subscribe(queue, level, topics)

    def _subscribe(self, queue: str, level: int, topics: QueueTopics) -> None:
        # The group is named after the topic, which has its `fallback_name` if its usual name collided with another topic's.
        topic = replace(topics.waiting[level], name=self._cluster.place(topics.waiting[level]).name, fallback_name="")
        if topic.name not in self._subscriptions:
            member = Member(self._cluster, topic, self, self._mutex)
            member.join()
            with self._mutex:
                if not self._closing:
                    self._subscriptions[topic.name] = Subscription(queue, level, topics, member)
                    member.start()

    def _has_backlog(self, queue: str) -> bool:
        """Return whether tasks may be waiting, that is, unless the last fetches from the queue were empty."""
        with self._mutex:
            return any(self._may_have_tasks(sub) for sub in self._subscriptions.values() if sub.queue == queue)

    def _may_have_tasks(self, sub: Subscription) -> bool:
        return sub.member.is_starting or any(session.may_have_records for session in sub.member.sessions.values())

    def cancel(self, queue: str) -> None:
        """Stop consuming a queue and give back its prefetched tasks. Tasks that `next` has returned can still be acknowledged."""
        with self._mutex:
            self._consumed.discard(queue)
            prefetched = [delivery for waiting in self._prefetched.values() for delivery in waiting]
            for delivery in [delivery for delivery in prefetched if delivery.subscription.queue == queue]:
                self._prefetched[delivery.subscription.level].remove(delivery)
                self._in_flight.give_back(delivery)
            self._wake_sessions()

    def limit_to(self, prefetch_count: int) -> None:
        with self._mutex:
            self._limit = prefetch_count or UNLIMITED
            self._on_capacity_freed()

    def next(self) -> Delivery | None:
        """Return the most urgent prefetched task, or None if there is none or the channel already has its prefetch count."""
        with self._mutex:
            if len(self._in_flight.deliveries) - sum(map(len, self._prefetched.values())) < self._limit:
                for waiting in self._prefetched.values():
                    if waiting and not self._is_held_back(waiting[0]):
                        if waiting[0] is self._suspect:
                            self._isolated_until = time.monotonic() + ISOLATION_S
                        return waiting.popleft()
            return None

    def _is_held_back(self, delivery: Delivery) -> bool:
        """Return whether this is a suspect that must wait until the tasks fetched with it are safely given back."""
        return delivery is self._suspect and not self._is_settled() and time.monotonic() < delivery.since + CLOSE_TIMEOUT_S

    def finish(self, delivery: Delivery) -> None:
        self._settle(delivery, self._in_flight.finish)

    def requeue(self, delivery: Delivery) -> None:
        self._settle(delivery, self._in_flight.requeue)

    def dead_letter(self, delivery: Delivery, reason: str) -> None:
        self._settle(delivery, lambda dead: self._in_flight.dead_letter(dead, reason))

    def _settle(self, delivery: Delivery, action: Callable[[Delivery], None]) -> None:
        with self._mutex:
            if delivery in self._in_flight.deliveries:
                action(delivery)
                self._on_capacity_freed()

    def _on_capacity_freed(self) -> None:
        # The topic of due tasks is mostly empty, so its sessions are marked for another fetch only every HOLDING_WAIT_S (0.25 s).
        for subscription in self._subscriptions.values():
            if subscription.level == DUE:
                for session in subscription.member.sessions.values():
                    session.may_have_records |= not session.fetching and time.monotonic() > session.fetched_at + HOLDING_WAIT_S
        self._wake_sessions(LINGER_S if self._is_half_full() else 0)
        if any(self._prefetched.values()):
            self._on_ready()

    def close(self) -> None:
        """Give back all tasks and leave the groups. If the brokers do not respond in time, they release the tasks themselves."""
        with within(CLOSE_TIMEOUT_S):  # one deadline for the whole block, which `time_left` counts down
            self._janitor.loop.stop()
            for scheduler in self._schedulers.values():
                scheduler.stop()
            with self._mutex:
                self._closing = True
                self._consumed.clear()
                # A pending fetch would acquire the released tasks again, so wait until the short fetches have ended.
                self._mutex.wait_for(lambda: not any(map(_ends_soon, self._sessions())), time_left())
                for waiting in self._prefetched.values():
                    waiting.clear()
                for delivery in list(self._in_flight.deliveries):
                    self._in_flight.give_back(delivery)
                if not self._mutex.wait_for(self._is_settled, time_left()):
                    log.warning("Stopping before the brokers have confirmed every task; some may run twice")
            self._in_flight.loop.stop()
            for subscription in self._subscriptions.values():
                subscription.member.close()
            for loop in (self._in_flight.loop, self._janitor.loop, *(scheduler.loop for scheduler in self._schedulers.values())):
                loop.join(time_left())

    def _is_settled(self) -> bool:
        """Return whether the brokers have confirmed all pending writes (`moves`) and acknowledgements (`locks.settled`)."""
        return not self._in_flight.moves and not any(sub.member.locks.settled for sub in self._subscriptions.values())

    # Share sessions call these methods, with the mutex held.

    def credit(self, session: Session) -> Credit:
        """Return how many records the session may fetch and how long it may wait, or `Credit(0, s)` to be asked again in s."""
        subscription = self._subscriptions[session.membership.group]
        pause_s = self._give_back_surplus()
        if self._suspect is not None and self._suspect in self._prefetched[self._suspect.subscription.level]:
            self._on_ready()  # Remind the channel of the waiting suspect, which `next` may have held back.
            pause_s = min(pause_s, LINGER_S if self._is_held_back(self._suspect) else HOLDING_WAIT_S)
        room = self._limit - len(self._in_flight.deliveries)
        if is_isolating := self._is_isolating():
            pause_s = min(pause_s, HOLDING_WAIT_S)
        if subscription.queue not in self._consumed or room <= 0 or is_isolating:
            session.may_have_records |= subscription.level != DUE  # Tasks may arrive while the session does not fetch.
            return Credit(0, pause_s)
        if self._is_half_full() and (linger_s := session.fetched_at + LINGER_S - time.monotonic()) > 0:
            return Credit(0, linger_s)
        if len(subscription.member.sessions) == len(self._subscriptions) == 1:  # The only session gets all the credit.
            return Credit(1 if self._one_by_one else room, self._cluster.options.idle_wait)
        return self._shared_credit(session, subscription, room)

    def _shared_credit(self, session: Session, subscription: Subscription, room: int) -> Credit:
        """Divide the free capacity among several sessions: by priority, and round robin among equals that have records."""
        sessions = list(self._sessions())
        if self._has_higher_priority_work(subscription):
            session.may_have_records = True  # Tasks may arrive while the session does not fetch.
            return Credit(0, HOLDING_WAIT_S)
        if not session.may_have_records:
            # All empty queues are long-polled at once, so each may bring one task beyond the prefetch count.
            return Credit(1, self._cluster.options.idle_wait)
        room -= sum(other.fetching.records for other in sessions if other.fetching and other.may_have_records)
        # Round robin: a session that has waited longer fetches first.
        if room <= 0 or any(other.fetched_at < session.fetched_at and self._wants_to_fetch(other) for other in sessions):
            return Credit(0, HOLDING_WAIT_S)
        return Credit(1 if self._one_by_one else room, SHORT_FETCH_S)

    def _is_half_full(self) -> bool:
        return len(self._in_flight.deliveries) > self._limit / 2

    def _has_higher_priority_work(self, subscription: Subscription) -> bool:
        return any(
            other.queue in self._consumed and self._goes_before(other, subscription) and self._may_have_tasks(other)
            for other in self._subscriptions.values()
        )

    def _goes_before(self, first: Subscription, second: Subscription) -> bool:
        """Compare priorities. Due tasks go first. Levels count within a queue, and across queues if the queues are ordered."""
        strategy = self._cluster.options.queue_order_strategy
        if first.level != second.level:
            return first.level > second.level and (first.queue == second.queue or first.level == DUE or strategy != "round_robin")
        if strategy == "priority":  # The queues rank in the order in which they were subscribed to.
            order = [subscription.queue for subscription in self._subscriptions.values()]
            return order.index(first.queue) < order.index(second.queue)
        return strategy == "sorted" and first.queue < second.queue

    def _wants_to_fetch(self, session: Session) -> bool:
        subscription = self._subscriptions[session.membership.group]
        return (
            session.may_have_records
            and not session.fetching
            and subscription.queue in self._consumed
            and not self._has_higher_priority_work(subscription)
        )

    def _give_back_surplus(self) -> float:
        """Give back tasks beyond the prefetch count, since another worker may be idle. Return when to check again."""
        for waiting in reversed(self._prefetched.values()):  # from the lowest priority up
            while waiting and len(self._in_flight.deliveries) > self._limit:
                if (pause_s := waiting[-1].since + SURPLUS_S - time.monotonic()) > 0:
                    return pause_s
                self._in_flight.give_back(waiting.pop())
        return NEVER

    def fetched(self, session: Session, acquired: list[Acquired]) -> None:
        """Buffer newly fetched tasks. If one is a suspect, keep only that one and requeue the others."""
        subscription = self._subscriptions[session.membership.group]
        runnable = [delivery for record in acquired if (delivery := self._to_delivery(subscription, record))]
        if runnable and not self._is_isolating():  # Choose the next suspect to isolate, if there is one.
            self._suspect = next(
                (delivery for delivery in runnable if self._is_suspect(delivery) and not self._conflicts_with_suspect(delivery)),
                None,
            )
            self._one_by_one, self._isolated_until = self._suspect is not None, NEVER
        for delivery in runnable:
            if self._conflicts_with_suspect(delivery):
                self._in_flight.put_off(delivery, PUT_OFF_S)
            elif subscription.queue in self._consumed and self._suspect in (None, delivery):  # no suspect, or this is the one
                self._in_flight.take(delivery)
                self._prefetched[subscription.level].append(delivery)
            else:
                self._in_flight.give_back(delivery)
        if runnable:
            self._on_ready()
        for other in self._sessions():
            if other is not session and other.may_have_records:
                other.loop.wake()
        self._mutex.notify_all()

    def _to_delivery(self, subscription: Subscription, acquired: Acquired) -> Delivery | None:
        """Return the record's Delivery, or None if it was delivered so often that it becomes a suspect or a dead letter."""
        prior_count = records.number(acquired.record, "deliveries")
        delivery = Delivery(
            subscription, acquired.position, acquired.record.value or b"", prior_count, prior_count + acquired.delivery_count
        )
        is_last = acquired.delivery_count >= subscription.member.limits.deliveries  # The broker would drop the record afterwards.
        if not self._is_suspect(delivery) and (is_last or delivery.count > self._ordinary_deliveries):
            self._in_flight.write_again(delivery, self._ordinary_deliveries)  # This count marks the new record as a suspect.
        elif is_last or delivery.count > self._cluster.options.max_deliveries:
            reason = f"it was delivered {delivery.count - 1} times and never finished"
            self._in_flight.dead_letter(delivery, reason, then=partial(self._report_dead, delivery, reason))
        else:
            return delivery
        return None

    def _report_dead(self, delivery: Delivery, reason: str) -> None:
        self.dead.append((delivery, reason))
        self._on_ready()

    def _is_isolating(self) -> bool:
        return self._suspect in self._in_flight.deliveries and time.monotonic() < self._isolated_until

    def _conflicts_with_suspect(self, delivery: Delivery) -> bool:
        """Return whether this suspect and one in flight could push each other over the delivery limit by killing the worker."""
        if not self._is_suspect(delivery):
            return False
        counts = [other.count for other in self._in_flight.deliveries if self._is_suspect(other)]
        return bool(counts) and max(delivery.count, *counts) >= self._cluster.options.max_deliveries

    @property
    def _ordinary_deliveries(self) -> int:
        return min(ORDINARY_DELIVERIES, self._cluster.options.max_deliveries - 2)  # leaves a suspect two deliveries

    def _is_suspect(self, delivery: Delivery) -> bool:
        return delivery.before >= self._ordinary_deliveries

    def _sessions(self) -> Iterator[Session]:
        return (session for subscription in self._subscriptions.values() for session in subscription.member.sessions.values())

    def _wake_sessions(self, within_s: float = 0) -> None:
        for session in self._sessions():
            session.loop.wake(within_s)


def _ends_soon(session: Session) -> bool:
    """Return whether a short fetch is in flight. A longer one belongs to a session without tasks, and can be interrupted."""
    return session.fetching is not None and session.fetching.wait_s <= 2 * HOLDING_WAIT_S
