"""DescribeAcls (API key 29), versions 1-3: refused, as by Kafka without an authorizer."""

from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.describe_acls import DescribeAclsRequest, DescribeAclsResponse

from tinykraft.server.missing import ACLS
from tinykraft.server.services import BrokerServices, RequestContext


def handle(request: DescribeAclsRequest, context: RequestContext, broker: BrokerServices) -> DescribeAclsResponse:
    broker.missing.note(context, ACLS)
    return DescribeAclsResponse(error_code=ErrorCode.SECURITY_DISABLED, error_message=ACLS)
