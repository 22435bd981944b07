"""Decides the life cycle of brokers: registration, heartbeats, fencing and controlled shutdown.

It also allocates producer ids, registers controllers, and builds the first records of a new cluster.

A fenced broker leads no partition and is in no ISR. An incarnation is one run of its process. The ELR holds the replicas outside
the ISR that may still be elected (KIP-966). `context.image` is the cluster's metadata. A broker registers as fenced, and is
unfenced once it has replayed the log up to its registration. Fencing a live broker by mistake is safe, because its next heartbeat
unfences it. This corresponds to Kafka's ``ClusterControlManager`` and parts of ``ReplicationControlManager``.
"""

import logging
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.message import Record
from tinykraft_wire.protocol.messages.allocate_producer_ids import AllocateProducerIdsRequest, AllocateProducerIdsResponse
from tinykraft_wire.protocol.messages.broker_heartbeat import BrokerHeartbeatRequest, BrokerHeartbeatResponse
from tinykraft_wire.protocol.messages.broker_registration import BrokerRegistrationRequest, BrokerRegistrationResponse
from tinykraft_wire.protocol.messages.controller_registration import (
    ControllerRegistrationRequest,
    ControllerRegistrationResponse,
)
from tinykraft_wire.protocol.messages.metadata_records import (
    AbortTransactionRecord,
    BrokerEndpoint,
    BrokerFeature,
    BrokerRegistrationChangeRecord,
    ControllerEndpoint,
    ControllerFeature,
    ProducerIdsRecord,
    RegisterBrokerRecord,
    RegisterControllerRecord,
    UnregisterBrokerRecord,
)
from tinykraft_wire.protocol.messages.unregister_broker import UnregisterBrokerRequest, UnregisterBrokerResponse

from tinykraft.config import BrokerConfig
from tinykraft.controller.context import DecisionContext
from tinykraft.controller.elections import changes_with, changes_without, leads_any
from tinykraft.controller.features import elr_safety_records, features_to_disable_for_voter, finalized_levels, level_records
from tinykraft.core import Result
from tinykraft.metadata.features import NEWEST_LEVELS, metadata_version
from tinykraft.metadata.image import RESERVED_DIRECTORIES, BrokerImage, MetadataImage
from tinykraft.metadata.records import (
    CONTROLLER_RECORDS_SINCE,
    CORDON_RECORDS_SINCE,
    DIRECTORY_RECORDS_SINCE,
    ELR_FEATURE,
    METADATA_VERSION_FEATURE,
)

log = logging.getLogger("tinykraft.controller")
PRODUCER_ID_BLOCK = 1000
# How long a new controller waits for the first heartbeats. Brokers send one as soon as they learn of it.
FIRST_HEARTBEAT_MS = 500
# The values of the fields `fenced` and `in_controlled_shutdown` in a BrokerRegistrationChangeRecord.
FENCE, UNFENCE, IN_CONTROLLED_SHUTDOWN = 1, -1, 1


def activation_records(
    image: MetadataImage, config: BrokerConfig, levels: Mapping[str, int] = NEWEST_LEVELS, users: Sequence[Record] = ()
) -> list[Record]:
    """Return the records that a controller appends when it becomes active, as Kafka's ``ActivationRecordsGenerator`` does.

    First it aborts a metadata transaction that an Apache Kafka controller left open (KIP-868). An empty log then gets the feature
    `levels` and the first `users`. With ELR, the cluster also needs a single min.insync.replicas (KIP-966).
    """
    records: list[Record] = []
    if image.before_transaction is not None:
        records.append(AbortTransactionRecord(reason="the controller was replaced"))
        image = image.before_transaction
    if not image.features:
        records += [*level_records(levels), *users]
    if ELR_FEATURE in (image.features or levels):
        records += elr_safety_records(image, config)
    return records


