"""What a row of the outbox holds of a Celery task: made and checked by `enqueue`, read and sent by the relay.

A row is an object in kombu's JSON, with the name in `task`, and any `options` for `apply_async`. For a service's queue
it has `arguments`, and any `keywords`. For a project's own app it has `app` and `module`, where the relay imports
the app and the task from, and `serialized`: the arguments in the task's own serializer, as `kombu.serialization.dumps` returns
them. Celery itself is imported only for the latter, which spares the web process of a service its memory.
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
from redis import RedisError

from servicekit.outbox.refusals import BrokerFailed

# Of these options the relay is in charge.
_NOT_STORED = ("connection", "producer", "publisher", "retry", "retry_policy", "router")


@dataclass(frozen=True)
class Message:
    """A task as it is stored."""

    name: str
    id: uuid.UUID
    value: bytes
    is_for_service: bool


def make(task: Any, arguments: Sequence[Any], keywords: dict[str, Any], *, is_service: bool) -> Message:
    """Check all that can be checked without a broker. ImproperlyConfigured, TypeError, ValueError."""
    options: dict[str, Any] = {}
    app = registered = None
    name = task
    if not (is_service and isinstance(task, str)):
        from servicekit.outbox import celery_apps  # noqa: PLC0415 - see the module

        # First, because a shared task belongs to whichever app is loaded when it is first used.
        app = celery_apps.of_project()
        if isinstance(task, dict) and hasattr(task, "subtask_type"):
            own = getattr(task, "_app", None)
            app = own if own is not None and celery_apps.is_real(own) else app
            task, arguments, keywords, options = _unpack(task, arguments, keywords)
        name, app, registered = _resolve(task, app, is_service=is_service)
    if not name:
        raise ValueError("the name of a task is needed, found an empty text")
    task_id = _task_id(options.pop("task_id", None))
    if registered is not None and registered.typing and hasattr(registered, "__header__"):
        registered.__header__(*arguments, **keywords)  # the TypeError of `delay()` for arguments that the task does not take
    try:
        if app is None:
            fields = {"arguments": arguments, **({"keywords": keywords} if keywords else {})}
        else:
            fields = _for_app(app, name, registered, (arguments, keywords), options)
        stored = {"task": name, **fields, **({"options": _absolute(options)} if options else {})}
        value = json.dumps(stored).encode()  # type: ignore[no-untyped-call]
    except (KombuError, KeyError, TypeError, RecursionError) as error:
        raise ValueError(f"the task {name} cannot be sent: {type(error).__name__}: {error}") from error
    return Message(name, task_id, value, is_for_service=app is None)


def _unpack(signature: Any, arguments: Sequence[Any], keywords: dict[str, Any]) -> tuple[Any, Any, Any, dict[str, Any]]:
    """The task, the arguments and the options of a signature, with further arguments merged as `delay()` does."""
    if signature.subtask_type is not None:
        raise TypeError(f"enqueue() takes one task, found a {signature.subtask_type}; enqueue a task that starts it")
    merged = signature.clone(arguments, keywords)
    if refused := sorted(merged.options.keys() & set(_NOT_STORED)):
        raise ValueError(f"enqueue() does not take the option {refused[0]}: the relay connects and retries by itself")
    return signature._type or signature.task, merged.args, merged.kwargs, dict(merged.options)


def _resolve(task: Any, app: Any, *, is_service: bool) -> tuple[str, Any, Any]:
    """The task's name, its app (None for the service's queue), and the task object if this process knows it."""
    from celery import Task  # noqa: PLC0415 - see the module

    from servicekit.outbox import celery_apps  # noqa: PLC0415

    if isinstance(task, str):
        name, registered = task, None
    elif isinstance(task, Task):
        name, registered = task.name, task
        app = task.app if celery_apps.is_real(task.app) else app
    else:
        raise TypeError(f"enqueue() takes a Celery task, its signature or its name, found {task!r}")
    # The app of `servicekit.tasks.jobs` is in no module's variable.
    if is_service and (registered is None or app is None or celery_apps.path_of(app) is None):
        return name, None, registered
    if app is None:
        raise ImproperlyConfigured(celery_apps.NO_APP)
    if name not in app.tasks and (module := name.rpartition(".")[0]):
        # Only Celery's workers discover tasks by themselves. A task of another code base has no module here.
        with suppress(ModuleNotFoundError):
            import_module(module)
    return name, app, app.tasks.get(name, registered)


def _for_app(app: Any, name: str, registered: Any, body: tuple[Any, Any], options: dict[str, Any]) -> dict[str, Any]:
    from servicekit.outbox import celery_apps  # noqa: PLC0415 - see the module

    if (path := celery_apps.path_of(app)) is None:
        raise ImproperlyConfigured(f"the relay could not import the Celery app of {name}: keep it in a variable of a module")
    with app.connection_for_write() as connection:
        connection.get_transport_cls()  # it connects to nothing, and raises KeyError for an unknown transport
    own = {option: value for option in ("queue", "serializer") if (value := getattr(registered, option, None))}
    route = app.amqp.router.route(own | options, name, *body, registered)
    serialized = serialization.dumps(body, route.get("serializer") or app.conf.task_serializer)  # type: ignore[no-untyped-call]
    _deserialize(serialized, app, registered)
    return {"app": path, "module": registered and registered.__module__, "serialized": serialized}


def _deserialize(serialized: Sequence[Any], app: Any, registered: Any) -> Any:
    """Only with the project's own serializers: whoever can write a row must not make the relay load a pickle."""
    own = [app.conf.task_serializer, *app.conf.accept_content, *([registered.serializer] if registered is not None else [])]
    content_type, encoding, data = serialized
    accepted = {serialization.registry.name_to_type.get(name, name) for name in own}
    return serialization.loads(data, content_type, encoding, accept=accepted)  # type: ignore[no-untyped-call]


