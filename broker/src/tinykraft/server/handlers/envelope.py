"""Envelope (API key 58), version 0: a broker forwards a client's request to the active controller (KIP-590).

A controller that is not active sets NOT_CONTROLLER on the envelope's own response, so that the broker looks for the active one.
In the inner response, that error would reach the client. The broker needs the permission CLUSTER_ACTION, and the original client
needs the inner request's permission.
"""

import ipaddress

from tinykraft_wire.protocol import codec
from tinykraft_wire.protocol.api_keys import ApiKey
from tinykraft_wire.protocol.codec import MalformedMessage
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.headers import decode_request_header, encode_response_header, peek_api
from tinykraft_wire.protocol.message import Response
from tinykraft_wire.protocol.messages.envelope import DefaultPrincipalData, EnvelopeRequest, EnvelopeResponse

from tinykraft.controller.manager import is_undecided
from tinykraft.principal import ANONYMOUS, Principal
from tinykraft.server.api_table import BY_KEY, CONTROLLER, Api
from tinykraft.server.services import DEFERRED, BrokerServices, Deferred, RequestContext

# Apache Kafka's brokers forward these too. They change no metadata here, so their ordinary handlers run, not the controller.
READS = frozenset({ApiKey.DESCRIBE_QUORUM, ApiKey.LIST_PARTITION_REASSIGNMENTS})
READS |= {ApiKey.CREATE_DELEGATION_TOKEN, ApiKey.RENEW_DELEGATION_TOKEN, ApiKey.EXPIRE_DELEGATION_TOKEN}
PRINCIPAL_VERSION = b"\0\0"  # a serialized principal begins with its schema version, the 16-bit integer 0


def handle(request: EnvelopeRequest, context: RequestContext, broker: BrokerServices) -> EnvelopeResponse | Deferred:
    if not broker.local_controller.active:
        return EnvelopeResponse(error_code=ErrorCode.NOT_CONTROLLER)
    try:
        principal, host = _sender(request) if broker.authorizer.is_enabled else (ANONYMOUS, context.client_host)
        if not broker.authorizer.can_judge(principal):
            # The ACLs are not loaded yet. After this error the broker retries, whereas a denial would end the client's call.
            raise KafkaError(ErrorCode.NOT_CONTROLLER)
        key, version, correlation_id = peek_api(request.request_data)
        api = _forwarded(key, version, broker)
        header, position = decode_request_header(request.request_data, api.flexible_from)
        inner = codec.decode(api.request, version, request.request_data, position)
    except KafkaError as error:
        return EnvelopeResponse(error_code=error.code)
    except MalformedMessage:
        return EnvelopeResponse(error_code=ErrorCode.UNSUPPORTED_VERSION)  # It may be in a format of a later release.
    flexible = api.flexible_from is not None and version >= api.flexible_from

    def respond(response: Response) -> None:
        if is_undecided(response):  # the inner response says NOT_CONTROLLER
            context.respond(EnvelopeResponse(error_code=ErrorCode.NOT_CONTROLLER))
            return
        head = encode_response_header(correlation_id, key, flexible=flexible)
        body = b"".join(bytes(part) for part in codec.encode(response, version))
        context.respond(EnvelopeResponse(response_data=head + body))

    client = RequestContext(
        version, header.client_id, host, context.listener_name, respond, principal=principal, is_forwarded=True
    )
    # `denial` returns an error response if the client lacks the permission, and otherwise None.
    reply = api.handler(inner, client, broker) if key in READS else api.denial(inner, client, broker)
    if isinstance(reply, Response):
        respond(reply)
    elif key not in READS:
        broker.local_controller.submit(inner, version, respond, client)
    return DEFERRED


def _forwarded(key: int, version: int, broker: BrokerServices) -> Api:
    """Return the API of the inner request. Raises KafkaError if such a request may not be forwarded."""
    api = BY_KEY.get(key)
    if api is None:
        raise KafkaError(ErrorCode.UNSUPPORTED_VERSION)
    if CONTROLLER not in api.listeners or not (key in READS or broker.local_controller.decides(api.request)):
        raise KafkaError(ErrorCode.INVALID_REQUEST)
    if not api.first <= version <= api.last:
        raise KafkaError(ErrorCode.UNSUPPORTED_VERSION)
    return api


def _sender(request: EnvelopeRequest) -> tuple[Principal, str]:
    """The client's principal and host. Raises KafkaError if the envelope does not carry a valid principal and address."""
    written = bytes(request.request_principal or b"")
    try:
        if not written.startswith(PRINCIPAL_VERSION):
            raise MalformedMessage("no principal, or one of a later version")
        data = codec.decode(DefaultPrincipalData, 0, written, len(PRINCIPAL_VERSION))
    except MalformedMessage:
        raise KafkaError(ErrorCode.PRINCIPAL_DESERIALIZATION_FAILURE) from None
    try:
        return Principal(data.name, data.type), str(ipaddress.ip_address(bytes(request.client_host_address)))
    except ValueError:
        raise KafkaError(ErrorCode.INVALID_REQUEST) from None
