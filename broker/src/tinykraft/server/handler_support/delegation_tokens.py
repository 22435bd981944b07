"""Chooses the error for requests about delegation tokens, which this broker lacks. It acts like Kafka with them turned off.

See Kafka's ``allowTokenRequests`` in ``KafkaApis`` and ``ControllerApis``, and ``DelegationTokenControlManager``.
"""

from tinykraft_wire.protocol.errors import ErrorCode

from tinykraft.principal import ANONYMOUS
from tinykraft.server.missing import DELEGATION_TOKENS
from tinykraft.server.services import NodeServices, RequestContext


def refusal(context: RequestContext, broker: NodeServices) -> ErrorCode:
    """Log the request and return its error. Only an authenticated client learns that the feature is off."""
    broker.missing.note(context, DELEGATION_TOKENS)  # Warns once for each client.
    uses_sasl = broker.config.security_protocol(context.listener_name).uses_sasl
    # A broker of Apache Kafka forwards these requests only for authenticated clients.
    if uses_sasl or context.principal != ANONYMOUS or context.is_forwarded:
        return ErrorCode.DELEGATION_TOKEN_AUTH_DISABLED
    return ErrorCode.DELEGATION_TOKEN_REQUEST_NOT_ALLOWED


def error_timestamp(code: ErrorCode) -> int:
    """Return the value that the timestamps of Kafka's response have with this error."""
    return 0 if code is ErrorCode.DELEGATION_TOKEN_AUTH_DISABLED else -1
