"""Runs the controller: passes each request to its decision function, appends the records, and responds after their commit.

An image is an immutable snapshot of the cluster's metadata. A decision takes the request and a `DecisionContext`, and returns a
response and metadata records. It changes only the sessions and the pending elections directly. The manager has two images of the
metadata: the committed one, and one that also includes all appended records. Decisions see the second, so two requests cannot
contradict each other even before the first is committed. A controller that resigns discards that image. This corresponds to
Kafka's ``QuorumController``.
"""

import contextlib
import importlib
import logging
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Any
from uuid import UUID

from tinykraft_wire.protocol.api_keys import ApiKey
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.message import Record, Request, Response
from tinykraft_wire.protocol.messages.allocate_producer_ids import AllocateProducerIdsRequest, AllocateProducerIdsResponse
from tinykraft_wire.protocol.messages.alter_configs import AlterConfigsRequest
from tinykraft_wire.protocol.messages.alter_partition import AlterPartitionRequest, AlterPartitionResponse
from tinykraft_wire.protocol.messages.alter_user_scram_credentials import AlterUserScramCredentialsRequest
from tinykraft_wire.protocol.messages.assign_replicas_to_dirs import AssignReplicasToDirsRequest, AssignReplicasToDirsResponse
from tinykraft_wire.protocol.messages.broker_heartbeat import BrokerHeartbeatRequest, BrokerHeartbeatResponse
from tinykraft_wire.protocol.messages.broker_registration import BrokerRegistrationRequest, BrokerRegistrationResponse
from tinykraft_wire.protocol.messages.controller_registration import (
    ControllerRegistrationRequest,
    ControllerRegistrationResponse,
)
from tinykraft_wire.protocol.messages.create_partitions import CreatePartitionsRequest
from tinykraft_wire.protocol.messages.create_topics import CreateTopicsRequest
from tinykraft_wire.protocol.messages.delete_topics import DeleteTopicsRequest
from tinykraft_wire.protocol.messages.elect_leaders import ElectLeadersRequest
from tinykraft_wire.protocol.messages.incremental_alter_configs import IncrementalAlterConfigsRequest
from tinykraft_wire.protocol.messages.remove_raft_voter import RemoveRaftVoterRequest
from tinykraft_wire.protocol.messages.unregister_broker import UnregisterBrokerRequest, UnregisterBrokerResponse
from tinykraft_wire.protocol.messages.update_features import UpdateFeaturesRequest

from tinykraft.authorizer.port import Authorizer
from tinykraft.clock.port import Clock, Timer
from tinykraft.clock.randomness import Randomness
from tinykraft.config import BrokerConfig
from tinykraft.controller import brokers, configs, directories, elections, features, isr, leaders, risks, scram, topics
from tinykraft.controller.context import DecisionContext, Wait
from tinykraft.controller.risk_log import risks_between, warn
from tinykraft.controller.sessions import BrokerSession, BrokerSessions
from tinykraft.core import Result
from tinykraft.metadata.features import NEWEST_LEVELS, metadata_version
from tinykraft.metadata.image import MetadataImage
from tinykraft.metadata.records import NO_OP, decode_record, encode_record, is_no_op
from tinykraft.principal import Caller
from tinykraft.raft.driver import RaftDriver
from tinykraft.raft.voter_changes import VoterRequest, voter_response

log = logging.getLogger("tinykraft.controller")
Decide = Callable[[Any, DecisionContext], Result[Record, Any]]
Refuse = Callable[[Any, KafkaError], Response]
# A broker sends no further heartbeat until it has the response to one of these requests.
LIVENESS_REQUESTS = (BrokerRegistrationRequest, BrokerHeartbeatRequest)
# Not checked for risky changes (`risks`): the routine requests of nodes, and elections, which have warnings of their own.
UNCHECKED_REQUESTS = (
    *LIVENESS_REQUESTS,
    *(AlterPartitionRequest, AssignReplicasToDirsRequest, AllocateProducerIdsRequest, ControllerRegistrationRequest),
    ElectLeadersRequest,
)
# The least delay between session checks. It lets a heartbeat that is queued in our own event loop be handled first.
SESSION_CHECK_MS = 100
# The backoff before activation is retried, if its records could not be appended.
ACTIVATE_AGAIN_MS = 1000


