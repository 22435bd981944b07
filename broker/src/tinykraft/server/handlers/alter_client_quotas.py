"""AlterClientQuotas (API key 49), versions 0-1: refused, because there are no quotas."""

from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.alter_client_quotas import (
    AlterClientQuotasRequest,
    AlterClientQuotasResponse,
    ResponseEntryData,
)

from tinykraft.server.missing import QUOTAS
from tinykraft.server.services import BrokerServices, RequestContext


def handle(request: AlterClientQuotasRequest, context: RequestContext, broker: BrokerServices) -> AlterClientQuotasResponse:
    broker.missing.note(context, QUOTAS)
    return AlterClientQuotasResponse(
        entries=[
            ResponseEntryData(error_code=ErrorCode.UNSUPPORTED_VERSION, error_message=QUOTAS, entity=one.entity)
            for one in request.entries
        ]
    )