def register(request: BrokerRegistrationRequest, context: DecisionContext) -> Result[Record, BrokerRegistrationResponse]:
    """Register a broker. Its new broker epoch is the offset of the first record that the registration appends.

    A repeated request of the same incarnation keeps its epoch and its fenced state. A new incarnation is refused while the old
    one may be alive. Once accepted, it leaves the ISRs. After an unclean shutdown it may have lost the end of its logs, so it
    leaves the ELRs too. The shutdown was clean if the broker presents its previous epoch.
    """
    if request.cluster_id != context.cluster_id:
        return Result(BrokerRegistrationResponse(error_code=ErrorCode.INCONSISTENT_CLUSTER_ID))
    known = context.image.brokers.get(request.broker_id)
    same_incarnation = known is not None and known.incarnation_id == request.incarnation_id
    if known is not None and not same_incarnation and context.sessions.is_valid(known.broker_id, known.epoch, context.now_ms):
        # Either the old incarnation has just died, or two brokers share an id. Its session expires only in the first case.
        return Result(BrokerRegistrationResponse(error_code=ErrorCode.DUPLICATE_BROKER_REGISTRATION))
    disabled_features = features_to_disable_for_voter(request, context)
    refusal = _refusal_to_register(request, {**finalized_levels(context), **disabled_features}, context)
    if refusal is not ErrorCode.NONE:
        return Result(BrokerRegistrationResponse(error_code=refusal))
    has_moved = known is not None and not same_incarnation and _has_moved(known, request)
    if known is not None and has_moved and not known.fenced and known.broker_id != context.config.node_id:
        # The broker at the old address may be alive and not heard from yet, unless it is this controller's own node.
        return Result(BrokerRegistrationResponse(error_code=ErrorCode.DUPLICATE_BROKER_REGISTRATION))
    if has_moved and context.sessions.awaits_any(context.image, request.broker_id, context.now_ms - FIRST_HEARTBEAT_MS):
        # Other brokers would be fenced below, before this new controller has had time to get their heartbeats.
        return Result(BrokerRegistrationResponse(error_code=ErrorCode.BROKER_NOT_AVAILABLE))
    for name, level in disabled_features.items():
        log.warning("this new cluster goes back to %s %d: voter %d has an older release", name, level, request.broker_id)
    records = level_records(disabled_features)
    if not same_incarnation:
        clean = known is None or request.previous_broker_epoch == known.epoch
        records += changes_without(context, request.broker_id, unclean_shutdown=not clean)  # Removes it from the ISRs.
    epoch = known.epoch if known is not None and same_incarnation else context.next_offset
    records.append(_registration(request, known if same_incarnation else None, epoch, context))
    context.sessions.open(request.broker_id, epoch, context.now_ms)
    if has_moved:
        records += _fence_unheard(context, records)
    return Result(BrokerRegistrationResponse(broker_epoch=epoch), records)


def _has_moved(known: BrokerImage, request: BrokerRegistrationRequest) -> bool:
    """Return whether the broker no longer listens on one of its registered addresses."""
    addresses = {(listener.host, listener.port) for listener in request.listeners}
    return any((endpoint.host, endpoint.port) not in addresses for endpoint in known.endpoints)


def _fence_unheard(context: DecisionContext, decided: Sequence[Record]) -> list[Record]:
    """Return records that fence every broker without a valid session. They will follow the records in `decided`.

    A broker with a new address may be part of a copy of a cluster, in which the other brokers still have the addresses of the
    originals. It starts to follow the metadata at its registration, so with those fenced, neither its fetchers nor its clients
    are ever sent to the original cluster (docs/adr/0039).
    """
    records: list[Record] = []
    for broker_id in sorted(context.image.brokers):
        if decided:
            # Each broker's elections must see the records that were decided before them.
            next_offset = context.next_offset + len(decided)
            context = replace(context, image=context.image.apply(decided, next_offset - 1), next_offset=next_offset)
        known = context.image.brokers[broker_id]
        decided = []
        if not known.fenced and not context.sessions.is_valid(broker_id, known.epoch, context.now_ms):
            log.warning("fencing broker %d: it is not heard, and may have moved as another broker has", broker_id)
            decided = fence(known, context)
        records += decided
    return records


def _refusal_to_register(request: BrokerRegistrationRequest, levels: Mapping[str, int], context: DecisionContext) -> ErrorCode:
    """Return why a broker may not register, or NONE. It needs unique directory ids and support for all feature `levels`."""
    if request.is_migrating_zk_broker:  # Migration from ZooKeeper ended with Kafka 3.9.
        return ErrorCode.BROKER_ID_NOT_REGISTERED
    directories = request.log_dirs
    others = [known for known in context.image.brokers.values() if known.broker_id != request.broker_id]
    taken = {directory for known in others for directory in known.directories}
    reserved = any(directory.int < RESERVED_DIRECTORIES for directory in directories)
    if not directories or reserved or len(set(directories)) < len(directories) or not taken.isdisjoint(directories):
        log.warning(
            "rejected the registration of broker %d: its log directory ids %s are missing, reserved or already in use",
            request.broker_id,
            directories,
        )
        return ErrorCode.INVALID_REGISTRATION
    supported = [(feature.name, feature.min_supported_version, feature.max_supported_version) for feature in request.features]
    named = {feature.name for feature in request.features}
    if METADATA_VERSION_FEATURE in named:
        supported += [(name, 0, 0) for name in sorted(levels.keys() - named)]
    for name, lowest, highest in supported:
        level = levels.get(name, metadata_version(context.image) if name == METADATA_VERSION_FEATURE else 0)
        if not lowest <= level <= highest:
            log.warning(
                "rejected the registration of broker %d: it supports %s %d to %d, not %d",
                request.broker_id,
                name,
                lowest,
                highest,
                level,
            )
            return ErrorCode.UNSUPPORTED_VERSION
    return ErrorCode.NONE if METADATA_VERSION_FEATURE in named else ErrorCode.INVALID_REGISTRATION


