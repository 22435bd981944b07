"""CreateDelegationToken (API key 38), versions 1-3: always refused, as Kafka does when delegation tokens are turned off."""

from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.create_delegation_token import CreateDelegationTokenRequest, CreateDelegationTokenResponse

from tinykraft.authorizer.port import CREATE_TOKENS
from tinykraft.principal import Principal
from tinykraft.server.handler_support.delegation_tokens import error_timestamp, refusal
from tinykraft.server.services import NodeServices, RequestContext


def handle(request: CreateDelegationTokenRequest, context: RequestContext, broker: NodeServices) -> CreateDelegationTokenResponse:
    owner = requester = context.principal
    if request.owner_principal_name:
        owner = Principal(request.owner_principal_name, request.owner_principal_type or "")
    code = refusal(context, broker)  # AUTH_DISABLED for an authenticated client, and otherwise REQUEST_NOT_ALLOWED.
    if code is ErrorCode.DELEGATION_TOKEN_AUTH_DISABLED:
        # Kafka checks the owner, and its brokers also the renewers, before it finds that the feature is off.
        on_broker = context.listener_name not in broker.config.controller_listener_names
        if owner != requester and not broker.authorizer.allows(context, CREATE_TOKENS, str(owner)):
            code = ErrorCode.DELEGATION_TOKEN_AUTHORIZATION_FAILED
        elif on_broker and any(renewer.principal_type != "User" for renewer in request.renewers):
            code = ErrorCode.INVALID_PRINCIPAL_TYPE
    response = CreateDelegationTokenResponse(error_code=code, principal_type=owner.type, principal_name=owner.name)
    response.issue_timestamp_ms = response.expiry_timestamp_ms = response.max_timestamp_ms = error_timestamp(code)
    if context.api_version >= 3:
        response.token_requester_principal_type = requester.type
        response.token_requester_principal_name = requester.name
    return response
