"""What every service's manage.py runs: Django's command line, in a process that starts and ends quickly."""

import atexit
import gc
import os
import sys

# Python's default of 700 is made for small programs; Django creates some 200,000 objects before it does anything.
ALLOCATIONS_BETWEEN_COLLECTIONS = 10_000


def main(settings_module: str) -> None:
    """Run the command of `sys.argv` with these settings, also when another project's are exported."""
    os.environ["DJANGO_SETTINGS_MODULE"] = settings_module
    gc.set_threshold(ALLOCATIONS_BETWEEN_COLLECTIONS)
    # Taking all modules apart at the exit would be a quarter of a short command's time.
    atexit.register(gc.freeze)
    from django.core.management import execute_from_command_line  # noqa: PLC0415 - with the new threshold

    execute_from_command_line(sys.argv)