def _registration(
    request: BrokerRegistrationRequest, same_process: BrokerImage | None, epoch: int, context: DecisionContext
) -> RegisterBrokerRecord:
    """Build the record. `same_process` is the earlier registration of this incarnation, if any, whose state is kept."""
    # Cordoned directories (closed to new replicas) stay so across a restart, until the broker's heartbeats report them.
    known = context.image.brokers.get(request.broker_id)
    before = known.cordoned_directories if known is not None else None
    return RegisterBrokerRecord(
        broker_id=request.broker_id,
        incarnation_id=request.incarnation_id,
        broker_epoch=epoch,
        end_points=[
            BrokerEndpoint(
                name=listener.name, host=listener.host, port=listener.port, security_protocol=listener.security_protocol
            )
            for listener in request.listeners
        ],
        features=[
            BrokerFeature(
                name=feature.name,
                min_supported_version=feature.min_supported_version,
                max_supported_version=feature.max_supported_version,
            )
            for feature in request.features
        ],
        rack=request.rack,
        fenced=same_process.fenced if same_process is not None else True,
        in_controlled_shutdown=same_process.in_controlled_shutdown if same_process is not None else False,
        log_dirs=list(request.log_dirs) if metadata_version(context.image) >= DIRECTORY_RECORDS_SINCE else [],
        cordoned_log_dirs=[directory for directory in before or () if directory in request.log_dirs] or None,
    )


@dataclass(frozen=True)
class _NextState:
    """The state that a broker is in after a heartbeat. `shut_down` means that it may now stop."""

    fenced: bool
    shut_down: bool = False
    in_controlled_shutdown: bool = False


def heartbeat(request: BrokerHeartbeatRequest, context: DecisionContext) -> Result[Record, BrokerHeartbeatResponse]:
    """Renew a broker's session, and fence, unfence or shut it down as it asks.

    A fenced broker is unfenced once it has replayed its own registration, unless it wants to stay fenced or to stop. An unfenced
    one is fenced if it asks for that. If it asks to stop, it enters controlled shutdown, in which its partitions first get other
    leaders. This corresponds to Kafka's ``BrokerHeartbeatManager.calculateNextBrokerState``.
    """
    known = context.image.brokers.get(request.broker_id)
    if known is None or known.epoch != request.broker_epoch:
        return Result(BrokerHeartbeatResponse(error_code=ErrorCode.STALE_BROKER_EPOCH))
    session = context.sessions.touch(known.broker_id, known.epoch, request.current_metadata_offset, context.now_ms)
    session.report(request.log_ends)
    caught_up = request.current_metadata_offset >= known.registered_at
    if known.fenced:
        step = _NextState(fenced=request.want_fence or request.want_shut_down or not caught_up, shut_down=request.want_shut_down)
    elif request.want_fence:
        step = _NextState(fenced=True, shut_down=request.want_shut_down)
    elif request.want_shut_down or known.in_controlled_shutdown:
        step = _shutdown_state(known, session.shutdown_offset, context)
    else:
        step = _NextState(fenced=False)
    records = _records(known, step, context)
    if step.shut_down:
        # It stops voluntarily, so its next incarnation need not wait for the session to expire.
        context.sessions.close(known.broker_id)
    if step.in_controlled_shutdown and (records or session.shutdown_offset < 0):
        session.shutdown_offset = context.next_offset + len(records) - 1
    response = BrokerHeartbeatResponse(is_caught_up=caught_up, is_fenced=step.fenced, should_shut_down=step.shut_down)
    return Result(response, [*records, *_cordon(known, request, context)])


def _cordon(known: BrokerImage, request: BrokerHeartbeatRequest, context: DecisionContext) -> list[Record]:
    """Record a change of the broker's cordoned log directories (KIP-1066). It sends None until it knows its dynamic settings."""
    reported = request.cordoned_log_dirs
    if reported is None or metadata_version(context.image) < CORDON_RECORDS_SINCE:
        return []
    if set(reported) == set(known.cordoned_directories or ()):
        return []
    return [BrokerRegistrationChangeRecord(broker_id=known.broker_id, broker_epoch=known.epoch, cordoned_log_dirs=reported)]


