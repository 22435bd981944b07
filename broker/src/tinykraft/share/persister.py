"""The client of the share coordinators, used by the leaders of share partitions and by the group coordinator.

A share coordinator stores the delivery state of share partitions (one topic partition in one share group), and may run on any
broker. Each share partition has one call in flight, so that a retry never overtakes a later call. Writes that queue up meanwhile
are merged. One group's calls to one broker are sent as one request, and those for this node go straight to its coordinator.
Source: ``DefaultStatePersister``, ``PersisterStateManager``.
"""

from collections import deque
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass
from functools import partial
from typing import NamedTuple

from tinykraft_wire.client.exchange import OnDone, Outcome, RequestFailed
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.message import Request
from tinykraft_wire.protocol.messages.delete_share_group_state import DeleteShareGroupStateRequest
from tinykraft_wire.protocol.messages.initialize_share_group_state import InitializeShareGroupStateRequest
from tinykraft_wire.protocol.messages.read_share_group_state import ReadShareGroupStateRequest
from tinykraft_wire.protocol.messages.read_share_group_state_summary import ReadShareGroupStateSummaryRequest
from tinykraft_wire.protocol.messages.write_share_group_state import WriteShareGroupStateRequest

from tinykraft.clock.port import Clock
from tinykraft.share.coordinator import ShareCoordinator
from tinykraft.share.ports import (
    BATCHES_MAX,
    NO_STATE,
    UNSET,
    OnCodes,
    OnState,
    Outcomes,
    SharePartitionKey,
    ShareState,
    TopicPartition,
)
from tinykraft.share.state_requests import make_request, read_response

# No attempt starts later than this after a call. It outlasts the election that follows a silent broker's death.
DEADLINE_MS = 15_000
BACKOFF_MIN_MS, BACKOFF_MAX_MS = 5, 250
# The most calls that wait for one share partition, and the most share partitions in one request or one turn of the loop.
QUEUE_MAX, KEYS_AT_ONCE = 1000, 50
# Transient errors, after which a call is retried.
PASSING = frozenset({ErrorCode.NOT_COORDINATOR, ErrorCode.COORDINATOR_NOT_AVAILABLE, ErrorCode.COORDINATOR_LOAD_IN_PROGRESS})


@dataclass(slots=True)
class _Call:
    """An operation on one share partition, and the callbacks that wait for it."""

    kind: type[Request]
    given: ShareState  # the arguments; each kind of request uses only some of the fields
    waiting: list[OnState]
    deadline_ms: int
    tries: int = 0

    def absorb(self, kind: type[Request], given: ShareState) -> bool:
        """Merge the next call into this one if possible, and return whether it was."""
        pending = self.given
        if self.tries or kind is not self.kind:
            return False
        if kind is not WriteShareGroupStateRequest:
            return given == pending
        same_epochs = (given.state_epoch, given.leader_epoch) == (pending.state_epoch, pending.leader_epoch)
        if not same_epochs or len(pending.batches) + len(given.batches) > BATCHES_MAX:
            return False
        start_offset = max(pending.start_offset, given.start_offset)
        self.given = given._replace(start_offset=start_offset, batches=(*pending.batches, *given.batches))
        return True


class _Route(NamedTuple):
    """What the calls in one request have in common."""

    node_id: int
    kind: type[Request]
    group_id: str