def _refusing(cls: Callable[..., Response]) -> Refuse:
    return lambda _, error: cls(error_code=error.code)


# The decision for each request, and the response when it fails or its records cannot be appended.
DECISIONS: dict[type[Request], tuple[Decide, Refuse]] = {
    CreateTopicsRequest: (topics.create_topics, topics.refuse_create),
    DeleteTopicsRequest: (topics.delete_topics, topics.refuse_delete),
    CreatePartitionsRequest: (topics.create_partitions, topics.refuse_partitions),
    IncrementalAlterConfigsRequest: (configs.alter_configs, configs.refuse_alter),
    AlterConfigsRequest: (configs.replace_configs, configs.refuse_replace),
    ElectLeadersRequest: (leaders.elect_leaders, leaders.refuse_elections),
    UpdateFeaturesRequest: (features.update_features, features.refuse_update),
    AlterUserScramCredentialsRequest: (scram.alter_credentials, scram.refuse_alter),
    ControllerRegistrationRequest: (brokers.register_controller, _refusing(ControllerRegistrationResponse)),
    UnregisterBrokerRequest: (brokers.unregister, _refusing(UnregisterBrokerResponse)),
    AlterPartitionRequest: (isr.alter_partition, _refusing(AlterPartitionResponse)),
    AssignReplicasToDirsRequest: (directories.assign_replicas, _refusing(AssignReplicasToDirsResponse)),
    BrokerRegistrationRequest: (brokers.register, _refusing(BrokerRegistrationResponse)),
    BrokerHeartbeatRequest: (brokers.heartbeat, _refusing(BrokerHeartbeatResponse)),
    AllocateProducerIdsRequest: (brokers.allocate_producer_ids, _refusing(AllocateProducerIdsResponse)),
}


# Modules with `DECISIONS` of their own. They are loaded with their first request, since most clusters never see one.
LOADED_LATER: dict[int, str] = {
    ApiKey.CREATE_ACLS: "acls",
    ApiKey.DELETE_ACLS: "acls",
    ApiKey.ALTER_CLIENT_QUOTAS: "quotas",
    ApiKey.ALTER_PARTITION_REASSIGNMENTS: "reassignments",
    ApiKey.LIST_PARTITION_REASSIGNMENTS: "reassignments",
}


# The requests whose timeout is a deadline for Kafka's controller, each with the field that lists its work. It ignores other ones.
WITH_DEADLINE: dict[int, str] = {
    ApiKey.CREATE_TOPICS: "topics",
    ApiKey.DELETE_TOPICS: "topics",
    ApiKey.CREATE_PARTITIONS: "topics",
    ApiKey.ALTER_PARTITION_REASSIGNMENTS: "topics",
    ApiKey.ELECT_LEADERS: "topic_partitions",  # None means all partitions.
}


def _is_expired(request: Any, context: DecisionContext) -> bool:
    """Whether the request has work to do and a timeout of 0 or less, so that its deadline has passed when it arrives."""
    field = WITH_DEADLINE.get(request.API_KEY)
    if field is None or request.timeout_ms > 0:
        return False
    if isinstance(request, CreateTopicsRequest | CreatePartitionsRequest | DeleteTopicsRequest):
        return topics.has_work(request, context)
    return bool(getattr(request, field) != [])


def _decision(request: Request) -> tuple[Decide, Refuse]:
    later = LOADED_LATER.get(request.API_KEY)
    decisions = DECISIONS if later is None else importlib.import_module(f"tinykraft.controller.{later}").DECISIONS
    return decisions[type(request)]


def refuse(request: Request, code: ErrorCode, message: str | None = None) -> Response:
    """Build the error response to a request that no controller has decided."""
    if isinstance(request, VoterRequest):
        return voter_response(request, KafkaError(code, message))
    return _decision(request)[1](request, KafkaError(code, message))


