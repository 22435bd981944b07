"""The broker's side of fault injection: wraps every request handler of a test broker, to fail, delay or drop client requests.

A test stores its faults as `Rule`s in a `FaultTable`, files that it shares with the brokers. Requests are also recorded there.
"""

import contextlib
import copy
import re
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from typing import Any

from tinykraft_wire.protocol.api_keys import ApiKey
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.message import Response

from tinykraft.peers import PURPOSES
from tinykraft.server.api_table import Api
from tinykraft.server.services import BrokerServices, CloseConnection, Handler, RequestContext
from tinykraft.testing.faults.errors import error_response, has_error
from tinykraft.testing.faults.table import (
    DELAY,
    DISCONNECT_AFTER,
    DISCONNECT_BEFORE,
    FAIL,
    REBALANCE,
    TOPIC_ARRAYS,
    FaultTable,
    Rule,
    SeenRequest,
)
from tinykraft.testing.settings import CLIENT_ID

REASON = "the test has asked for it"
POLL_MS = 50  # How soon a delayed response is sent after its fault was cleared.
RESPONSE_TOPIC_ARRAYS = ("responses", "topics", "results")
# These APIs have a result for each topic, so a fault can fail one topic. Other requests fail for all their topics.
BY_TOPIC = (
    *(ApiKey.PRODUCE, ApiKey.FETCH, ApiKey.LIST_OFFSETS, ApiKey.METADATA, ApiKey.OFFSET_COMMIT, ApiKey.TXN_OFFSET_COMMIT),
    *(ApiKey.CREATE_TOPICS, ApiKey.DELETE_TOPICS, ApiKey.CREATE_PARTITIONS, ApiKey.DELETE_RECORDS),
)
NO_FETCH_SESSION = -1  # The session epoch of a full fetch without a session (KIP-227).
INTER_BROKER_CLIENT_ID = re.compile(rf"broker-\d+-(fetcher|watch|{'|'.join(purpose.name for purpose in PURPOSES.values())})")


class Interceptor:
    """The broker's hook that chooses the handler of each request. It applies the faults in `directory` while they are on."""

    def __init__(self, directory: Path) -> None:
        self._table = FaultTable(directory)
        self.switch = self._table.map_switch()

    def __call__(self, api: Api, close: Callable[[str], None]) -> Handler:
        if not self.switch.full:  # `Switch` comes from the full-disk simulation, so "full" means "on" here.
            return api.handler
        return lambda request, context, broker: _Call(request, context, broker, table=self._table, api=api, close=close).run()


