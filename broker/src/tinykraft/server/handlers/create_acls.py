"""CreateAcls (API key 30), versions 1-3: refused, as by Kafka without an authorizer."""

from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.create_acls import AclCreationResult, CreateAclsRequest, CreateAclsResponse

from tinykraft.server.missing import ACLS
from tinykraft.server.services import BrokerServices, RequestContext


def handle(request: CreateAclsRequest, context: RequestContext, broker: BrokerServices) -> CreateAclsResponse:
    broker.missing.note(context, ACLS)
    refusal = AclCreationResult(error_code=ErrorCode.SECURITY_DISABLED, error_message=ACLS)
    return CreateAclsResponse(results=[refusal] * len(request.creations))
