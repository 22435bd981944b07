"""Validates changes to this broker's TLS key and trust stores, listeners and `cordoned.log.dirs` (closed to new replicas).

It runs before the request goes to the controller, which cannot see this broker's files (Kafka's ``ConfigAdminManager``).
"""

from collections.abc import Callable
from typing import Any

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.alter_configs import AlterConfigsRequest
from tinykraft_wire.protocol.messages.incremental_alter_configs import (
    AlterConfigsResourceResponse,
    IncrementalAlterConfigsRequest,
)

from tinykraft.authorizer.port import ALTER_CLUSTER_CONFIGS
from tinykraft.config import ConfigError
from tinykraft.config.definitions import BY_NAME, CORDONED_LOG_DIRS
from tinykraft.config.dynamic import LISTENER_SETTINGS, check_listeners
from tinykraft.config.listeners import find_override, is_override_of
from tinykraft.config.security import STORE_SETTINGS
from tinykraft.controller.configs import Operation
from tinykraft.metadata.image import BROKER_RESOURCE
from tinykraft.server.services import NodeServices, RequestContext

_STORES = tuple(setting.name for setting in STORE_SETTINGS)


def refuse_bad_stores(
    request: AlterConfigsRequest | IncrementalAlterConfigsRequest, context: RequestContext, broker: NodeServices
) -> None:
    """If this broker's changes are invalid, remove them from the request and add the error to the response."""
    key = (BROKER_RESOURCE, str(broker.node_id))
    own = [resource for resource in request.resources if (resource.resource_type, resource.resource_name) == key]
    # The controller refuses a resource that is named twice.
    if len(own) != 1:
        return
    stored = broker.metadata.image.config(*key)
    is_incremental = isinstance(request, IncrementalAlterConfigsRequest)
    before = _store_settings(dict(stored))
    configs = own[0].configs
    # The store settings that the request names; None stands for a deletion.
    named = _store_settings({config.name: None if _applies(config, Operation.DELETE) else config.value for config in configs})
    after = before | named if is_incremental else named
    touched = [*named, *(before.keys() - after.keys())]  # The store settings that the request sets or removes.
    cordons = [new for new in configs if new.name == CORDONED_LOG_DIRS and _applies(new, Operation.SET, Operation.APPEND)]
    listeners = {new.name: new.value or "" for new in configs if new.name in LISTENER_SETTINGS and _applies(new, Operation.SET)}
    try:
        if touched or cordons or listeners:
            # Check the permission before reading any file that the client has named.
            broker.authorizer.check(context, ALTER_CLUSTER_CONFIGS)
        if listeners:
            check_listeners(broker.config, {**stored, **listeners} if is_incremental else listeners)
        for cordon in cordons:
            broker.config.check_cordon(BY_NAME[CORDONED_LOG_DIRS].parse(cordon.value or ""))
        given = {name: text for name, text in after.items() if text is not None}
        for name, text in given.items():
            if setting := find_override(name):  # The definition behind `listener.name.LISTENER.NAME`.
                setting.parse(text)  # Raises ConfigError if the value is invalid.
        for listener in broker.config.tls_listener_names:
            if any(is_override_of(name.lower(), listener) for name in touched):
                broker.check_stores(listener, broker.config.changed_by(given))  # Tries to load the files.
    except (ConfigError, KafkaError) as error:
        code = error.code if isinstance(error, KafkaError) else ErrorCode.INVALID_REQUEST
        request.resources = [resource for resource in request.resources if resource is not own[0]]  # type: ignore[assignment]
        context.respond = _with_refusal(context.respond, str(broker.node_id), code, str(error))


def _store_settings(settings: dict[str, str | None]) -> dict[str, str | None]:
    return {name: text for name, text in settings.items() if name.endswith(_STORES) and find_override(name)}


def _applies(config: object, *operations: Operation) -> bool:
    """Whether the change is one of these operations. AlterConfigs, which is not incremental, can only set values."""
    return getattr(config, "config_operation", Operation.SET) in operations


def _with_refusal(respond: Callable[[Any], None], broker: str, code: ErrorCode, problem: str) -> Callable[[Any], None]:
    def respond_with_refusal(response: Any) -> None:
        refusal = AlterConfigsResourceResponse(
            error_code=code, error_message=problem, resource_type=BROKER_RESOURCE, resource_name=broker
        )
        response.responses.append(refusal)
        respond(response)

    return respond_with_refusal
