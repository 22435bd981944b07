"""The entry point of every service's manage.py: Django's command line, tuned to start and exit quickly."""

import atexit
import gc
import os
import sys
from importlib import import_module
from importlib.util import find_spec

from servicekit.runtime import heap

# Python's default of 700 is made for small programs; Django creates some 200,000 objects before it does anything.
ALLOCATIONS_BETWEEN_COLLECTIONS = 10_000
LONG_RUNNING_COMMANDS = {"web", "worker", "jobs", "all_in_one"}


def _import_redis_without_opentelemetry() -> None:
    """redis-py imports OpenTelemetry's SDK wherever it is installed, as in the images. That takes 2 MB and 70 ms."""
    is_wanted = "opentelemetry" in sys.modules or any(name.startswith("OTEL_") and value for name, value in os.environ.items())
    if is_wanted or find_spec("opentelemetry") is None:
        return
    # With this entry the import raises ImportError, which redis-py expects of an optional library.
    sys.modules["opentelemetry"] = None  # type: ignore[assignment]
    try:
        import_module("redis")
    finally:
        del sys.modules["opentelemetry"]


def main(settings_module: str) -> None:
    """Run the command of `sys.argv` with these settings, also when another project's are exported."""
    os.environ["DJANGO_SETTINGS_MODULE"] = settings_module
    gc.set_threshold(ALLOCATIONS_BETWEEN_COLLECTIONS)
    # Collecting all modules at exit would take a quarter of a short command's time.
    atexit.register(gc.freeze)
    if LONG_RUNNING_COMMANDS.intersection(sys.argv[1:2]):
        heap.trim_periodically()
    _import_redis_without_opentelemetry()
    from django.core.management import execute_from_command_line  # noqa: PLC0415 - with the new threshold

    if preloading := sys.modules.get("servicekit.runtime.preloading"):  # Only a fork server imports it.
        preloading.restart_if_settings_differ()
    execute_from_command_line(sys.argv)
