"""Tries a change of broker settings before the controller hears of it, since this broker's files and static settings are here.

Source: ``ConfigAdminManager.preprocess``.
"""

from collections.abc import Callable, Sequence
from typing import Any

from tinykraft_wire.protocol.acls import AclOperation
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.alter_configs import AlterConfigsRequest
from tinykraft_wire.protocol.messages.incremental_alter_configs import (
    AlterConfigsResourceResponse,
    IncrementalAlterConfigsRequest,
)

from tinykraft.config import ConfigError
from tinykraft.config.definitions import BY_NAME, CORDONED_LOG_DIRS
from tinykraft.config.dynamic import check_change
from tinykraft.config.listeners import find_override, is_override_of
from tinykraft.config.security import STORE_SETTINGS
from tinykraft.controller.configs import Operation
from tinykraft.metadata.image import BROKER_RESOURCE
from tinykraft.server.services import NodeServices, RequestContext

_STORES = tuple(setting.name for setting in STORE_SETTINGS)


def refuse_bad_stores(
    request: AlterConfigsRequest | IncrementalAlterConfigsRequest, context: RequestContext, broker: NodeServices
) -> None:
    """Take a resource out of the request if its changes do not fit this broker, and add the refusal to the response."""
    for name in (str(broker.node_id), ""):
        found = [one for one in request.resources if (one.resource_type, one.resource_name) == (BROKER_RESOURCE, name)]
        # The controller refuses a resource that is named twice.
        if len(found) != 1:
            continue
        is_incremental = isinstance(request, IncrementalAlterConfigsRequest)
        try:
            # This comes before any file is read that the client has named.
            broker.authorizer.check_configs(context, AclOperation.ALTER_CONFIGS, BROKER_RESOURCE, name)
            _check_values(name, found[0].configs, broker, is_incremental=is_incremental)
            if name:
                _check_files(found[0].configs, broker, is_incremental=is_incremental)
        except (ConfigError, KafkaError) as error:
            code, problem = (
                (error.code, error.message) if isinstance(error, KafkaError) else (ErrorCode.INVALID_REQUEST, str(error))
            )
            request.resources = [one for one in request.resources if one is not found[0]]  # type: ignore[assignment]
            context.respond = _with_refusal(context.respond, name, code, problem)


def _check_values(resource: str, items: Sequence[Any], broker: NodeServices, *, is_incremental: bool) -> None:
    own = str(broker.node_id)
    stored = {name: dict(broker.metadata.image.config(BROKER_RESOURCE, name)) for name in ("", own)}
    before = stored[""] | stored[own]
    if not is_incremental:
        stored[resource].clear()
    for item in items:
        if _deletes(item):
            stored[resource].pop(item.name, None)
        elif getattr(item, "config_operation", Operation.SET) == Operation.SET and item.value is not None:
            stored[resource][item.name] = item.value
    check_change(broker.config, before, stored[""] | stored[own])


def _check_files(items: Sequence[Any], broker: NodeServices, *, is_incremental: bool) -> None:
    """Raise ConfigError if the changes name unusable key stores, trust stores or log directories."""
    before = _of_stores(dict(broker.metadata.image.config(BROKER_RESOURCE, str(broker.node_id))))
    named = _of_stores({item.name: None if _deletes(item) else item.value for item in items})
    after = before | named if is_incremental else named
    touched = [*named, *(before.keys() - after.keys())]
    for item in items:
        if item.name == CORDONED_LOG_DIRS and _adds(item):
            broker.config.check_cordon(BY_NAME[CORDONED_LOG_DIRS].parse(item.value or ""))
    given = {name: text for name, text in after.items() if text is not None}
    for name, text in given.items():
        if setting := find_override(name):
            setting.parse(text)
    for listener in broker.config.tls_listener_names:
        if any(is_override_of(name.lower(), listener) for name in touched):
            broker.check_stores(listener, broker.config.changed_by(given))


def _of_stores(settings: dict[str, str | None]) -> dict[str, str | None]:
    return {name: text for name, text in settings.items() if name.endswith(_STORES) and find_override(name)}


def _adds(item: object) -> bool:
    return getattr(item, "config_operation", Operation.SET) in (Operation.SET, Operation.APPEND)


def _deletes(item: object) -> bool:
    return getattr(item, "config_operation", Operation.SET) == Operation.DELETE


def _with_refusal(respond: Callable[[Any], None], broker: str, code: ErrorCode, problem: str | None) -> Callable[[Any], None]:
    def respond_with_refusal(response: Any) -> None:
        refusal = AlterConfigsResourceResponse(
            error_code=code, error_message=problem, resource_type=BROKER_RESOURCE, resource_name=broker
        )
        response.responses.append(refusal)
        respond(response)

    return respond_with_refusal
