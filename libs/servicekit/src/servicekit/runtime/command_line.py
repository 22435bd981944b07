"""The entry point of every service's manage.py: Django's command line, tuned to start and exit quickly."""

import atexit
import faulthandler
import gc
import os
import signal
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext
from importlib import import_module
from importlib.util import find_spec
from typing import Any

from tinykraft_wire.client.process_exit import guard_against_crash_at_exit
from tinykraft_wire.macos import raise_open_files_limit

from servicekit.runtime import heap

# Python's default of 700 is made for small programs; Django creates some 200,000 objects before it does anything.
ALLOCATIONS_BETWEEN_COLLECTIONS = 10_000
LONG_RUNNING_COMMANDS = {"web", "worker", "jobs", "all_in_one"}
# `./board` runs these beside the whole board, often several in turn. Their start is much of the operator's wait, and their
# memory decides how small a server can be.
UPKEEP_COMMANDS = {
    *("purge", "republish", "rebuild", "load_rows", "uploads"),
    *("import_archive", "import_boards", "import_articles", "import_comments", "import_views"),
    *("repair_articles", "repair_comments", "export_archive", "export_articles", "export_comments"),
    *("tokens", "setup_link", "signup", "invite", "staff", "suspend", "reset_link", "delete_account"),
}
# The REST framework imports these if it can, for model fields, a test client and its HTML pages. Together they take 12 MB.
REST_FRAMEWORK_EXTRAS = ("django.contrib.postgres", "requests", "markdown", "pygments")
EXIT_SECONDS = 1.0  # How long the exit of a server that has stopped waits for its threads.


def _import_without(module: str, *optional: str) -> None:
    """Import a module as if these optional libraries were not installed. Others can still import them afterwards."""
    hidden: dict[str, Any] = dict.fromkeys(set(optional) - sys.modules.keys())  # An entry None makes the import fail.
    sys.modules.update(hidden)
    try:
        import_module(module)
    finally:
        for name in hidden:
            del sys.modules[name]


def _import_redis_without_opentelemetry() -> None:
    """redis-py imports OpenTelemetry's SDK wherever it is installed, as in the images. That takes 2 MB and 70 ms."""
    is_wanted = "opentelemetry" in sys.modules or any(name.startswith("OTEL_") and value for name, value in os.environ.items())
    if not is_wanted and find_spec("opentelemetry") is not None:
        _import_without("redis", "opentelemetry")


def import_rest_framework_without_extras() -> None:
    """Call this before `django.setup`, in a command that serves no request."""
    _import_without("rest_framework.compat", *REST_FRAMEWORK_EXTRAS)


def save_memory() -> None:
    """Call this before `django.setup`, in a long-running process that has no manage.py and serves no REST API."""
    gc.set_threshold(ALLOCATIONS_BETWEEN_COLLECTIONS)
    heap.trim_periodically()
    _import_redis_without_opentelemetry()
    import_rest_framework_without_extras()


def _dump_stacks_on_signal() -> None:
    """Make SIGUSR2 write the stacks of all threads to standard error. The handler needs no GIL, so it works in a deadlock.

    Celery's worker takes SIGUSR1 for a handler of its own, which does need it.
    """
    if sys.platform != "win32":
        faulthandler.register(signal.SIGUSR2)


@contextmanager
def bounded_exit() -> Iterator[None]:
    """Wrap a server's program in this. Python's exit waits for all thread pools, and so for a request that hangs in one."""
    status = 1
    try:
        yield
        status = 0
    except SystemExit as ending:
        status = 1 if ending.code else 0
        raise
    finally:
        timer = threading.Timer(EXIT_SECONDS, os._exit, [status])
        timer.daemon = True
        timer.start()
        atexit.register(timer.cancel)  # Python calls this when the threads have ended.


def _dump_rows() -> None:
    """Run `manage.py dump_rows`, which imports as little as it can until its turn in the backup has come."""
    from servicekit.runtime import sqlite_snapshot  # noqa: PLC0415 - no other command needs it

    snapshot = sqlite_snapshot.take_and_wait()
    from django.core import management  # noqa: PLC0415 - see above

    command: Any = management.load_command_class("servicekit.service", "dump_rows")
    command.snapshot = snapshot
    command.run_from_argv(sys.argv)


def main(settings_module: str) -> None:
    """Run the command of `sys.argv` with these settings, also when another project's are exported."""
    os.environ["DJANGO_SETTINGS_MODULE"] = settings_module
    gc.set_threshold(ALLOCATIONS_BETWEEN_COLLECTIONS)
    # Collecting all modules at exit would take a quarter of a short command's time.
    atexit.register(gc.freeze)
    guard_against_crash_at_exit()
    raise_open_files_limit()
    if LONG_RUNNING_COMMANDS.intersection(sys.argv[1:2]):
        heap.trim_periodically()
        _dump_stacks_on_signal()
    if sys.argv[1:] == ["dump_rows"]:
        _dump_rows()
        return
    from django.core import management  # noqa: PLC0415 - with the new threshold

    if preloading := sys.modules.get("servicekit.config.preloading"):  # Only a fork server imports it.
        preloading.restart_if_settings_differ()
    _import_redis_without_opentelemetry()
    if UPKEEP_COMMANDS.intersection(sys.argv[1:2]):
        import_rest_framework_without_extras()
    with bounded_exit() if sys.argv[1:2] == ["web"] else nullcontext():
        management.execute_from_command_line(sys.argv)
