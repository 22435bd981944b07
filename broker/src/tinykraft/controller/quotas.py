"""Decides AlterClientQuotas requests, which set and remove quotas, as Kafka's ``ClientQuotaControlManager`` does.

An entity is who a quota applies to, as (type, name) pairs; the name None means the type's default. Quotas that this broker does
not enforce (`WITHOUT_EFFECT`) are stored anyway, for Apache Kafka brokers. An IP entity must be an address: host names are not
resolved.
"""

import math
import sys
from collections.abc import Mapping

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.message import Record
from tinykraft_wire.protocol.messages.alter_client_quotas import (
    AlterClientQuotasRequest,
    AlterClientQuotasResponse,
    EntityData,
    EntryData,
    OpData,
    ResponseEntryData,
)
from tinykraft_wire.protocol.messages.metadata_records import ClientQuotaRecord, QuotaEntity

from tinykraft.controller.context import RECORDS_PER_REQUEST_MAX, DecisionContext
from tinykraft.core import Result
from tinykraft.metadata.quota_order import DEFAULT_MAP_SIZE, entity_hash, in_map_order, ordered_parts
from tinykraft.metadata.quotas import CLIENT_ID, CONSUMER_BYTE_RATE, IP, PRODUCER_BYTE_RATE, USER, Entity, entity_of
from tinykraft.principal import address_of

# The highest allowed value of each quota. If it is an int, the quota must be a whole number.
CLIENT_LIMITS: dict[str, float] = {
    PRODUCER_BYTE_RATE: 2**63,
    CONSUMER_BYTE_RATE: 2**63,
    "request_percentage": sys.float_info.max,
    "controller_mutation_rate": sys.float_info.max,
}
IP_LIMITS: dict[str, float] = {"connection_creation_rate": 2**31 - 1}
WITHOUT_EFFECT = frozenset({*CLIENT_LIMITS, *IP_LIMITS}) - {PRODUCER_BYTE_RATE, CONSUMER_BYTE_RATE}
# Error messages repeat at most this much of a name from the request.
SHOWN_CHARACTERS = 100


def alter_quotas(request: AlterClientQuotasRequest, context: DecisionContext) -> Result[Record, AlterClientQuotasResponse]:
    """Apply the requested quota changes. Those of one entity are applied all or not at all."""
    results: dict[Entity, ResponseEntryData] = {}
    records = []
    for entry in request.entries:
        entity = entity_of(entry.entity)
        parts = [EntityData(entity_type=kind, entity_name=name) for kind, name in ordered_parts(entity)]
        try:
            if entity in results:  # As in Kafka, the error replaces the result of the first entry, whose changes stay.
                raise _invalid("Ignoring duplicate entity: name each entity once; only its first entry was considered")
            records += _changes(entry, context)
            results[entity] = ResponseEntryData(entity=parts, error_message=None)
        except KafkaError as error:
            results[entity] = ResponseEntryData(entity=parts, error_code=error.code, error_message=error.message)
    if len(records) > RECORDS_PER_REQUEST_MAX:
        text = f"Cannot change more than {RECORDS_PER_REQUEST_MAX} quotas in a single operation."
        return Result(refuse_alter(request, KafkaError(ErrorCode.POLICY_VIOLATION, text)))
    entries = [results[entity] for entity in in_map_order(results, entity_hash, DEFAULT_MAP_SIZE)]
    return Result(AlterClientQuotasResponse(entries=entries), [] if request.validate_only else records)


def _changes(entry: EntryData, context: DecisionContext) -> list[Record]:
    entity = entity_of(entry.entity)
    limits = _limits_of(entity)
    if len({op.key for op in entry.ops}) < len(entry.ops):
        raise _invalid("Duplicate quota key: name each key once")
    current = context.image.quotas.get(entity, {})
    parts = [QuotaEntity(entity_type=kind, entity_name=name) for kind, name in entity]
    records: list[Record] = []
    for op in entry.ops:
        if not op.remove:
            _check_value(op, limits)
        if current.get(op.key) != (None if op.remove else op.value):
            records.append(ClientQuotaRecord(entity=parts, key=op.key, value=0.0 if op.remove else op.value, remove=op.remove))
    return records


def _limits_of(entity: Entity) -> Mapping[str, float]:
    """Return the quotas that an entity can have, with their highest values. Raises KafkaError if the entity is invalid."""
    names = dict(entity)
    if not entity:
        raise _invalid("Invalid empty client quota entity")
    for kind, name in entity:
        if kind not in (USER, CLIENT_ID, IP):
            raise _invalid(f"Unhandled client quota entity type: {kind[:SHOWN_CHARACTERS]}; it takes {USER}, {CLIENT_ID}, {IP}")
        if name == "":
            raise _invalid(f"Empty {kind} not supported")
    if IP not in names:
        return CLIENT_LIMITS
    if len(names) > 1:
        raise _invalid("Invalid quota entity combination: an IP entity cannot be combined with a user or a client id")
    if (address := names[IP]) is not None and address_of(address) is None:
        raise _invalid(f"{address[:SHOWN_CHARACTERS]} is not a valid IP address")
    return IP_LIMITS


def _check_value(op: OpData, limits: Mapping[str, float]) -> None:
    highest = limits.get(op.key)
    if highest is None:
        raise _invalid(f"Invalid configuration key {op.key[:SHOWN_CHARACTERS]}; this entity takes {', '.join(limits)}")
    if math.isnan(op.value) or op.value <= 0:
        raise _invalid(f"Quota {op.key} must be greater than 0")
    if op.value > highest:
        raise _invalid(f"Proposed value for {op.key} is too large: it takes at most {highest}")
    if isinstance(highest, int) and op.value % 1:
        raise _invalid(f"{op.key} cannot be a fractional value.")


def _invalid(text: str) -> KafkaError:
    return KafkaError(ErrorCode.INVALID_REQUEST, text)


def _refused(entry: EntryData, error: KafkaError) -> ResponseEntryData:
    return ResponseEntryData(error_code=error.code, error_message=error.message, entity=entry.entity)


def refuse_alter(request: AlterClientQuotasRequest, error: KafkaError) -> AlterClientQuotasResponse:
    return AlterClientQuotasResponse(entries=[_refused(entry, error) for entry in request.entries])


# For `manager`: the request's handler, which returns the response and the records to append, and its error response builder.
DECISIONS = {AlterClientQuotasRequest: (alter_quotas, refuse_alter)}
