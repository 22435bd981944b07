"""DescribeClientQuotas (API key 48), versions 0-1: refused, because there are no quotas."""

from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.describe_client_quotas import DescribeClientQuotasRequest, DescribeClientQuotasResponse

from tinykraft.server.missing import QUOTAS
from tinykraft.server.services import BrokerServices, RequestContext


def handle(request: DescribeClientQuotasRequest, context: RequestContext, broker: BrokerServices) -> DescribeClientQuotasResponse:
    broker.missing.note(context, QUOTAS)
    return DescribeClientQuotasResponse(error_code=ErrorCode.UNSUPPORTED_VERSION, error_message=QUOTAS, entries=None)