def is_undecided(response: Response) -> bool:
    """Return whether the response, or each of its parts, says NOT_CONTROLLER, so that the request should be sent again."""
    if getattr(response, "error_code", None) == ErrorCode.NOT_CONTROLLER:
        return True
    for name in ("topics", "responses", "results", "filter_results", "entries"):
        parts = getattr(response, name, None)
        if parts:
            return all(getattr(part, "error_code", None) == ErrorCode.NOT_CONTROLLER for part in parts)
    return False


class ControllerManager:
    """This node's controller. It listens to the Raft driver, and is active while the node leads the quorum.

    `on_active` is called on each activation. An empty metadata log gets the feature levels `first_levels` and the SCRAM
    credentials `first_users`.
    """

    def __init__(
        self,
        config: BrokerConfig,
        cluster_id: str,
        clock: Clock,
        randomness: Randomness,
        driver: RaftDriver,
        *,
        on_active: Callable[[], None],
        first_levels: Mapping[str, int] = NEWEST_LEVELS,
        first_users: Sequence[Record] = (),
        authorizer: Authorizer | None = None,
    ) -> None:
        self._authorizer = authorizer or Authorizer()
        self._config = config
        self._cluster_id = cluster_id
        self._clock = clock
        self._randomness = randomness
        self._driver = driver
        self._on_active = on_active
        self._first_levels = first_levels
        self._first_users = first_users
        self._committed = MetadataImage()
        self._image = self._committed
        self._sessions = BrokerSessions(config.broker_session_timeout_ms)
        self._waits: dict[tuple[UUID, int], Wait] = {}  # Unclean elections that wait for the replicas' log ends.
        self._timers: dict[str, Timer] = {}
        self.unclean_elections = 0
        self.active = False

    # The quorum's callbacks (`MetadataListener`).

    def handle_commit(self, values: Sequence[bytes], last_offset: int) -> None:
        if is_no_op(values):
            self._committed = replace(self._committed, offset=last_offset)
            return
        self._committed = self._committed.apply([decode_record(value) for value in values], last_offset)

    def handle_snapshot(self, batches: Iterable[Sequence[bytes]], last_offset: int, last_epoch: int) -> None:
        records = ([decode_record(value) for value in values] for values in batches)
        self._committed = MetadataImage.from_snapshot(records, last_offset)

    def handle_leader_change(self, leader_id: int, epoch: int) -> None:
        leads = leader_id == self._config.node_id
        if leads and not self.active:
            self._activate(epoch)
        elif not leads:
            self.stop()

    def _activate(self, epoch: int) -> None:
        """Append the activation records, then begin to decide. If the append fails, as on a full disk, retry later."""
        self._image = self._committed
        if not self._append_own(brokers.activation_records(self._image, self._config, self._first_levels, self._first_users)):
            again = self._clock.monotonic_ms() + ACTIVATE_AGAIN_MS
            self._timers["activate"] = self._clock.call_at(again, lambda: self._activate(epoch))
            return
        log.info("controller on node %d became active in epoch %d", self._config.node_id, epoch)
        self.active = True
        self._sessions.begin(self._image.brokers.values(), self._clock.monotonic_ms())
        # The previous controller may have left unclean elections pending; start them again.
        self._waits = {}
        self._append_own(elections.changes_with(self._context(), None))
        self._schedule_sessions()
        self._schedule_elections()
        self._schedule_no_op()
        self._on_active()

    def stop(self) -> None:
        """Deactivate the controller: discard uncommitted state and cancel the timers."""
        if self.active:
            log.info("controller on node %d resigned", self._config.node_id)
        self.active = False
        self._image = self._committed
        for timer in self._timers.values():
            timer.cancel()
        self._timers.clear()

    def submit(self, request: Request, version: int, on_done: Callable[[Any], None], caller: Caller | None = None) -> None:
        """Decide a request, and call `on_done` with the response after the commit, or with an error such as NOT_CONTROLLER.

        The permissions of `caller` are checked here for each topic and setting. The API table has already checked any permission
        that covers the whole request.
        """
        if not self.active:
            on_done(refuse(request, ErrorCode.NOT_CONTROLLER))
            return
        if isinstance(request, VoterRequest):
            self._change_voters(request, on_done)
            return
        context = self._context(caller)
        if _is_expired(request, context):
            on_done(refuse(request, ErrorCode.REQUEST_TIMED_OUT, "Nothing was changed: the request needs a timeout above 0."))
            return
        result = _decision(request)[0](request, context)
        held: BrokerSession | None = None

        def committed(code: ErrorCode) -> None:
            if held is not None:
                self._sessions.response_sent(held, self._clock.monotonic_ms())
            on_done(result.response if code is ErrorCode.NONE else refuse(request, code))

        try:
            if isinstance(request, UpdateFeaturesRequest) and features.raises_kraft_version(request, result.response):
                self._driver.upgrade_kraft_version(validate_only=request.validate_only)
            if result.records:
                before = self._image
                self._append(result.records, committed)
                if not isinstance(request, UNCHECKED_REQUESTS):
                    warn(risks_between(before, self._image, self._config, self._driver.voters))
                if isinstance(request, LIVENESS_REQUESTS):
                    held = self._sessions.hold(request.broker_id)  # Its session must not expire while it waits.
                if isinstance(request, AlterConfigsRequest | IncrementalAlterConfigsRequest):
                    # The change may have enabled unclean elections for a partition without a leader.
                    self._append_own(leaders.elect_unclean(self._context()))
            elif isinstance(request, BrokerHeartbeatRequest):
                # A heartbeat that changes nothing gets its response at once, so that it never waits for the disk.
                on_done(result.response)
            else:
                # The response may depend on records that are appended but not committed yet.
                self._driver.when_committed(committed)
        except KafkaError as error:
            log.error("failed to append the records of %s: %s", type(request).__name__, error)
            on_done(refuse(request, error.code, error.message))
        if isinstance(request, BrokerHeartbeatRequest):
            self._elect_awaited()

    def _change_voters(self, request: VoterRequest, on_done: Callable[[Any], None]) -> None:
        def done(response: Any) -> None:
            if isinstance(request, RemoveRaftVoterRequest) and response.error_code == ErrorCode.NONE:
                warn(risks.of_voter_removal(request.voter_id, len(self._driver.voters)))
            on_done(response)

        self._driver.voter_changes.submit(request, done)

    def _elect_awaited(self) -> None:
        """Retry the pending unclean elections. Heartbeats bring the log ends, and are frequent enough to notice a timeout."""
        if self._waits and self.active:
            self._append_own(leaders.elect_awaited(self._context()))
            for warning in leaders.overdue_warnings(self._context()):
                log.warning("%s", warning)

    def decides(self, request: type[Request]) -> bool:
        return request in DECISIONS or request.API_KEY in LOADED_LATER or issubclass(request, VoterRequest)

    def _context(self, caller: Caller | None = None) -> DecisionContext:
        return DecisionContext(
            self._image,
            self._driver.log.log_end_offset,
            self._config,
            self._randomness,
            self._sessions,
            self._cluster_id,
            self._clock.monotonic_ms(),
            self._waits,
            self._authorizer,
            caller,
            self._driver.voter_set,
        )

    def _append(self, records: Sequence[Record], done: Callable[[ErrorCode], None]) -> None:
        """Append records to the metadata log and apply them to the uncommitted image. Raises KafkaError if that is refused."""
        unclean = leaders.unclean_elections(records, self._context())
        warnings = leaders.election_warnings(records, self._context()) if unclean else []
        level = metadata_version(self._image)
        last_offset = self._driver.append([encode_record(record, level) for record in records], done)
        self._image = self._image.apply(records, last_offset)
        self.unclean_elections += len(unclean)
        for warning in warnings:
            log.warning("%s", warning)

    def _append_own(self, records: Sequence[Record]) -> bool:
        """Append records that no request asked for. Return False if that failed, so that the decision must be repeated."""
        if records:
            try:
                self._append(records, lambda code: None)
            except KafkaError as error:
                log.warning("failed to append records of the controller: %s", error)
                return False
        return True

    def _schedule_sessions(self) -> None:
        deadline = self._sessions.next_deadline()
        now = self._clock.monotonic_ms()
        due = now + SESSION_CHECK_MS if deadline is None else max(deadline, now + SESSION_CHECK_MS)
        self._timers["sessions"] = self._clock.call_at(due, self._check_sessions)

    def _check_sessions(self) -> None:
        for broker_id in self._sessions.expired(self._clock.monotonic_ms()):
            self.fence(broker_id, f"no heartbeat for broker.session.timeout.ms={self._config.broker_session_timeout_ms}")
        self._schedule_sessions()

    def fence(self, broker_id: int, why: str) -> None:
        """Fence a broker until its next heartbeat. Does nothing when this controller is not active."""
        known = self._image.brokers.get(broker_id)
        if not self.active:
            return
        if known is not None and not known.fenced:
            log.warning("fencing broker %d: %s", broker_id, why)
            if not self._append_own(brokers.fence(known, self._context())):
                return  # The session stays, so its expiry tries again.
        self._sessions.close(broker_id)

    def doubt(self, broker_id: int) -> None:
        """Note that a connection with a broker ended. Until its next heartbeat, a new incarnation may register in its place."""
        self._sessions.doubt(broker_id)

    def node_down(self, broker_id: int) -> None:
        """Fence a broker that the failure detector reports dead, unless it has sent a heartbeat since its connections ended.

        Such a broker is alive: only the route to it is blocked, or its name still resolves to its former machine.
        """
        if not self.is_heard(broker_id):
            self.fence(broker_id, "its connections have ended and it accepts no new ones")

    def is_heard(self, broker_id: int) -> bool:
        """Return whether a broker's session has not expired, and no connection with it has ended since it was last heard."""
        known = self._image.brokers.get(broker_id)
        return known is not None and self._sessions.is_valid(broker_id, known.epoch, self._clock.monotonic_ms())

    def unheard_brokers(self, since_ms: int) -> list[int]:
        """Return the unfenced brokers not heard since the monotonic time `since_ms`, or since a connection with them ended."""
        unfenced = (broker.broker_id for broker in self._image.brokers.values() if not broker.fenced)
        return sorted(broker_id for broker_id in unfenced if not self._sessions.heard_since(broker_id, since_ms))

    def _schedule_elections(self) -> None:
        config = self._config
        if config.value("auto.leader.rebalance.enable"):
            self._every("balance", config.value("leader.imbalance.check.interval.seconds") * 1000, leaders.balance)
        self._every("unclean", config.value("unclean.leader.election.interval.ms"), leaders.elect_unclean)

    def _every(self, name: str, interval_ms: int, decide: Callable[[DecisionContext], list[Record]]) -> None:
        def run() -> None:
            self._append_own(decide(self._context()))
            self._every(name, interval_ms, decide)

        self._timers[name] = self._clock.call_at(self._clock.monotonic_ms() + interval_ms, run)

    def _schedule_no_op(self) -> None:
        """Append a no-op record whenever the log has been idle, to show that the quorum can still commit (KIP-835)."""
        interval_ms = self._config.value("metadata.max.idle.interval.ms")
        end_offset = self._driver.log.log_end_offset

        def write() -> None:
            if self._driver.log.log_end_offset == end_offset:
                # On a full disk the no-op record fails as well, which loses nothing.
                with contextlib.suppress(KafkaError):
                    last_offset = self._driver.append([NO_OP], lambda code: None)
                    self._image = replace(self._image, offset=last_offset)
            self._schedule_no_op()

        if interval_ms:
            self._timers["no-op"] = self._clock.call_at(self._clock.monotonic_ms() + interval_ms, write)
