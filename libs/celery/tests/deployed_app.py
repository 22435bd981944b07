"""sample_app.py with what the tests of pools and web servers need: a task that blocks in C, and a WSGI application."""

import ctypes
import os
import sys

from sample_app import add, app, record_event, work

__all__ = ["app", "application"]


@app.task(name="block")
def block(name: object, fifo: str) -> None:
    """Block in a C call that releases the GIL, as a database driver does, until the test opens the named pipe."""
    record_event("began", name)
    os.close(ctypes.CDLL(None).open(fifo.encode(), os.O_RDONLY))
    record_event("ended", name)


def application(environ, start_response):
    """Each request sends a task and waits for a result. The response is the process id and that result."""
    number = int(environ["QUERY_STRING"])
    work.delay(number)
    result = add.delay(number, 1).get(timeout=120)
    start_response("200 OK", [])
    return [f"{os.getpid()} {result}".encode()]


def set_fork_hook(when: str) -> None:
    if os.environ["SAMPLE_FORK_HOOK"] == when:
        sys.modules["uwsgi"].post_fork_hook = lambda: record_event("forked", os.getpid())


if "uwsgi" in sys.modules:
    set_fork_hook("before the send")
    work.delay("loading")
    set_fork_hook("after the send")
