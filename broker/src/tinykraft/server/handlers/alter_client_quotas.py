"""AlterClientQuotas (API key 49), versions 0-1: set or remove client quotas. It is forwarded to the controller."""

import logging

from tinykraft_wire.protocol.errors import KafkaError
from tinykraft_wire.protocol.messages.alter_client_quotas import AlterClientQuotasRequest, AlterClientQuotasResponse

from tinykraft.controller.quotas import WITHOUT_EFFECT, refuse_alter
from tinykraft.metadata.quotas import entity_of
from tinykraft.server.handler_support.in_parts import Lists, submit_in_parts
from tinykraft.server.missing import QUOTAS  # The warning that quotas other than the byte rates are stored but not enforced.
from tinykraft.server.services import DEFERRED, Deferred, NodeServices, RequestContext

log = logging.getLogger("tinykraft.server")


def handle(request: AlterClientQuotasRequest, context: RequestContext, broker: NodeServices) -> Deferred:
    has_no_effect = any(op.key in WITHOUT_EFFECT and not op.remove for entry in request.entries for op in entry.ops)
    if has_no_effect and broker.missing.is_first_report(context.client_host, QUOTAS):
        log.warning("%s", QUOTAS)
    # A large request goes in parts: its `entries` are split, keeping those of one entity together, and the results are joined.
    submit_in_parts(request, context, broker, Lists("entries", "entries"), key=lambda entry: entity_of(entry.entity))
    return DEFERRED  # The response is sent later, through `context.respond`.


def refuse(request: AlterClientQuotasRequest, version: int, error: KafkaError) -> AlterClientQuotasResponse:
    """Build the error response. `api_table` calls this instead of `handle` if the client lacks the API's permission."""
    return refuse_alter(request, error)
