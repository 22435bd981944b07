"""DescribeClientQuotas (API key 48), versions 0-1: list the quotas of the users, client ids or IPs (entities) that match."""

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.describe_client_quotas import (
    ComponentData,
    DescribeClientQuotasRequest,
    DescribeClientQuotasResponse,
    EntityData,
    EntryData,
    ValueData,
)

from tinykraft.clock.slices import Steps
from tinykraft.metadata.quota_order import entity_hash, in_map_order, string_hash
from tinykraft.metadata.quotas import CLIENT_ID, IP, USER, Entity
from tinykraft.server.services import BrokerServices, Reply, RequestContext

# A filter component matches one name, the default entity, or every entity of its type (Kafka's ``ClientQuotasImage``).
EXACT, DEFAULT, SPECIFIED = 0, 1, 2
ENTITIES_PER_STEP = 200


def handle(request: DescribeClientQuotasRequest, context: RequestContext, broker: BrokerServices) -> Steps[Reply]:
    try:
        _check(request.components)
    except KafkaError as error:
        return refuse(request, context.api_version, error)
    quotas, hashes, entries = broker.metadata.image.quotas, {}, {}
    for number, (entity, limits) in enumerate(quotas.items(), 1):
        if number % ENTITIES_PER_STEP == 0:
            yield  # Lets other requests run; the connection resumes this generator.
        if _matches(entity, request):
            parts = [EntityData(entity_type=kind, entity_name=name) for kind, name in entity]
            values = [ValueData(key=key, value=limits[key]) for key in in_map_order(limits, string_hash)]
            hashes[entity], entries[entity] = entity_hash(entity), EntryData(entity=parts, values=values)
    ordered = in_map_order(entries, hashes.__getitem__, len(quotas))
    return DescribeClientQuotasResponse(entries=[entries[entity] for entity in ordered])


def refuse(request: DescribeClientQuotasRequest, version: int, error: KafkaError) -> DescribeClientQuotasResponse:
    """Build the error response. `api_table` calls this instead of `handle` if the client lacks the API's permission."""
    return DescribeClientQuotasResponse(error_code=error.code, error_message=error.message, entries=None)


def _check(components: list[ComponentData]) -> None:
    kinds = [component.entity_type for component in components]
    for component in components:
        if component.entity_type not in (USER, CLIENT_ID, IP):
            code = ErrorCode.UNSUPPORTED_VERSION if component.entity_type else ErrorCode.INVALID_REQUEST
            raise KafkaError(code, f"Unsupported entity type {component.entity_type[:100]}; it takes {USER}, {CLIENT_ID}, {IP}")
        if kinds.count(component.entity_type) > 1:
            raise KafkaError(
                ErrorCode.INVALID_REQUEST, f"Entity type {component.entity_type} cannot appear more than once in the filter."
            )
        if component.match_type not in (EXACT, DEFAULT, SPECIFIED):
            raise KafkaError(ErrorCode.INVALID_REQUEST, f"Unknown match type {component.match_type}")
        if (component.match_type == EXACT) == (component.match is None):
            raise KafkaError(ErrorCode.INVALID_REQUEST, "An exact match needs a match string, and no other match takes one.")
    if IP in kinds and len(kinds) > 1:
        raise KafkaError(ErrorCode.INVALID_REQUEST, "An IP filter component cannot be combined with a user or a client id.")


def _matches(entity: Entity, request: DescribeClientQuotasRequest) -> bool:
    names = dict(entity)  # The name for each entity type. None is the default entity, and also a DEFAULT component's `match`.
    if request.strict and len(names) != len(request.components):  # Strict: the entity has no types beyond the filter's.
        return False
    return all(
        component.entity_type in names and (component.match_type == SPECIFIED or names[component.entity_type] == component.match)
        for component in request.components
    )
