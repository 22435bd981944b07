"""The format of a Celery task in an outbox row. `enqueue` builds and validates it, and the relay reads and sends it.

A row is an object in kombu's JSON, with the task's name in `task` and any `options` for `apply_async`. It has one of two forms:
- For this message board's services (`is_service`), whose Celery app servicekit builds: `arguments` and any `keywords`.
- For another Django project's own Celery app: `app` and `module`, from which the relay (the outbox's sender) imports the app and
  the task, and `serialized`, the arguments as `kombu.serialization.dumps` returns them for the task's serializer.
Celery itself is imported only where it is needed, which saves memory in a service's web process.
"""

import uuid
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from importlib import import_module
from typing import Any

from confluent_kafka import KafkaException
from django.core.exceptions import ImproperlyConfigured
from kombu import serialization
from kombu.exceptions import KombuError, OperationalError
from kombu.utils import json

from servicekit.outbox.refusals import BrokerFailed
from servicekit.runtime.valkey_errors import is_outage as is_valkey_outage
from servicekit.telemetry import tracing

# These options of `apply_async` are rejected, because the relay connects and retries by itself.
_NOT_STORED = ("connection", "producer", "publisher", "retry", "retry_policy", "router")


@dataclass(frozen=True)
class Message:
    name: str
    id: uuid.UUID
    value: bytes
    is_for_service: bool  # Whether `value`, the JSON, has the first of the two forms.


def make(task: Any, arguments: Sequence[Any], keywords: dict[str, Any], *, is_service: bool) -> Message:
    """Build the message, and check everything that can be checked without a broker.

    Raises ImproperlyConfigured without an importable Celery app, TypeError for a wrong task or arguments that it does not take,
    and ValueError for an invalid option or arguments that cannot be serialized.
    """
    options: dict[str, Any] = {}
    app = registered = None  # `registered` is the Task object, if this process knows it.
    name = task
    if not (is_service and isinstance(task, str)):  # A service that only names its task needs no app, and so no Celery.
        from servicekit.outbox import celery_apps  # noqa: PLC0415 - it imports Celery

        # Load the app first, because a `shared_task` binds to whichever app is current when it is first used.
        app = celery_apps.of_project()
        if isinstance(task, dict) and hasattr(task, "subtask_type"):  # A Celery signature.
            signature_app = getattr(task, "_app", None)
            if signature_app is not None and celery_apps.is_real(signature_app):  # Not Celery's own fallback app.
                app = signature_app
            task, arguments, keywords, options = _unpack(task, arguments, keywords)
        name, app, registered = _resolve(task, app, is_service=is_service)
    if not name:
        raise ValueError("the name of a task is needed, found an empty text")
    task_id = _task_id(options.pop("task_id", None))
    if (traceparent := tracing.traceparent()) is not None:
        options["headers"] = {tracing.HEADER: traceparent, **(options.get("headers") or {})}
    if registered is not None and registered.typing and hasattr(registered, "__header__"):  # `typing` turns on argument checks.
        registered.__header__(*arguments, **keywords)  # Raises the same TypeError as `delay()` for wrong arguments.
    try:
        if app is None:
            fields = {"arguments": arguments, **({"keywords": keywords} if keywords else {})}
        else:
            fields = _for_app(app, name, registered, (arguments, keywords), options)
        row_object = {"task": name, **fields, **({"options": _with_absolute_times(options)} if options else {})}
        value = json.dumps(row_object).encode()  # type: ignore[no-untyped-call]
    except (KombuError, KeyError, TypeError, RecursionError) as error:
        raise ValueError(f"the task {name} cannot be sent: {type(error).__name__}: {error}") from error
    return Message(name, task_id, value, is_for_service=app is None)


def _unpack(signature: Any, arguments: Sequence[Any], keywords: dict[str, Any]) -> tuple[Any, Any, Any, dict[str, Any]]:
    """Return the task, arguments, keywords and options of a signature, with further arguments merged as `delay()` does."""
    if signature.subtask_type is not None:
        raise TypeError(f"enqueue() takes one task, found a {signature.subtask_type}; enqueue a task that starts it")
    merged = signature.clone(arguments, keywords)
    if refused := sorted(merged.options.keys() & set(_NOT_STORED)):
        raise ValueError(f"enqueue() does not take the option {refused[0]}: the relay connects and retries by itself")
    return signature._type or signature.task, merged.args, merged.kwargs, dict(merged.options)


def _resolve(task: Any, app: Any, *, is_service: bool) -> tuple[str, Any, Any]:
    """Return the task's name, its app (None for a service's queue), and the task object if this process knows it."""
    from celery import Task  # noqa: PLC0415 - Celery takes much memory

    from servicekit.outbox import celery_apps  # noqa: PLC0415

    if isinstance(task, str):
        name, registered = task, None
    elif isinstance(task, Task):
        name, registered = task.name, task
        app = task.app if celery_apps.is_real(task.app) else app
    else:
        raise TypeError(f"enqueue() takes a Celery task, its signature or its name, found {task!r}")
    if is_service and (registered is None or app is None or not celery_apps.is_projects_own(app)):
        return name, None, registered
    if app is None:
        raise ImproperlyConfigured(celery_apps.NO_APP)
    if name not in app.tasks and (module := name.rpartition(".")[0]):
        # Import the task's module to register it, as only Celery's workers do by themselves. It may be in another code base.
        with suppress(ModuleNotFoundError):
            import_module(module)
    return name, app, app.tasks.get(name, registered)