def _shutdown_state(known: BrokerImage, shutdown_offset: int, context: DecisionContext) -> _NextState:
    """Let a broker stop once it leads no partition and all active brokers have replayed the log up to `shutdown_offset`."""
    moved = not leads_any(context, known.broker_id)
    if not known.in_controlled_shutdown:
        return _NextState(fenced=True, shut_down=True) if moved else _NextState(fenced=False, in_controlled_shutdown=True)
    if moved and shutdown_offset <= context.sessions.lowest_active_offset(context.image):
        return _NextState(fenced=True, shut_down=True)
    return _NextState(fenced=False, in_controlled_shutdown=True)


def _records(known: BrokerImage, step: _NextState, context: DecisionContext) -> list[Record]:
    """Return the records that take the broker from its current state to `step`, with the elections that this causes."""
    if step.fenced:
        return [] if known.fenced else fence(known, context)
    if known.fenced:
        return [_change(known, fenced=UNFENCE), *changes_with(context, known.broker_id)]
    if step.in_controlled_shutdown:
        changed = [] if known.in_controlled_shutdown else [_change(known, in_controlled_shutdown=IN_CONTROLLED_SHUTDOWN)]
        return [*changed, *changes_without(context, known.broker_id)]
    return []


def _change(known: BrokerImage, *, fenced: int = 0, in_controlled_shutdown: int = 0) -> BrokerRegistrationChangeRecord:
    return BrokerRegistrationChangeRecord(
        broker_id=known.broker_id, broker_epoch=known.epoch, fenced=fenced, in_controlled_shutdown=in_controlled_shutdown
    )


def fence(known: BrokerImage, context: DecisionContext) -> list[Record]:
    """Return the records that fence a broker: first it leaves the ISRs and its partitions get new leaders."""
    return [*changes_without(context, known.broker_id), _change(known, fenced=FENCE)]


def unregister(request: UnregisterBrokerRequest, context: DecisionContext) -> Result[Record, UnregisterBrokerResponse]:
    """Remove a broker that will not come back from the metadata, and from every ISR and ELR."""
    known = context.image.brokers.get(request.broker_id)
    if known is None:
        return Result(
            UnregisterBrokerResponse(
                error_code=ErrorCode.BROKER_ID_NOT_REGISTERED,
                error_message=f"Broker ID {request.broker_id} is not currently registered",
            )
        )
    context.sessions.close(known.broker_id)
    records = changes_without(context, known.broker_id, unclean_shutdown=True)
    records.append(UnregisterBrokerRecord(broker_id=known.broker_id, broker_epoch=known.epoch))
    return Result(UnregisterBrokerResponse(error_message=None), records)


def register_controller(
    request: ControllerRegistrationRequest, context: DecisionContext
) -> Result[Record, ControllerRegistrationResponse]:
    """Record a controller's endpoints and features. A static quorum refuses a node that is not among its voters."""
    if metadata_version(context.image) < CONTROLLER_RECORDS_SINCE:
        message = f"controllers register from {METADATA_VERSION_FEATURE} {CONTROLLER_RECORDS_SINCE} on"
        return Result(ControllerRegistrationResponse(error_code=ErrorCode.UNSUPPORTED_VERSION, error_message=message))
    voters = context.voter_ids
    if request.controller_id not in voters and not context.has_dynamic_quorum:
        listed = ", ".join(map(str, voters))
        message = (
            f"node {request.controller_id} is not among the voters {listed} of node {context.config.node_id}; "
            "make controller.quorum.voters the same on all nodes, or raise kraft.version to 1 to add controllers"
        )
        return Result(ControllerRegistrationResponse(error_code=ErrorCode.INCONSISTENT_VOTER_SET, error_message=message))
    record = RegisterControllerRecord(
        controller_id=request.controller_id,
        incarnation_id=request.incarnation_id,
        zk_migration_ready=False,
        end_points=[
            ControllerEndpoint(
                name=listener.name, host=listener.host, port=listener.port, security_protocol=listener.security_protocol
            )
            for listener in request.listeners
        ],
        features=[
            ControllerFeature(
                name=feature.name,
                min_supported_version=feature.min_supported_version,
                max_supported_version=feature.max_supported_version,
            )
            for feature in request.features
        ],
    )
    return Result(ControllerRegistrationResponse(error_message=None), [record])


def allocate_producer_ids(
    request: AllocateProducerIdsRequest, context: DecisionContext
) -> Result[Record, AllocateProducerIdsResponse]:
    known = context.image.brokers.get(request.broker_id)
    if known is None or known.epoch != request.broker_epoch:
        return Result(AllocateProducerIdsResponse(error_code=ErrorCode.STALE_BROKER_EPOCH))
    start = context.image.next_producer_id
    record = ProducerIdsRecord(
        broker_id=request.broker_id, broker_epoch=request.broker_epoch, next_producer_id=start + PRODUCER_ID_BLOCK
    )
    return Result(AllocateProducerIdsResponse(producer_id_start=start, producer_id_len=PRODUCER_ID_BLOCK), [record])
