"""Starts what a service's requests rely on, such as the list of revoked tokens, whichever server runs Django.

`manage.py web` calls `start` before it serves. Under any other server, such as Gunicorn or `runserver`, the first request of each
process does. An import would be too early for that: a server may fork afterwards, and threads do not survive a fork.
"""

import os
import threading
from typing import Any

from django.conf import settings
from django.utils.module_loading import import_string

from servicekit.config.project import has_service_settings

FOLLOW_REVOCATIONS = "servicekit.rest.revocations.follow"
_lock = threading.Lock()
_called: set[tuple[int, str]] = set()  # The hooks that have returned, each with the id of the process that has called it.
_started_pid: int | None = None


def start() -> None:
    """Load the revoked tokens and call the functions of SERVER_HOOKS, once in each process.

    The exception of a hook propagates, and the next call continues with that hook.
    """
    global _started_pid  # noqa: PLW0603 - the state belongs to the process
    with _lock:
        for hook in _hooks():
            if (os.getpid(), hook) not in _called:
                import_string(hook)()
                _called.add((os.getpid(), hook))
        _started_pid = os.getpid()


def start_before_request(sender: type, **_: Any) -> None:
    """Receive Django's signal `request_started`. The request waits for the start, and fails if that fails."""
    if _started_pid != os.getpid() and _is_server(sender):
        start()


def _hooks() -> list[str]:
    if not has_service_settings():  # Another project may use these names for something else.
        return []
    # Without this key no token is accepted.
    accepts_tokens = bool(os.environ.get("TOKEN_PUBLIC_KEY_FILE"))
    return [*([FOLLOW_REVOCATIONS] if accepts_tokens else []), *getattr(settings, "SERVER_HOOKS", ())]


def _is_server(handler: type) -> bool:
    """Return False for the handlers of Django's test clients, because the threads would outlive the test."""
    return not any(base.__module__ == "django.test.client" for base in handler.__mro__)