def _for_app(app: Any, name: str, registered: Any, body: tuple[Any, Any], options: dict[str, Any]) -> dict[str, Any]:
    """Return the fields of a task for a project's own app, after checking that the relay will be able to read them."""
    from servicekit.outbox import celery_apps  # noqa: PLC0415 - it imports Celery

    if (path := celery_apps.path_of(app)) is None:
        raise ImproperlyConfigured(f"the relay could not import the Celery app of {name}: keep it in a variable of a module")
    with app.connection_for_write() as connection:
        connection.get_transport_cls()  # it connects to nothing, and raises KeyError for an unknown transport
    task_defaults = {option: value for option in ("queue", "serializer") if (value := getattr(registered, option, None))}
    route = app.amqp.router.route(task_defaults | options, name, *body, registered)
    serialized = serialization.dumps(body, route.get("serializer") or app.conf.task_serializer)  # type: ignore[no-untyped-call]
    _deserialize(serialized, app, registered)  # Fail now if the relay could not load the arguments.
    return {"app": path, "module": None if registered is None else registered.__module__, "serialized": serialized}


def _deserialize(serialized: Sequence[Any], app: Any, registered: Any) -> Any:
    """Load the arguments, accepting only the project's serializers, so that a forged row cannot make the relay load a pickle."""
    task_serializers = [registered.serializer] if registered is not None else []
    serializers = [app.conf.task_serializer, *app.conf.accept_content, *task_serializers]
    content_type, encoding, data = serialized
    content_types = {serialization.registry.name_to_type.get(name, name) for name in serializers}
    return serialization.loads(data, content_type, encoding, accept=content_types)  # type: ignore[no-untyped-call]


def _task_id(option: object) -> uuid.UUID:
    if option is None:
        return uuid.uuid4()
    with suppress(ValueError):
        if str(task_id := uuid.UUID(str(option))) == str(option):
            return task_id
    raise ValueError(f"the option task_id must be a UUID with hyphens, found {option!r}")


def _with_absolute_times(options: dict[str, Any]) -> dict[str, Any]:
    """Turn `countdown` and `expires` into absolute times, so that they count from `enqueue` and not from the sending."""
    result, now = dict(options), datetime.now(UTC)
    if countdown := result.pop("countdown", None):
        result["eta"] = now + timedelta(seconds=countdown)
    if isinstance(result.get("expires"), int | float):
        result["expires"] = now + timedelta(seconds=result["expires"])
    return result


def send(value: bytes, task_id: str, *, is_service: bool) -> None:
    """Try once to send a row's task. Raises BrokerFailed in an outage. Any other exception means that this row is at fault."""
    message = json.loads(value)  # type: ignore[no-untyped-call]
    try:
        if is_service and "app" not in message:
            from servicekit.tasks import jobs  # noqa: PLC0415 - it makes its app the default one

            optional_fields = {name: message[name] for name in ("keywords", "options") if name in message}
            jobs.send(message["task"], message["arguments"], task_id, **optional_fields)
        else:
            _send_to_app(message, task_id)
    except Exception as error:
        if _is_outage(error):
            raise BrokerFailed(str(error)) from error
        raise


def _send_to_app(message: dict[str, Any], task_id: str) -> None:
    """Send a task through the Celery app that the row names, or else through the project's app."""
    from servicekit.outbox import celery_apps  # noqa: PLC0415 - it imports Celery

    app, name = celery_apps.at(message.get("app")), message["task"]
    if name not in app.tasks and (module := message.get("module") or name.rpartition(".")[0]):
        with suppress(ModuleNotFoundError):
            import_module(module)
    registered = app.tasks.get(name)
    if "serialized" in message:
        arguments, keywords = _deserialize(message["serialized"], app, registered)
    else:
        arguments, keywords = message["arguments"], message.get("keywords", {})
    options = {**message.get("options", {}), "task_id": task_id, "retry": False}
    if registered is None:
        app.send_task(name, arguments, keywords, **options)
    else:
        # Unlike `send_task`, it applies the options of the task's decorator, and the project's own task class.
        registered.apply_async(arguments, keywords, **options)


def _is_outage(error: Exception) -> bool:
    """Return whether the broker or the result backend is the cause, so that other tasks are likely to fail too."""
    from tinykraft_celery.errors import TaskTooLarge, TransportError  # noqa: PLC0415 - it imports Celery

    is_of_broker = isinstance(error, OperationalError | OSError | KafkaException | TransportError) or is_valkey_outage(error)
    return is_of_broker and not isinstance(error, TaskTooLarge)
