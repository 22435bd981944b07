"""DeleteAcls (API key 31), versions 1-3: refused, as by Kafka without an authorizer."""

from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.delete_acls import DeleteAclsFilterResult, DeleteAclsRequest, DeleteAclsResponse

from tinykraft.server.missing import ACLS
from tinykraft.server.services import BrokerServices, RequestContext


def handle(request: DeleteAclsRequest, context: RequestContext, broker: BrokerServices) -> DeleteAclsResponse:
    broker.missing.note(context, ACLS)
    refusal = DeleteAclsFilterResult(error_code=ErrorCode.SECURITY_DISABLED, error_message=ACLS)
    return DeleteAclsResponse(filter_results=[refusal] * len(request.filters))
