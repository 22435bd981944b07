"""DescribeDelegationToken (API key 41), versions 1-3: always refused, as Kafka does when delegation tokens are turned off."""

from tinykraft_wire.protocol.messages.describe_delegation_token import (
    DescribeDelegationTokenRequest,
    DescribeDelegationTokenResponse,
)

from tinykraft.server.handler_support.delegation_tokens import refusal
from tinykraft.server.services import NodeServices, RequestContext


def handle(
    request: DescribeDelegationTokenRequest, context: RequestContext, broker: NodeServices
) -> DescribeDelegationTokenResponse:
    return DescribeDelegationTokenResponse(error_code=refusal(context, broker))