class StatePersister:
    """Implements `Persister`, which documents the operations. `send(node id, request, callback)` reaches another broker."""

    def __init__(
        self, node_id: int, clock: Clock, coordinator: ShareCoordinator, send: Callable[[int, Request, OnDone], None]
    ) -> None:
        self.coordinator = coordinator
        self.retries = 0
        self._node_id = node_id
        self._clock = clock
        self._send = send
        # The first call of each queue is due, in flight, or waiting for its retry.
        self._queues: dict[SharePartitionKey, deque[_Call]] = {}
        self._due: deque[SharePartitionKey] = deque()  # the share partitions whose first call is ready to be tried
        # The routes that have a request in flight or about to leave, and what waits for them.
        self._routes: dict[_Route, deque[SharePartitionKey]] = {}
        self._is_closed = False

    def close(self) -> None:
        self._is_closed = True
        self.coordinator.close()

    # For the leader of a partition.

    def read(self, key: SharePartitionKey, leader_epoch: int, done: OnState) -> None:
        self._submit(ReadShareGroupStateRequest, key, NO_STATE._replace(leader_epoch=leader_epoch), done)

    def write(self, key: SharePartitionKey, change: ShareState, done: Callable[[ErrorCode], None]) -> None:
        self._submit(WriteShareGroupStateRequest, key, change, lambda code, _: done(code))

    # For the group coordinator, and a leader that repairs a state. `done` is called once, with the outcome of every partition.

    def initialize(self, group_id: str, state_epoch: int, start_offsets: Mapping[TopicPartition, int], done: OnCodes) -> None:
        given = {
            partition: NO_STATE._replace(state_epoch=state_epoch, start_offset=start)
            for partition, start in start_offsets.items()
        }
        self._submit_all(InitializeShareGroupStateRequest, group_id, given, partial(_only_codes, done))

    def start_at_zero(self, group_id: str, state_epoch: int, partitions: Collection[TopicPartition], done: OnCodes) -> None:
        """Give these states the start offset 0, unless they have one: a write never lowers it."""
        given = dict.fromkeys(partitions, ShareState(state_epoch, UNSET, 0, 0, ()))
        self._submit_all(WriteShareGroupStateRequest, group_id, given, partial(_only_codes, done))

    def delete(self, group_id: str, partitions: Collection[TopicPartition], done: OnCodes) -> None:
        self._submit_all(DeleteShareGroupStateRequest, group_id, dict.fromkeys(partitions, NO_STATE), partial(_only_codes, done))

    def summarize(self, group_id: str, partitions: Collection[TopicPartition], done: Callable[[Outcomes], None]) -> None:
        given = dict.fromkeys(partitions, NO_STATE._replace(leader_epoch=UNSET))
        self._submit_all(ReadShareGroupStateSummaryRequest, group_id, given, done)

    def find_missing(self, group_id: str, partitions: Collection[TopicPartition], done: OnCodes) -> None:
        """Pass to `done` the partitions that have no stored state or could not be checked, each with its error code."""

        def summarized(outcomes: Outcomes) -> None:
            # With an error the state is `NO_STATE` too.
            done(
                {
                    partition: code
                    for partition, (code, state) in outcomes.items()
                    if (state.state_epoch, state.start_offset) == (0, UNSET)
                }
            )

        self.summarize(group_id, partitions, summarized)

    def _submit_all(
        self, kind: type[Request], group_id: str, given: Mapping[TopicPartition, ShareState], done: Callable[[Outcomes], None]
    ) -> None:
        outcomes: Outcomes = {}

        def ended(partition: TopicPartition, code: ErrorCode, state: ShareState) -> None:
            outcomes[partition] = code, state
            if len(outcomes) == len(given):
                done(outcomes)

        for partition, state in given.items():
            self._submit(kind, SharePartitionKey(group_id, *partition), state, partial(ended, partition))
        if not given:
            self._clock.call_soon(partial(done, outcomes))

    def _submit(self, kind: type[Request], key: SharePartitionKey, given: ShareState, done: OnState) -> None:
        queue = self._queues.get(key)
        if queue is None:
            queue = self._queues[key] = deque()
            self._make_due(key)
        if queue and queue[-1].absorb(kind, given):
            queue[-1].waiting.append(done)
        elif len(queue) < QUEUE_MAX:
            queue.append(_Call(kind, given, [done], self._clock.monotonic_ms() + DEADLINE_MS))
        else:
            self._clock.call_soon(partial(done, ErrorCode.COORDINATOR_NOT_AVAILABLE, NO_STATE))

    def _make_due(self, key: SharePartitionKey) -> None:
        if not self._due:
            self._clock.call_soon(self._try_due)
        self._due.append(key)

    def _try_due(self) -> None:
        keys = [self._due.popleft() for _ in range(min(len(self._due), KEYS_AT_ONCE))]
        if self._due:
            self._clock.call_soon(self._try_due)
        for key in keys if not self._is_closed else ():
            self._try(key)

    def _try(self, key: SharePartitionKey) -> None:
        call = self._queues[key][0]
        call.tries += 1
        try:
            if self._clock.monotonic_ms() > call.deadline_ms:
                raise KafkaError(ErrorCode.COORDINATOR_NOT_AVAILABLE)
            node_id = self.coordinator.leader_of(key)
            if node_id == self._node_id:
                self.coordinator.run(call.kind.API_KEY, key, call.given, partial(self._on_result, key))
                return
        except KafkaError as error:
            self._on_result(key, error.code, NO_STATE)
            return
        route = _Route(node_id, call.kind, key.group_id)
        if route not in self._routes:
            self._routes[route] = deque()
            self._clock.call_soon(partial(self._send_next, route))
        self._routes[route].append(key)

    def _on_result(self, key: SharePartitionKey, code: ErrorCode, state: ShareState) -> None:
        if self._is_closed:
            return
        queue = self._queues[key]
        call = queue[0]
        # The coordinator may learn of a new topic later than this node.
        if code in PASSING or (code is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION and self.coordinator.node.has(key)):
            due_ms = self._clock.monotonic_ms() + min(BACKOFF_MIN_MS * call.tries**2, BACKOFF_MAX_MS)
            if due_ms <= call.deadline_ms:
                self.retries += 1
                self._clock.call_at(due_ms, partial(self._make_due, key))
                return
            code = ErrorCode.COORDINATOR_NOT_AVAILABLE
        queue.popleft()
        if queue:
            self._make_due(key)
        else:
            del self._queues[key]
        for done in call.waiting:
            done(code, state if code is ErrorCode.NONE else NO_STATE)

    def _send_next(self, route: _Route) -> None:
        waiting = self._routes[route]
        if not waiting:
            del self._routes[route]
            return
        keys = [waiting.popleft() for _ in range(min(len(waiting), KEYS_AT_ONCE))]
        request = make_request(route.kind, route.group_id, ((key, self._queues[key][0].given) for key in keys))
        self._send(route.node_id, request, partial(self._on_response, route, keys))

    def _on_response(self, route: _Route, keys: list[SharePartitionKey], outcome: Outcome) -> None:
        results = {}
        if isinstance(outcome, RequestFailed):
            # The queued calls look up their coordinator again, instead of each waiting for a timeout of this one.
            keys += self._routes.pop(route)
        else:
            results = read_response(route.group_id, outcome)
            self._send_next(route)
        for key in keys:
            self._on_result(key, *results.get(key, (ErrorCode.COORDINATOR_NOT_AVAILABLE, NO_STATE)))


def _only_codes(done: OnCodes, outcomes: Outcomes) -> None:
    done({partition: code for partition, (code, _) in outcomes.items()})
