"""AlterUserScramCredentials (API key 51), version 0: handed to the controller."""

from tinykraft_wire.protocol.messages.alter_user_scram_credentials import AlterUserScramCredentialsRequest

from tinykraft.server.services import DEFERRED, BrokerServices, Deferred, RequestContext


def handle(request: AlterUserScramCredentialsRequest, context: RequestContext, broker: BrokerServices) -> Deferred:
    broker.controller.submit(request, context.api_version, context.respond)
    return DEFERRED