class _Call:
    """The handling of one request while fault injection is on."""

    def __init__(
        self,
        request: Any,
        context: RequestContext,
        broker: BrokerServices,
        *,
        table: FaultTable,
        api: Api,
        close: Callable[[str], None],
    ) -> None:
        self._table = table
        self._api = api
        self._handle = partial(api.handler, request, context, broker)
        self._close = partial(close, REASON)
        self._request, self._context, self._broker = request, context, broker
        self._respond = self._context.respond
        # A Produce request with acks=0 gets no response.
        self._is_unanswered = api.key == ApiKey.PRODUCE and self._request.acks == 0

    def run(self) -> Any:
        """Record the request and apply the first matching rule. Faults that act on the response replace `context.respond`."""
        if not self._is_of_client():
            return self._handle()
        if self._api.key == ApiKey.FETCH and self._needs_whole_fetches():
            if self._request.session_epoch > 0:  # An incremental fetch: the error makes the client send a full one.
                return error_response(type(self._request)(), self._context.api_version, ErrorCode.FETCH_SESSION_ID_NOT_FOUND)
            self._request.session_epoch = NO_FETCH_SESSION
        rule = self._table.arrived(self._describe_request(), self._applies)  # Also counts the rule's hit.
        if rule is None:
            return self._handle()
        if rule.action == DISCONNECT_BEFORE or (rule.action == FAIL and self._is_unanswered):
            self._record_refused(self._request, ErrorCode.NETWORK_EXCEPTION)
            raise CloseConnection(REASON)
        if rule.action == FAIL:
            return self._fail(rule)
        if rule.action == DISCONNECT_AFTER and self._is_unanswered:
            self._broker.clock.call_soon(self._close)  # No response will trigger the close, so it is scheduled.
        elif rule.action == DISCONNECT_AFTER:
            self._context.respond = lambda response: self._close()
        elif rule.action == DELAY:
            self._context.respond = lambda response: self._delay(
                response, rule, self._broker.clock.monotonic_ms() + rule.argument
            )
        elif self._api.key == ApiKey.CONSUMER_GROUP_HEARTBEAT:  # REBALANCE, with the group protocol of KIP-848.
            return self._handle_with_empty_target()
        else:  # REBALANCE, with the classic group protocol.
            self._rebalance()
        return self._handle()

    def _is_of_client(self) -> bool:
        """Return False for the requests of brokers and of `tinykraft.testing` itself, which get no faults."""
        client_id, listener = self._context.client_id, self._context.listener_name
        # A new broker can connect before this broker's metadata lists it, so its node id may still be unknown.
        if INTER_BROKER_CLIENT_ID.fullmatch(client_id or ""):
            return False
        brokers = self._broker.metadata.image.brokers
        is_broker = any(f"{client_id}-".startswith(f"broker-{node_id}-") for node_id in brokers)  # broker-1 or broker-1-...
        return not (is_broker or client_id == CLIENT_ID or listener in self._broker.config.controller_listener_names)

    def _needs_whole_fetches(self) -> bool:
        """Return whether a Fetch fault is pending. Fetch sessions are then refused, as incremental fetches omit their topics."""
        with self._table.rules() as rules:
            return any(
                rule.is_due and rule.api == self._api.title and rule.client_id in (None, self._context.client_id)
                for rule in rules
            )

    def _describe_request(self) -> SeenRequest:
        request, context, broker = self._request, self._context, self._broker
        # `groups` gets group ids, and structs that may have a `group_id` and arrays of topics. The request is such a struct too.
        groups = [*(getattr(request, "groups", None) or ()), *getattr(request, "groups_names", ()), request]
        groups += getattr(request, "group_ids", ())
        if self._api.key == ApiKey.FIND_COORDINATOR and request.key_type == 0:  # 0: the keys are group ids.
            groups += [request.key, *request.coordinator_keys]
        topics = [topic for group in groups for array in TOPIC_ARRAYS for topic in getattr(group, array, None) or ()]
        return SeenRequest(
            api=self._api.title,
            version=context.api_version,
            client_id=context.client_id,
            principal=str(context.principal),
            node_id=broker.node_id,
            topics=_distinct(map(self._name_of, topics)),
            groups=_distinct(group if isinstance(group, str) else getattr(group, "group_id", None) for group in groups),
            time=broker.clock.wall_ms() / 1000,
        )

    def _name_of(self, topic: Any) -> str | None:
        name = topic if isinstance(topic, str) else getattr(topic, "name", None) or getattr(topic, "topic", None)
        if not name and (topic_metadata := self._broker.metadata.image.topic_by_id(getattr(topic, "topic_id", None))) is not None:  # type: ignore[arg-type]
            return topic_metadata.name
        return name

    def _applies(self, rule: Rule) -> bool:
        """Return whether the fault would have an effect that the client notices."""
        if rule.action == FAIL:
            return has_error(error_response(self._request, self._context.api_version, ErrorCode(rule.argument)))
        if rule.action == REBALANCE and self._api.key == ApiKey.CONSUMER_GROUP_HEARTBEAT:
            return self._has_settled_owner()
        return not (rule.action == DELAY and self._is_unanswered)

    def _fail(self, rule: Rule) -> Any:
        """Fail the request. If the rule names one topic, serve the other topics, and merge both results into one response."""
        failing_part = copy.copy(self._request)  # It gets the topics that fail, and the request keeps the others.
        has_other_topics = False
        for array in TOPIC_ARRAYS if self._api.key in BY_TOPIC else ():
            if topics := getattr(self._request, array, None):
                other_topics = [topic for topic in topics if rule.topic not in (None, self._name_of(topic))]
                setattr(failing_part, array, [topic for topic in topics if rule.topic in (None, self._name_of(topic))])
                setattr(self._request, array, other_topics)
                has_other_topics |= bool(other_topics)
        refusal = error_response(failing_part, self._context.api_version, ErrorCode(rule.argument))
        self._record_refused(failing_part, ErrorCode(rule.argument))
        needs_handler = has_other_topics or self._api.key == ApiKey.METADATA  # A Metadata response must still list the brokers.
        if getattr(refusal, "error_code", 0) or not needs_handler:  # A top-level error fails the whole request.
            return refusal
        array = next(name for name in RESPONSE_TOPIC_ARRAYS if hasattr(refusal, name))

        def respond(response: Response) -> None:
            setattr(response, array, [*getattr(response, array), *getattr(refusal, array)])
            self._respond(response)

        self._context.respond = respond
        return self._handle()

    def _record_refused(self, request: Any, code: ErrorCode) -> None:
        """Record the batches of a failed Produce request, as its handler would, so that later batches do not overtake them."""
        for topic in request.topic_data if self._api.key == ApiKey.PRODUCE else ():
            for data in topic.partition_data:
                self._broker.refused_batches.record(self._name_of(topic) or topic.topic_id, data.index, data.records or b"", code)

    def _delay(self, response: Response, rule: Rule, until_ms: int) -> None:
        """Send the response at `until_ms`, or earlier if polling finds that the test has cleared the rule."""
        now_ms = self._broker.clock.monotonic_ms()
        with self._table.rules() as rules:
            is_active = any(stored.id == rule.id and not stored.is_cleared for stored in rules)
        if is_active and now_ms < until_ms:
            self._broker.clock.call_at(min(until_ms, now_ms + POLL_MS), lambda: self._delay(response, rule, until_ms))
        else:
            self._respond(response)

    def _rebalance(self) -> None:
        try:
            coordinator = self._broker.groups.runtime.find(self._request.group_id)
        except KafkaError:  # This broker cannot coordinate the group now, which the handler will report.
            return
        group_id = self._request.group_id
        if (group := coordinator.shard.group(group_id)) is not None and group.members:
            coordinator.membership.rebalance.prepare_or_complete(group, REASON)  # `membership` runs the classic groups.
        elif coordinator.for_classic_request(group_id) is not coordinator.membership:
            # The group uses KIP-848 but has classic members, which a new group epoch makes join again.
            with contextlib.suppress(KafkaError):
                coordinator.consumers.refresh(coordinator.consumers.find(group_id), new_epoch=True)

    def _has_settled_owner(self) -> bool:
        """Return whether this heartbeat reports no change, from a member that has its target assignment and owns partitions."""
        request = self._request
        try:
            group = self._broker.groups.runtime.find(request.group_id).consumers.find(request.group_id)
            member = group.member(request.member_id)
        except KafkaError:
            return False
        reports_no_change = request.member_epoch == member.epoch and request.topic_partitions is None
        return reports_no_change and member.is_reconciled_to(group.epoch) and bool(member.assigned)

    def _handle_with_empty_target(self) -> Any:
        """Force a KIP-848 rebalance: give the member an empty target assignment, so that it revokes its partitions."""
        consumers = self._broker.groups.runtime.find(self._request.group_id).consumers
        group = consumers.find(self._request.group_id)
        # The group's epoch is set above the target's, so the coordinator sees a stale target and later computes a new one.
        target = [group.target_record(self._request.member_id, {}), group.target_epoch_record(group.epoch + 1, 0)]
        consumers.shard.journal.write([group.epoch_record(group.epoch + 2, group.metadata_hash), *target])
        # Suppress the assignor during this heartbeat, or the member would never see the empty target.
        group.is_assigning = True
        try:
            return self._handle()
        finally:
            group.is_assigning = False


def _distinct(names: Iterator[str | None]) -> list[str]:
    return [name for name in dict.fromkeys(names) if name]
