"""Validates changes to security settings, such as TLS key and trust stores, and to `cordoned.log.dirs` (closed to new replicas).

It runs before the request goes to the controller, which cannot see this broker's files (Kafka's ``ConfigAdminManager``).
With `request.strict.enable`, Kafka's further limits on changes are checked here too.
"""

from collections import Counter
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
from tinykraft.config.dynamic import check_strictly, definition
from tinykraft.config.listeners import find_override, is_override_of
from tinykraft.config.security import STORE_SETTINGS
from tinykraft.config.security_changes import check_security_change, is_security_setting
from tinykraft.controller.configs import BROKER_SETTINGS_MAX, NAME_LENGTH_MAX, Operation
from tinykraft.metadata.image import BROKER_RESOURCE
from tinykraft.server.services import NodeServices, RequestContext

_STORES = tuple(setting.name for setting in STORE_SETTINGS)
_Request = AlterConfigsRequest | IncrementalAlterConfigsRequest


def refuse_bad_stores(request: _Request, context: RequestContext, broker: NodeServices) -> None:
    """If the changes of a broker are invalid, remove them from the request and add the error to the response."""
    _refuse_security_changes(request, context, broker)
    if broker.config.value("request.strict.enable"):
        for name in ("", str(broker.node_id)):  # The empty name stands for all brokers.
            _refuse_as_kafka_does(request, context, broker, name)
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
    try:
        if touched or cordons:
            # Check the permission before reading any file that the client has named.
            broker.authorizer.check(context, ALTER_CLUSTER_CONFIGS)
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
        _refuse(request, context, own[0], error)


def _refuse_security_changes(request: _Request, context: RequestContext, broker: NodeServices) -> None:
    """Refuse each broker resource that sets a security setting which would not take effect. A deletion passes."""
    # The controller refuses other brokers, a resource that is named twice, and too many or too long names.
    known = {"", str(broker.node_id), *map(str, broker.metadata.image.brokers)}
    resources = [each for each in request.resources if each.resource_type == BROKER_RESOURCE and each.resource_name in known]
    times = Counter(resource.resource_name for resource in resources)
    for resource in resources:
        changed = [config.name[:NAME_LENGTH_MAX] for config in resource.configs if not _applies(config, Operation.DELETE)]
        names = list(filter(is_security_setting, changed[:BROKER_SETTINGS_MAX]))
        if not names or times[resource.resource_name] > 1:
            continue
        try:
            broker.authorizer.check(context, ALTER_CLUSTER_CONFIGS)
            for name in names:
                check_security_change(name, resource.resource_name, broker.config)
        except (ConfigError, KafkaError) as error:
            _refuse(request, context, resource, error)


def _refuse_as_kafka_does(request: _Request, context: RequestContext, broker: NodeServices, name: str) -> None:
    """Check the changes to the broker resource `name` against this broker's current settings."""
    named = [each for each in request.resources if (each.resource_type, each.resource_name) == (BROKER_RESOURCE, name)]
    if len(named) != 1:
        return
    # A broker's own settings come last, since they take precedence.
    stored = {each: broker.metadata.image.config(BROKER_RESOURCE, each) for each in ("", str(broker.node_id))}
    changed = dict(stored[name]) if isinstance(request, IncrementalAlterConfigsRequest) else {}
    for config in named[0].configs:
        if _applies(config, Operation.DELETE):
            changed.pop(config.name, None)
        elif _applies(config, Operation.SET) and config.value is not None:
            changed[config.name] = config.value
        elif config.value is None or definition(config.name).type != "list":
            return  # The controller refuses this change, with another error.
    before, after = ({**shared, **own} for shared, own in (stored.values(), (stored | {name: changed}).values()))
    try:
        broker.authorizer.check(context, ALTER_CLUSTER_CONFIGS)
        check_strictly(broker.config, before, after)
    except (ConfigError, KafkaError) as error:
        _refuse(request, context, named[0], error)


def _store_settings(settings: dict[str, str | None]) -> dict[str, str | None]:
    return {name: text for name, text in settings.items() if name.endswith(_STORES) and find_override(name)}


def _applies(config: object, *operations: Operation) -> bool:
    """Whether the change is one of these operations. AlterConfigs, which is not incremental, can only set values."""
    return getattr(config, "config_operation", Operation.SET) in operations


def _refuse(request: _Request, context: RequestContext, refused: Any, error: ConfigError | KafkaError) -> None:
    """Remove the resource `refused` from the request, and add its error to the response."""
    request.resources = [resource for resource in request.resources if resource is not refused]  # type: ignore[assignment]
    code, respond = error.code if isinstance(error, KafkaError) else ErrorCode.INVALID_REQUEST, context.respond
    refusal = AlterConfigsResourceResponse(
        error_code=code, error_message=str(error), resource_type=BROKER_RESOURCE, resource_name=refused.resource_name
    )

    def respond_with_refusal(response: Any) -> None:
        response.responses.append(refusal)
        respond(response)

    context.respond = respond_with_refusal