def _task_id(given: object) -> uuid.UUID:
    if given is None:
        return uuid.uuid4()
    with suppress(ValueError):
        if str(found := uuid.UUID(str(given))) == str(given):
            return found
    raise ValueError(f"the option task_id must be a UUID with hyphens, found {given!r}")


def _absolute(options: dict[str, Any]) -> dict[str, Any]:
    """The options with times in place of seconds, which count from the call and not from when the relay sends the task."""
    found, now = dict(options), datetime.now(UTC)
    if countdown := found.pop("countdown", None):
        found["eta"] = now + timedelta(seconds=countdown)
    if isinstance(found.get("expires"), int | float):
        found["expires"] = now + timedelta(seconds=found["expires"])
    return found


def send(value: bytes, task_id: str, *, is_service: bool) -> None:
    """Send a row's task once. BrokerFailed; any other exception means that something is wrong with this row."""
    message = json.loads(value)  # type: ignore[no-untyped-call]
    try:
        if is_service and "app" not in message:
            from servicekit.tasks import jobs  # noqa: PLC0415 - it makes its app the default one

            more = {name: message[name] for name in ("keywords", "options") if name in message}
            jobs.send(message["task"], message["arguments"], task_id, **more)
        else:
            _send_to_app(message, task_id)
    except Exception as error:
        if _is_outage(error):
            raise BrokerFailed(str(error)) from error
        raise


def _send_to_app(message: dict[str, Any], task_id: str) -> None:
    from servicekit.outbox import celery_apps  # noqa: PLC0415 - see the module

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
    """Whether the broker or the result backend is the cause, so that other tasks are likely to fail too."""
    from tinykraft_celery.errors import TaskTooLarge, TransportError  # noqa: PLC0415 - it imports Celery

    is_of_broker = isinstance(error, OperationalError | OSError | RedisError | KafkaException | TransportError)
    return is_of_broker and not isinstance(error, TaskTooLarge)
